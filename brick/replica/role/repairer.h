#pragma once

#include <functional>

#include "brick/replica/role/link_opener.h"
#include "brick/replica/role/membership.h"
#include "brick/replica/verify/repair_plan.h"
#include "brick/replica/verify/verify.h"

namespace voldfs::replica {

// Acts on a comparison: has each replica mark its copies, and takes the next step of their repair. One thread.
class Repairer {
 public:
  struct Hooks {
    // Clients may have read the primary's wrong copy of the inode.
    std::function<void(const InodeKey&)> redate;
    // Mounts may have read a secondary's wrong copy of these files. The primary's are sound.
    std::function<void(std::span<const InodeKey>)> invalidate;
    // With `demands_heal` the successor knows no marks, and has to find this replica inexact.
    std::function<void(const Id& successor, bool demands_heal)> hand_over;
    // Has all secondaries healed of the entries that another program has added to the primary's directory.
    std::function<Result<void>(const InodeKey&)> adopt;
  };

  Repairer(Term& term, Membership& membership, LinkOpener& opener, Hooks hooks)
      : term_(term), membership_(membership), opener_(opener), hooks_(std::move(hooks)) {}

  // `marked`: inodes that were compared whole, and lose their marks where they are sound. `source`: as for judge().
  Result<std::vector<Judged>> mark(Panel& panel, std::vector<Difference> differences, const std::set<InodeKey>& marked,
                                   const Id& source);
  // Returns whether it has taken a step, which changes the replicas in sync or ends the term. `grown`: directories
  // with new entries, which are adopted once nothing is left to repair.
  Result<bool> step(const Panel& panel, std::span<const Judged> all, std::span<const InodeKey> grown);

 private:
  bool can_spare_a_replica() const;

  Term& term_;
  Membership& membership_;
  LinkOpener& opener_;
  const Hooks hooks_;
};

}  // namespace voldfs::replica
