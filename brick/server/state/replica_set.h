#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "brick/base/id.h"
#include "brick/store/disk/calls/inode_key.h"
#include "brick/store/disk/space/room.h"

namespace voldfs::server {

// What the server of a primary needs of its replica set. Any thread.
class ReplicaSet {
 public:
  using Room = store::Room;
  struct StreamPosition {
    uint64_t term, index;
  };
  // A thread of an application. Requests that name no thread have the pid 0.
  struct Thread {
    uint64_t session;
    uint32_t pid;
    bool operator==(const Thread&) const = default;
  };
  // The data of one request.
  struct Write {
    int64_t begun_us;  // monotonic_us()
    size_t bytes;
    bool is_divisible;  // no other client can see that it is written in pieces
  };

  virtual ~ReplicaSet() = default;

  // Call after a reply is made and before it leaves. Waits until every replica that is in sync has applied all updates
  // that have begun, and until is_serving(). False: this replica is primary no more, and the reply must not leave.
  virtual bool await_commit() = 0;
  // Whether the primary has its lease, and enough replicas are in sync.
  virtual bool is_serving() const = 0;
  // A position that includes all changes that have ended. Nothing: the inode's copies are in doubt.
  virtual std::optional<StreamPosition> position_to_read(const store::InodeKey& inode) = 0;
  // An application waits for a request that should not queue behind large writes.
  virtual void note_small_request(const Thread& thread) = 0;
  // A large batch of writes has arrived, for a file that only this thread writes.
  virtual void note_large_batch(const Thread& thread) = 0;
  // Call without locks, before the next `bytes` of `write`. Waits while they would hold up small requests, and returns
  // how many to write now.
  virtual size_t await_turn(const Write& write, size_t bytes) = 0;
  // Of the fullest secondary that is in sync, for bytes and for inodes each. Nothing: there is none.
  virtual std::optional<Room> least_room() const = 0;
  // Call when a request has met an error that may be the disk's, before its slot notes that. If the file system has
  // failed or `is_corrupt`, and another replica can take over, no further reply leaves. `name`: the request's, if any.
  virtual void check_disk(bool is_corrupt, std::string_view name) = 0;
  // The same for the entry `name` of a directory, or with an empty name for its listing, which cannot be read.
  virtual void met_unreadable(int dir, std::string_view name) = 0;
  // A request over TCP and its reply have carried so much data.
  virtual void count_transfer(size_t bytes) = 0;
  // A request has arrived from that address with so much data.
  virtual void count_upload(const std::string& address, size_t bytes) = 0;
  // Whether the mount is asking a replica of the set for the primary, and so is alive.
  virtual bool is_searching(const Id& client) const = 0;
  // The scrub that the view has asked for is complete.
  virtual void scrubbed() = 0;
};

}  // namespace voldfs::server
