#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "brick/base/unique_fd.h"
#include "dht/files/file_types.h"
#include "dht/files/refused_writes.h"
#include "dht/node/durability.h"
#include "dht/node/node.h"
#include "dht/node/own_writes.h"
#include "dht/route/rpc.h"

namespace voldfs::dht {

class OpenFileTable;

// An open of a file on its brick. Survives the brick's restarts: OpenFileTable opens the file again by its handle,
// under the same number, and takes again the locks that were taken through this open. Any thread.
class OpenFile {
 public:
  // For an open that the brick has just answered with `entry` (`entry.open` is its number) and, perhaps, with a
  // `descriptor` of the file. Made by OpenFileTable::add().
  OpenFile(OpenFileTable& table, Rpc& rpc, const NodePtr& node, uint16_t brick, const wire::EntryBody& entry,
           const Grant& grant, uint32_t flags, const Caller& opener, unique_fd descriptor);
  ~OpenFile();

  // Unique in this process, for ever.
  uint64_t id() const { return id_; }
  const NodePtr& node() const { return node_; }
  // Where requests through this open go, and how they name it.
  struct Address {
    SubvolumeId brick;
    wire::ObjectRef object;
    uint32_t open;
  };
  Address address() const;
  SubvolumeId brick() const { return location_.get().brick; }
  const Caller& opener() const { return opener_; }
  uint32_t flags() const { return flags_; }
  const wire::Attr& attr_at_open() const { return attr_at_open_; }
  const Grant& grant_at_open() const { return grant_at_open_; }  // of attr_at_open()
  // The file's own descriptor, for the first caller; none if the brick did not hand it out. The caller closes every
  // copy of it before the release.
  unique_fd take_descriptor() { return std::move(descriptor_); }
  Durability& durability() { return *durability_; }
  OwnWrites& own_writes() const { return *own_writes_; }
  // Call for each reply to a request through this open.
  void note_reply(uint64_t verifier, bool wrote);
  // For an fsync. Fails if writes to the file have been lost since the last call, or since this open, or before it
  // without anybody having been told.
  Result<void> take_loss();
  // For a close, which speaks only for what was written through this open: a reader's never fails.
  Result<void> take_own_loss();

  // Call when it is reused for a new open(2), which has not missed anything: forgets lost locks, reported
  // losses of writes, and the failed fsync.
  void renew();

  // An fsync has failed: what was written may be lost, and no later fsync may claim that it is safe. Each returns EIO
  // until the file is opened again.
  void set_sync_failed() { sync_failed_ = true; }
  bool sync_failed() const { return sync_failed_; }

  // What was gathered through this open is lost. Each later write, fsync and close of it fails, and the file's other
  // opens hear of it once. False: that was known.
  bool note_failed_write_back(Error error);
  Result<void> check_written_back() const;
  // Some of it is lost for lack of room, and the open goes on working. As RefusedWrites::note().
  bool note_refused_write_back(Error error, uint64_t offset, uint32_t thread);
  RefusedWrites& refused_writes() { return refused_writes_; }
  // After reopen(). kGrantLost: the brick refuses it.
  Result<void> reclaim_write_grant();

  // A lock that was taken through this open has ended with its session, and another client may have had it since. As on
  // NFS (fcntl(2), "Record locking and NFS"), the process that believes it holds the lock gets EIO until it opens the
  // file again.
  void set_lock_lost() { lock_lost_ = true; }
  bool lock_lost() const { return lock_lost_; }
  // The caller for a request that reads or writes data: while it waits for the brick the lock may be lost, and then it
  // is not sent any more.
  Caller while_locked(Caller caller) const {
    caller.revoked = &lock_lost_;
    return caller;
  }

  // Opens the file again under its number, with the opener's rights, and waits for the brick as `caller` does.
  Result<void> reopen(const Caller& caller);
  // Reopens files of the same brick as this one, which has just been reopened, with one request for many. Returns those
  // that still need reopen().
  std::vector<std::shared_ptr<OpenFile>> reopen_others(std::span<const std::shared_ptr<OpenFile>> files);
  // Call after a refusal with kMoved: brings this mount's opens of the file to its new brick.
  Result<void> follow(const wire::Reply& refusal, const Caller& caller);
  Result<void> find_again(const Caller& caller);  // as in OpenFileTable
  // The steps of that, for OpenFileTable. open_copy() can be repeated.
  Result<Address> open_copy(SubvolumeId brick, const wire::Handle& handle);
  void switch_to(const Address& copy) {
    location_.set({copy.brick, copy.open});
    is_refused_ = false;
  }
  // Its brick has refused the last reopen().
  bool is_refused() const { return is_refused_; }
  // It is reclaimed no more. Call when the brick is told that the open has ended.
  void close();
  bool is_closed() const { return closed_; }

 private:
  Result<uint32_t> reclaim_at(const Address& at, const Caller& caller);
  void note_reclaimed(SubvolumeId brick, const wire::Reply& reply);

  inline static std::atomic<uint64_t> last_id_ = 0;
  const uint64_t id_ = last_id_.fetch_add(1) + 1;
  std::atomic<bool> is_refused_ = false;
  OpenFileTable& table_;
  Rpc& rpc_;
  const NodePtr node_;
  OpenLocation location_;
  const uint32_t flags_;   // of open(2), without those that act only once (O_CREAT, O_EXCL, O_TRUNC)
  const bool handed_out_;  // reopen() tells the brick that we have a descriptor
  unique_fd descriptor_;   // until it is taken; the opener's thread
  const Caller opener_;
  const wire::Attr attr_at_open_;
  const Grant grant_at_open_;
  std::atomic<bool> closed_ = false;
  std::atomic<bool> sync_failed_ = false;
  std::atomic<bool> lock_lost_ = false;
  std::atomic<int> write_back_error_ = 0;
  RefusedWrites refused_writes_;
  std::atomic<uint32_t> losses_heard_;
  static constexpr uint32_t kNeverWritten = UINT32_MAX;
  std::atomic<uint32_t> losses_at_first_write_ = kNeverWritten;
  std::shared_ptr<Durability> durability_;  // until the end
  const std::shared_ptr<OwnWrites> own_writes_ = node_->state().own_writes();
};

}  // namespace voldfs::dht
