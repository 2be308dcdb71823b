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

// Describes the primary's inodes to the target. It takes no lock: whatever changes while it reads is logged, and is
// described again in the next round. One thread.
class PatchMaker {
 public:
  struct Nameless {
    uint64_t gone = 0, alive = 0;  // at the primary
  };

  PatchMaker(Tree& tree, Journal& journal, PatchPipeline& pipeline, SourceDamage& damage, Deferral& deferral,
             HealProgress& progress, uint64_t listing_bytes, uint64_t link_features);

  Result<void> describe(const InodeWork& work);
  // With all their entries. That finds a name for each inode, and touches no other file.
  Result<void> describe_all_directories();
  // Returns when the target has applied all that was described, and all that its answers called for.
  Result<void> settle();
  // Tells the target which of the inodes that it has reported as nameless it may delete.
  Result<Nameless> resolve_nameless();

  // After an error: the path that could not be read.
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
  Result<void> follow_answers();
  Result<void> send_differences(const PatchPipeline::Comparison& comparison);
  Result<std::span<const std::byte>> read(int fd, uint64_t begin, uint64_t end);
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
  std::string failed_name_;  // in failed_
};

}  // namespace voldfs::replica
