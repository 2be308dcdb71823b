#pragma once

#include <optional>

#include "brick/wire/ops.h"
#include "dht/lease/grants.h"
#include "dht/node/entry.h"

// A directory's attributes are home's, with the latest times and the sum of the subdirectories of all its bricks. What
// each brick has reported is cached in the node, so usually no brick is asked.
namespace voldfs::dht {

class MergedAttr {
 public:
  // `times_change`: home's.
  MergedAttr(const wire::Attr& home, uint32_t subdirectories, uint32_t times_change);

  void add(const BrickAttr& member);
  // For when home is down and its backup has answered: what home has reported last. A backup's own times do not count.
  void add_home(const BrickAttr& home);
  wire::Attr attr() const;

 private:
  // A user has set the times since, so the member's own say nothing.
  bool has_missed_times(const BrickAttr& member) const { return member.times_change < times_change_; }
  void merge_mtime(const wire::Attr& member);

  wire::Attr attr_;
  uint32_t subdirectories_;
  const uint32_t times_change_;
  bool is_ahead_;  // attr_'s time of modification was set into the future
};

// What one brick has reported of the directory, if its grant still holds.
std::optional<BrickAttr> known_attr(const Grants& grants, const NodePtr& dir, SubvolumeId brick);
// The merged attributes from the cache. Empty: a brick has to be asked.
std::optional<Entry> known_directory(const Grants& grants, const NodePtr& dir);
// Caches attributes that came with the reply to something else. `told`: age_of() that reply.
void note_after(const Grants& grants, const NodePtr& dir, const wire::DirAfter& after, Grant told);

}  // namespace voldfs::dht
