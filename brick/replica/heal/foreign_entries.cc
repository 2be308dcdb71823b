#include "brick/replica/heal/foreign_entries.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include "brick/base/disk/listing.h"
#include "brick/base/system_call.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/heal/tree_reading.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

void quarantine_foreign_entries(Tree& tree, Quarantine& quarantine, int dir, const InodeKey& key,
                                bool is_past_first_heal) {
  const store::RootScope root;
  if (tree.ctimes().unverified_level(dir, key) <= UnverifiedLevel::kUnconfirmed) return;
  const auto is_foreign = [&](const char* name, int inode) {
    // The replica's own new entry lacks a key only while the change of its directory is in flight.
    if (tree.key_of(inode) != fail(ENODATA) || tree.in_flight().contains(key) || tree.key_of(inode) != fail(ENODATA))
      return false;
    if (!is_past_first_heal && !tree.was_created_out_of_band(dir, key, name)) return false;
    // A new directory stays if somebody has moved files of the volume into it. A heal moves those back.
    return walk_tree(inode, ".", [&](const WalkedEntry& below) {
      return tree.key_at(below.dir, below.name) ? Walk::kStop : Walk::kGoOn;
    });
  };
  size_t count = 0;
  std::string failed_name;
  unique_fd rest;  // All but the first few names share this directory, so that they do not fill the quarantine.
  const auto make_rest = [&](int folder, const char* id) {
    rest.reset(::mkdirat(folder, id, 0700) == 0 ? ::openat(folder, id, O_PATH | O_NOFOLLOW | O_CLOEXEC) : -1);
    return rest ? Result<void>() : fail_errno();
  };
  const auto moved = each_tree_name(dir, key, {}, [&](const char* name) -> Result<void> {
    const unique_fd inode(tree.key_at(dir, name) ? -1 : ::openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
    if (!inode || !is_foreign(name, inode.get())) return {};
    const auto move = [&](int to_dir, const char* to) {
      return while_unprotected(inode.get(), [&] { return call_result(::renameat(dir, name, to_dir, to)); });
    };
    const bool is_alone = ++count <= kForeignEntriesMax;
    auto done = is_alone ? quarantine.keep_foreign(path_below(path_of(tree, key), name), move)
                : rest   ? Result<void>()
                         : quarantine.keep_foreign(path_of(tree, key), make_rest);
    if (done && !is_alone) done = move(rest.get(), name);
    // ENOENT means that the entry's owner, or another thread, has removed it first.
    if (done || done == fail(ENOENT)) return {};
    failed_name = name;
    return done;
  });
  if (!moved)
    spdlog::warn("foreign_entries_stay path={:?} error={}", path_below(path_of(tree, key), failed_name),
                 moved.error().code);
}

}  // namespace voldfs::replica
