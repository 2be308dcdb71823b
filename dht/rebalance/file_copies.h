#pragma once

#include <span>
#include <vector>

#include "dht/rebalance/task_run.h"

namespace voldfs::dht {

// The copy of one file that is being moved.
struct FileCopy {
  wire::ObjectRef original{}, copy{};
  Id dir;            // one of its directories
  size_t links = 1;  // EBUSY if the file is found to have more or fewer
  Result<void> result;

  wire::FileInfo info{};  // of the original, as last described
  std::vector<std::byte> target, xattrs;
  std::vector<wire::Range> pending;  // what is still to be copied
  bool has_changed = true;           // since it was sealed

  uint64_t pending_bytes() const;
};

// Builds verified copies of a batch of the mover's files on one other brick, within an attempt. A file that fails gets
// the error as its result and is left out from then on. A call's own error ends the attempt.
class FileCopies {
 public:
  FileCopies(TaskRun& run, SubvolumeId target, std::span<FileCopy> files) : run_(run), target_(target), files_(files) {}

  // Copies the files, and what changes meanwhile, until little remains. ETXTBSY: a process uses the file on this host.
  // EBUSY: it is written faster than it can be copied.
  Result<void> copy_most();
  // Copies the rest of the files, which are held. Returns whether there was any. EBADMSG: the copy differs.
  Result<bool> copy_rest();

 private:
  struct Segment {
    FileCopy* file;
    wire::Range range;
  };

  std::vector<FileCopy*> remaining() const;
  Result<void> track();
  Result<void> describe();
  Result<void> stage();
  Result<void> take_dirty(uint32_t delay_ms);
  Result<void> copy_round(bool is_first);
  Result<void> copy_data(std::vector<Segment> left, std::vector<Segment>& written);
  Result<void> verify(std::span<const Segment> written);
  Result<void> checkpoint() { return is_held_ ? Result<void>() : run_.checkpoint(); }

  TaskRun& run_;
  const SubvolumeId target_;
  const std::span<FileCopy> files_;
  bool is_held_ = false;
};

}  // namespace voldfs::dht
