#include "brick/replica/heal/tree_reading.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <vector>

#include "brick/base/disk/listing.h"

namespace voldfs::replica {

Result<LinkedInode> open_linked(const Tree& tree, const InodeKey& key) {
  auto fd = tree.open_inode(key, O_RDONLY | O_NOATIME);
  if (!fd) return fail(fd.error());
  auto state = read_state(fd->get());
  if (!state) return fail(state.error());
  if (state->stat.links == 0) return fail(ESTALE);
  if (S_ISREG(state->stat.mode)) ::posix_fadvise(fd->get(), 0, 0, POSIX_FADV_RANDOM);
  return LinkedInode{std::move(*fd), std::move(*state)};
}

Result<InodeIdentity> identify_entry(Tree& tree, int dir, const char* name, MissingKey missing) {
  // Everything is read through one descriptor, because the name may lead to another inode at any moment.
  const unique_fd fd(::openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return errno == ENOENT ? Result<InodeIdentity>() : fail_errno();
  const auto key = missing == MissingKey::kGive ? tree.ensure_key(fd.get()) : tree.key_of(fd.get());
  const auto stat = read_stat(fd.get());
  if (!stat) return fail(stat.error());
  if (stat->links == 0) return InodeIdentity{};
  if (!key && (key.error().code != ENODATA || missing == MissingKey::kGive)) return fail(key.error());
  InodeIdentity identity{key.value_or(InodeKey{}), stat->mode & S_IFMT, stat->rdev};
  if (identity.type == S_IFLNK) {
    identity.target.resize(PATH_MAX);
    const ssize_t size = ::readlinkat(fd.get(), "", identity.target.data(), identity.target.size());
    if (size < 0) return fail_errno();
    identity.target.resize(static_cast<size_t>(size));
  }
  return identity;
}

InodeIdentity identity_of(const InodeKey& key, const InodeState& state) {
  return {key, state.stat.mode & S_IFMT, state.stat.rdev, state.target};
}

uint64_t hash_entry_name(std::string_view name) { return XXH3_64bits(name.data(), name.size()); }

Result<void> each_tree_name(int dir, const InodeKey& key, ListingPart part,
                            const std::function<Result<void>(const char*)>& visit) {
  Result<void> visited;
  const auto listed = each_entry(dir, ".", [&](const dirent& entry) {
    if (hash_entry_name(entry.d_name) % part.count == part.number && !Tree::is_local(key, entry.d_name)) {
      visited = visit(entry.d_name);
    }
    return visited.has_value();
  });
  return listed || listed.error().code == ENOENT ? visited : listed;  // A removed directory counts as empty.
}

Result<void> check_listing(int dir) {
  return each_tree_name(dir, {}, {}, [](const char*) { return Result<void>(); });
}

}  // namespace voldfs::replica
