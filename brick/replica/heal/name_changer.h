#pragma once

#include <functional>
#include <initializer_list>
#include <span>

#include "brick/replica/heal/heal_recorder.h"

namespace voldfs::replica {

// Changes names on the target, also where an inode or a directory is immutable or append-only. `inode` is a descriptor
// of what the name leads to. The caller logs the entries. One thread.
class NameChanger {
 public:
  NameChanger(Tree& tree, HealRecorder& recorder) : tree_(tree), recorder_(recorder) {}

  // Makes an empty inode that only root can use. `is_mapped`: a primary may map it.
  Result<void> create(const InodeIdentity& identity, int dir, const char* name, bool is_mapped);
  Result<void> link(int inode, int dir, const char* name);
  Result<void> rename(int inode, int from_dir, const char* from, int to_dir, const char* to);
  Result<void> unlink(int inode, int dir, const char* name, int flags);

 private:
  using Change = std::function<Result<void>()>;

  Result<void> force(std::initializer_list<int> inodes, const Change& change);
  Result<void> run_unprotected(std::span<const int> inodes, const Change& change);

  Tree& tree_;
  HealRecorder& recorder_;
};

}  // namespace voldfs::replica
