#pragma once

#include <functional>
#include <initializer_list>
#include <span>

#include "brick/replica/heal/heal_recorder.h"

namespace voldfs::replica {

// Creates, links, renames and removes directory entries on a heal's target (the replica that is being brought up to
// date). DirectoryPatcher and Staging use it instead of the plain system calls, for two reasons. It temporarily clears
// the immutable and append-only flags if they forbid the change. And it notes the new ctimes, so that the change is not
// mistaken for the work of another program.
//
// The caller must log the changed entries with the HealRecorder first. In all methods, `inode` is a descriptor of the
// inode that the name leads to. Only the heal's thread uses the object.
class NameChanger {
 public:
  NameChanger(Tree& tree, HealRecorder& recorder) : tree_(tree), recorder_(recorder) {}

  // Creates an empty inode that only root can use, and gives it the key in `identity`. Set `is_mapped` for one of the
  // brick's own files that a primary may map into memory, which disables the file system's copy on write for it.
  Result<void> create(const InodeIdentity& identity, int dir, const char* name, bool is_mapped);
  Result<void> link(int inode, int dir, const char* name);
  Result<void> rename(int inode, int from_dir, const char* from, int to_dir, const char* to);
  // `flags` are those of unlinkat(2).
  Result<void> unlink(int inode, int dir, const char* name, int flags);

 private:
  using Change = std::function<Result<void>()>;

  // Runs `change`, which affects `inodes`. If it fails with EPERM, runs it again with their flags cleared.
  Result<void> force(std::initializer_list<int> inodes, const Change& change);
  Result<void> run_unprotected(std::span<const int> inodes, const Change& change);

  Tree& tree_;
  HealRecorder& recorder_;
};

}  // namespace voldfs::replica
