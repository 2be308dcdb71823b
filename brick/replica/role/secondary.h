#pragma once

#include "brick/base/mutex.h"
#include "brick/replica/role/context.h"
#include "brick/replica/stream/follower.h"
#include "brick/wire/read_grant.h"

namespace voldfs::replica {

// The secondary role of a data replica. It serves the links (connections) that the primary opens to stream updates, to
// heal this replica, or to compare copies. It also passes the stream on to another secondary in a chain, and serves
// reads for mounts on the same server.
//
// Its main job is fencing. It accepts a link only for the term that this replica has promised to follow, so a deposed
// primary cannot change the files. Only one link at a time, the writer, may change them. A newer stream or heal shuts
// the previous writer down and waits for it, because the primary may reconnect before this side notices a dead link.
//
// The RoleSwitch owns one Secondary for the lifetime of the replica, and suspends it while the replica is the primary.
// The class has no thread of its own. serve() and read() run on the Gateway's threads, and all methods are thread-safe.
class Secondary {
 public:
  explicit Secondary(Context& context)
      : context_(context), follower_(context.copy, context.directory->pacer(), context.dial) {}

  // Performs the handshake on a link that another replica has opened, and serves the link until it ends.
  void serve(LinkKind kind, Link& link);
  // Shuts the writer down, and declines new links from a primary until resume(). After it returns, the secondary
  // neither changes nor syncs the files.
  void suspend();
  void resume();
  // Call this when the voter's state has changed. It shuts the writer down if the replica has promised a newer term.
  void wake();

  // Asks the primary to remove this replica from the view's in-sync list, and declines all further links from a
  // primary.
  void announce_stop() { follower_.announce_stop(); }
  // Returns whether a primary is streaming to this replica or healing it.
  bool has_link() const;

  // Reads file data for a mount on this server, and returns the number of bytes. Besides the errors of read_copy(), it
  // fails with EIO if the disk has failed, and with EBUSY if the mount should read from the primary's faster disk.
  Result<size_t> read(const wire::CopyReadBody& request, std::span<std::byte> into);
  // Returns the total number of bytes that read() has returned.
  uint64_t read_bytes() const { return read_bytes_.load(); }

 private:
  // Returns whether this replica's disk reads slowly and the primary's disk does not.
  bool leaves_reads_to_primary() const;
  // Decides whether to accept a link. `writer` is the link if it will change the files, and null otherwise.
  Greeting::Answer admit(const Opening& opening, Link* writer);
  // Returns whether the opening belongs to the set and the term that this replica follows.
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
  // The term and the attempt number of the newest writer. A writer with a lower pair was overtaken, and is declined.
  std::pair<uint64_t, uint64_t> newest_ GUARDED_BY(mutex_);
  bool is_suspended_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
