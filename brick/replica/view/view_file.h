#pragma once

#include <cstdint>
#include <utility>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/view/heartbeat.h"

namespace voldfs::replica::views {

// The file `view`: two checksummed blocks that are overwritten in turn, so that a torn write leaves the record before
// it, and a full disk can still vote. One thread at a time.
// EBADMSG: neither block is whole. EPROTONOSUPPORT: a block has a later format.
class ViewFile {
 public:
  struct Contents {
    uint64_t sequence = 0;  // counts the writes
    Id voter;
    VoteRecord record;
  };

  // Replaces any earlier file atomically.
  static Result<void> create(int folder, const Id& voter, const VoteRecord& record);
  static Result<Contents> read(int folder);
  // Makes what it reads durable, because the last process may have ended between a write and its sync.
  static Result<ViewFile> open(int folder);

  const Contents& contents() const { return contents_; }
  // Writes and syncs. After an error the disk has the old record or the new one, and the call may be repeated.
  Result<void> write(const VoteRecord& record);

 private:
  ViewFile(unique_fd file, Contents contents) : file_(std::move(file)), contents_(std::move(contents)) {}

  unique_fd file_;
  Contents contents_;
};

}  // namespace voldfs::replica::views
