#pragma once

#include <memory>
#include <span>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/replica/role/term.h"
#include "brick/replica/stream/messages.h"
#include "brick/replica/verify/comparison_group.h"

namespace voldfs::replica {

// A link (an authenticated connection) to a secondary that has answered the primary's opening message.
struct OpenLink {
  std::shared_ptr<Link> link;
  // The secondary's answer. It says whether the secondary accepts the link, and describes the state of its copy.
  Greeting greeting;
  // If `greeting.has_refused` is set, the secondary has refused an update, and this inode conflicted with the update.
  InodeKey obstacle{};

  bool is_accepted() const { return greeting.answer == Greeting::Answer::kAccepted; }
};

// Opens links from the primary to its secondaries, and performs the handshake that tells the secondary which term the
// link belongs to. Each component of the primary that talks to secondaries has its own opener.
//
// The threads that use the links block on the network. The opener therefore remembers the links, without owning them,
// so that another thread can shut them down when a secondary hangs or the term ends. The class is thread-safe.
class LinkOpener {
 public:
  explicit LinkOpener(Term& term) : term_(term) {}

  // Connects to `replica`, sends the opening message followed by `rest`, and waits up to Timeouts::stall_ms() for the
  // greeting. It also succeeds if the secondary declines the link, so check is_accepted(). Fails with ECANCELED after
  // cancel(), and with EPROTO if the greeting is malformed.
  Result<OpenLink> open(const Id& replica, LinkKind kind, std::span<const std::byte> rest = {});
  // Opens a link for comparing copies. Fails with EHOSTDOWN if the secondary declines it, or if the replica that
  // answers has another voter id, as it does after its disk was replaced. If `rest` contains encoded items, the link
  // instead tells the secondary that these items need a heal.
  Result<std::shared_ptr<Link>> open_verification(const Id& voter, std::span<const std::byte> rest = {});
  // Returns a ComparisonGroup that consists of this replica and the secondaries in `voters`.
  Result<std::unique_ptr<ComparisonGroup>> open_group(std::span<const Id> voters);
  // Returns the TCP byte counts of the newest link, or zeros if that link no longer exists.
  Transit transit();
  // Shuts down all open links, so that the calls that wait on them fail. New links can still be opened.
  void cut();
  // Shuts down all open links, and makes every later call of open() fail.
  void cancel();

 private:
  Term& term_;
  Mutex<LockLevel::kLeaf> mutex_;
  std::vector<std::weak_ptr<Link>> links_ GUARDED_BY(mutex_);
  std::atomic<bool> is_cancelled_{false};
};

}  // namespace voldfs::replica
