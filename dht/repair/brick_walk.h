#pragma once

#include <functional>
#include <optional>
#include <string_view>

#include "dht/names/namespace.h"
#include "dht/route/pager.h"

namespace voldfs::dht {

// Goes through one brick's directories in the order of their ids, and through their entries, in short steps. It passes
// over a directory that cannot be read. One thread at a time.
class BrickWalk {
 public:
  // Each may be empty. Without `entry`, nothing is listed. An error ends the walk.
  struct Visitor {
    std::function<bool(const Id& dir)> wants{};
    std::function<Result<void>(const NodePtr& dir, const wire::EntryBody& copy)> directory{};
    std::function<Result<void>(const NodePtr& dir, const DirentView& entry)> entry{};
  };

  // Begins with the first directory above `after`.
  BrickWalk(const Namespace& ns, uint16_t ordinal, const Caller& caller, const Id& after, Visitor visitor);

  // Works for about a tenth of a second. EINTR: the caller is interrupted.
  Result<void> step();
  bool is_done() const { return is_done_; }
  const Id& position() const { return position_; }  // the directories up to this one are done

 private:
  Result<void> next_directory();
  Result<void> visit_directory(const Id& id);
  Result<void> next_entry(Pager<DirentView>& entries);

  const Namespace& ns_;
  const uint16_t ordinal_;
  const Caller caller_;
  const Visitor visitor_;
  Pager<Id> ids_;
  size_t ids_used_ = 0;  // of the page
  NodePtr dir_;
  std::optional<Pager<DirentView>> entries_;  // of dir_
  size_t entries_used_ = 0;
  Id position_;
  bool is_done_ = false;
};

// The part of a brick's directories that lie before the position, from 0 to 1. Ids are random.
double share_before(const Id& position);

}  // namespace voldfs::dht
