#include "brick/replica/heal/name_changer.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <list>

#include "brick/replica/tree/ctime_table.h"
#include "brick/store/disk/space/write_room.h"

namespace voldfs::replica {

Result<void> NameChanger::create(const InodeIdentity& identity, int dir, const char* name, bool is_mapped) {
  return force({dir}, [&] {
    return make_inode(dir, name, {.mode = identity.type | S_IRWXU, .rdev = identity.rdev}, identity.target)
        .and_then([&](const unique_fd& inode) {
          if (is_mapped) store::disable_copy_on_write(inode.get());
          return tree_.enroll(inode.get(), identity.key);
        });
  });
}

Result<void> NameChanger::link(int inode, int dir, const char* name) {
  return force({inode, dir},
               [&] { return ::linkat(inode, "", dir, name, AT_EMPTY_PATH) == 0 ? Result<void>() : fail_errno(); });
}

Result<void> NameChanger::rename(int inode, int from_dir, const char* from, int to_dir, const char* to) {
  if (auto noted = recorder_.will_lose_name(inode); !noted) return noted;
  return force({inode, from_dir, to_dir},
               [&] { return ::renameat(from_dir, from, to_dir, to) == 0 ? Result<void>() : fail_errno(); });
}

Result<void> NameChanger::unlink(int inode, int dir, const char* name, int flags) {
  if (auto noted = recorder_.will_lose_name(inode); !noted) return noted;
  return force({inode, dir}, [&] { return ::unlinkat(dir, name, flags) == 0 ? Result<void>() : fail_errno(); });
}

Result<void> NameChanger::force(std::initializer_list<int> inodes, const Change& change) {
  std::list<CtimeTable::Change> noted;
  for (const int inode : inodes)
    if (const auto key = tree_.key_of(inode)) noted.emplace_back(tree_.ctimes(), inode, *key);
  const auto changed = change();
  return changed || changed.error().code != EPERM ? changed : run_unprotected(inodes, change);
}

Result<void> NameChanger::run_unprotected(std::span<const int> inodes, const Change& change) {
  if (inodes.empty()) return change();
  // The change is logged first, because a kill would leave the flags cleared.
  const auto key = tree_.key_of(inodes.front());
  if (!key && key.error().code != ENODATA) return fail(key.error());
  if (auto logged = key ? recorder_.will_change({Item::Kind::kAttributes, *key}) : Result<void>(); !logged)
    return logged;
  return while_unprotected(inodes.front(), [&] { return run_unprotected(inodes.subspan(1), change); });
}

}  // namespace voldfs::replica
