#pragma once

#include <cstdint>
#include <utility>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/view/heartbeat.h"

namespace voldfs::replica::views {

// The file `.voldfs/replica/view`, which stores a replica's votes: the term (election number) that the replica has
// promised, and the newest view (configuration of the replica set) that it has accepted. A replica that forgot these
// could help to elect two primaries, so it does not start without the file.
//
// The file has two checksummed blocks that are overwritten alternately, and the valid block with the higher sequence
// number counts. A torn write therefore leaves the previous record intact. Writes never extend the file, so a replica
// with a full disk can still vote.
//
// create() is called when the replica is initialized. The Voter calls open() at each start, and write() from its writer
// thread. The class is not thread-safe. `folder` is a descriptor of `.voldfs/replica`. Reading fails with EBADMSG if
// neither block is valid, and with EPROTONOSUPPORT if a block has the format of a newer release.
class ViewFile {
 public:
  struct Contents {
    uint64_t sequence = 0;  // Increases with each write.
    Id voter;               // The voter id of the replica that owns the file.
    VoteRecord record;
  };

  // Creates and syncs the file, and atomically replaces any existing one.
  static Result<void> create(int folder, const Id& voter, const VoteRecord& record);

  // Reads the file without modifying it.
  static Result<Contents> read(int folder);

  // Opens the file for writing. It also makes the contents durable, because the previous process may have exited
  // between a write and its sync.
  static Result<ViewFile> open(int folder);

  const Contents& contents() const { return contents_; }

  // Writes and syncs `record`. After an error, the disk has either the old or the new record, and the call may be
  // repeated.
  Result<void> write(const VoteRecord& record);

 private:
  ViewFile(unique_fd file, Contents contents) : file_(std::move(file)), contents_(std::move(contents)) {}

  unique_fd file_;
  Contents contents_;
};

}  // namespace voldfs::replica::views
