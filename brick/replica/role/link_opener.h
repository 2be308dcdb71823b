#pragma once

#include <memory>
#include <span>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/replica/role/term.h"
#include "brick/replica/stream/messages.h"
#include "brick/replica/verify/comparison_group.h"

namespace voldfs::replica {

struct OpenLink {
  std::shared_ptr<Link> link;
  Greeting greeting;
  InodeKey obstacle{};  // with greeting.has_refused

  bool is_accepted() const { return greeting.answer == Greeting::Answer::kAccepted; }
};

// Makes a primary's links to secondaries, and lets another thread end them. Any thread.
class LinkOpener {
 public:
  explicit LinkOpener(Term& term) : term_(term) {}

  // Connects, sends the opening with `rest` behind it, and waits for the greeting. ECANCELED: after cancel().
  Result<OpenLink> open(const Id& replica, LinkKind kind, std::span<const std::byte> rest = {});
  // A kVerify link that this very voter has accepted.
  Result<std::shared_ptr<Link>> open_verification(const Id& voter, std::span<const std::byte> rest = {});
  // Of this replica and those secondaries.
  Result<std::unique_ptr<ComparisonGroup>> open_group(std::span<const Id> voters);
  // Of the newest link.
  Transit transit();
  // Shuts the open links down.
  void cut();
  // The same for all later ones too.
  void cancel();

 private:
  Term& term_;
  Mutex<LockLevel::kLeaf> mutex_;
  std::vector<std::weak_ptr<Link>> links_ GUARDED_BY(mutex_);
  std::atomic<bool> is_cancelled_{false};
};

}  // namespace voldfs::replica
