#pragma once

#include "brick/base/mutex.h"
#include "brick/replica/role/context.h"
#include "brick/replica/stream/follower.h"
#include "brick/wire/read_grant.h"

namespace voldfs::replica {

// A data replica while it is not the primary: serves the links of the primary that it has promised to follow. One link
// at a time may change the tree, and a newer one displaces an older one. Any thread.
class Secondary {
 public:
  explicit Secondary(Context& context)
      : context_(context), follower_(context.copy, context.directory->pacer(), context.dial) {}

  // Until the link ends.
  void serve(LinkKind kind, Link& link);
  // On return nothing changes or syncs the tree, until resume().
  void suspend();
  void resume();
  // The voter's state has changed.
  void wake();

  // Asks the primary to remove this replica, and takes no new link.
  void announce_stop() { follower_.announce_stop(); }
  bool has_link() const;

  // As read_copy(), for a mount on this host.
  Result<size_t> read(const wire::CopyReadBody& request, std::span<std::byte> into);
  uint64_t read_bytes() const { return read_bytes_.load(); }

 private:
  bool leaves_reads_to_primary() const;  // because this disk reads slowly, and the primary's does not
  Greeting::Answer admit(const Opening& opening, Link* writer);
  bool follows(const Opening& opening) const;
  Result<void> greet(Link& link, Greeting::Answer answer, const Follower::Refused* refused = nullptr);
  void serve_writer(LinkKind kind, Link& link, const Opening& opening);
  void serve_verification(Link& link, const Opening& opening, std::span<const std::byte> suspects);
  void serve_relay(Link& link, const Opening& opening, std::span<const std::byte> rest);

  Context& context_;
  Follower follower_;
  std::atomic<uint64_t> read_bytes_{0};

  mutable Mutex<LockLevel::kRole> mutex_;
  ConditionVariable changed_;
  Link* writer_ GUARDED_BY(mutex_) = nullptr;
  std::pair<uint64_t, uint64_t> newest_ GUARDED_BY(mutex_);  // the term and attempt of the newest writer
  bool is_suspended_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
