#pragma once

#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "brick/base/disk/extents.h"
#include "brick/replica/heal/deferral.h"
#include "brick/replica/heal/patch_pipeline.h"
#include "brick/replica/heal/source_damage.h"
#include "brick/replica/heal/work_list.h"

namespace voldfs::replica {

// Reads the primary's inodes during a heal, and describes them to the target, which is the replica that is being
// brought up to date. A description consists of an inode's attributes and of the entries or byte ranges that may
// differ. Short ranges are sent directly. For longer ones, the PatchMaker asks the target for block hashes, and sends
// only the blocks that differ.
//
// heal() creates one PatchMaker. In each round (one pass over what has changed since the previous round) it calls
// describe() for every inode of its work list, and then settle() and resolve_nameless(). The steps go out through the
// PatchPipeline, and the target's answers are handled as they arrive. SourceDamage decides what happens to an inode
// that cannot be read.
//
// The class takes no locks, so that it never blocks clients. Whatever changes while it reads is logged, and is
// described again in the next round. Only the heal's thread uses the object.
class PatchMaker {
 public:
  // Counts the inodes that have no name on the target, by whether the primary can still open them.
  struct Nameless {
    uint64_t gone = 0, alive = 0;
  };

  // A directory that is larger than `listing_bytes` is listed in several parts. `link_features` are the kLink... flags
  // of the connection to the target.
  PatchMaker(Tree& tree, Journal& journal, PatchPipeline& pipeline, SourceDamage& damage, Deferral& deferral,
             HealProgress& progress, uint64_t listing_bytes, uint64_t link_features);

  // Describes one inode. The steps may still be waiting in the pipeline when the call returns.
  Result<void> describe(const InodeWork& work);
  // Describes every directory with all of its entries. That gives the target a name for each inode, without reading the
  // data of any file.
  Result<void> describe_all_directories();
  // Waits until the target has applied everything that was described, including the blocks that its answers called for.
  Result<void> settle();
  // Handles the inodes that the target has reported as nameless, and tells the target which of them it may delete.
  // Returns how many of them the primary can and cannot open.
  Result<Nameless> resolve_nameless();

  // After an error, returns the path that could not be read.
  std::string failed_path() const;

 private:
  using Subject = std::shared_ptr<const PatchPipeline::Subject>;

  Result<void> describe_inode(const InodeWork& work);
  Result<void> handle_open_error(const InodeKey& key, Error error);
  Result<void> describe_directory(const Subject& dir, int fd, const InodeWork& work, MissingKey missing);
  Result<void> describe_entry(const Subject& dir, int fd, const char* name, MissingKey missing);
  Result<void> describe_unreadable_entry(const Subject& dir, const char* name, Error error);
  Result<void> describe_file(const Subject& file, const LinkedInode& inode, const InodeWork& work);
  Result<void> describe_extent(const Subject& file, int fd, const Extent& extent);
  // Handles the hashes and nameless inodes that the target has reported so far.
  Result<void> follow_answers();
  Result<void> send_differences(const PatchPipeline::Comparison& comparison);
  Result<std::span<const std::byte>> read(int fd, uint64_t begin, uint64_t end);
  // Returns `result`. If that is the first error, remembers the inode for failed_path().
  Result<void> note_failed_inode(const InodeKey& key, Result<void> result);

  Tree& tree_;
  Journal& journal_;
  PatchPipeline& pipeline_;
  SourceDamage& damage_;
  Deferral& deferral_;
  HealProgress& progress_;
  const uint64_t listing_bytes_;
  const uint64_t link_features_;
  std::vector<std::byte> buffer_;
  InodeKey failed_;
  std::string failed_name_;  // The entry of the directory failed_ that could not be read, if any.
};

}  // namespace voldfs::replica
