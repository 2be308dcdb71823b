#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>

#include "brick/base/id.h"
#include "brick/base/result.h"

namespace voldfs::mgmt {

// What a voter has promised: the second copy, outside the log's directory. A log that knows less has lost something;
// its node may have voted, or acknowledged an entry, and not know of it, so it must not vote (Raft's safety rests on a
// voter's memory). One thread.
//
// The file has two blocks of kBlockSize bytes, each a line of JSON filled up with spaces, with a checksum and "count",
// and the higher count counts. They are written in turn and in place: that is one write to the disk, where replacing
// the file takes two commits of the file system's journal, and every entry of the log waits for it. A write that a
// crash has torn leaves the other block, and nobody was told yet what the torn one promised.
class VoterMemory {
 public:
  struct Promise {
    Id cluster;
    uint64_t voter = 0;
    uint64_t term = 0, vote = 0, last_index = 0;
    bool operator==(const Promise&) const = default;
  };

  static constexpr size_t kBlockSize = 4096;  // no disk tears one while it writes the other

  explicit VoterMemory(std::string path) : path_(std::move(path)) {}

  // ENOENT: there is none. EBADMSG: damaged.
  Result<Promise> load() const;
  // The copy may be behind the log, when it cannot be written; it is a second net, and never the reason to stop.
  void save(const Promise& promise);
  // Call again and again: writes the file anew if this object has written it and it has gone.
  void keep();

  // Whether a log with this in it has forgotten something that was promised.
  static bool forgotten(const Promise& promised, const Promise& log);

 private:
  Explained<void> write(const Promise& promise);
  void save_now(const Promise& promise);

  const std::string path_;
  Promise saved_;
  ino_t file_ = 0;      // the one that this object has made; 0: none yet
  uint64_t count_ = 0;  // of what was written to it
  bool warned_ = false;
};

}  // namespace voldfs::mgmt
