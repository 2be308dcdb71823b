#pragma once

#include <map>
#include <set>
#include <span>
#include <string>

#include "dht/rebalance/task_run.h"

namespace voldfs::dht {

// Makes the new authorities of one directory's names agree with the old ones, ahead of its flip. A file gets a shadow,
// a stub that no client sees yet. A subdirectory is only noted, because its name counts in the directory's links.
class Shadows {
 public:
  struct Subdirectory {
    Id id, home;
    SubvolumeId from = 0, to = 0;  // its name's authorities
  };

  Shadows(TaskRun& run, NodePtr dir, const Layout& old) : run_(run), dir_(std::move(dir)), old_(old) {}

  // Whether the name changes its authority; and if so, whether the brick is the old one or the new one.
  bool is_moving(std::string_view name) const;
  bool involves(SubvolumeId brick, std::string_view name) const;

  // Names that are in a transaction, or whose new place is taken, are put off.
  Result<void> compare(std::span<const std::string> names);
  // Compares those again. `is_held`: no client can be at work on them, so what is in the way is parked.
  Result<void> compare_put_off(bool is_held);
  bool has_put_off() const { return !put_off_.empty(); }

  const std::map<std::string, Subdirectory>& subdirectories() const { return subdirectories_; }

 private:
  struct Pair {
    std::string_view name;
    SubvolumeId from = 0, to = 0;
    Result<wire::EntryBody> at_old = fail(ENOENT), at_new = fail(ENOENT);
  };

  Result<void> compare_some(std::span<const std::string> names, bool is_held);
  Result<void> reconcile(const Pair& pair, bool is_held, StepPlan& plan);
  Result<void> join(SubvolumeId brick);
  void put(const Pair& pair, const wire::Link& link, StepPlan& plan);

  TaskRun& run_;
  const NodePtr dir_;
  const Layout& old_;
  std::set<std::string, std::less<>> put_off_;
  std::map<std::string, Subdirectory> subdirectories_;
  std::set<SubvolumeId> members_;  // that are known to have the directory
  Result<void> put_error_;
};

}  // namespace voldfs::dht
