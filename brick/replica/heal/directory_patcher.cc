#include "brick/replica/heal/directory_patcher.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <xxhash.h>

#include <algorithm>

#include "brick/base/disk/listing.h"
#include "brick/base/disk/write_protection.h"
#include "brick/base/id.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/limits.h"

namespace voldfs::replica {

DirectoryPatcher::DirectoryPatcher(Tree& tree, HealRecorder& recorder, QuarantineWriter& quarantine_writer,
                                   Staging& staging)
    : tree_(tree),
      recorder_(recorder),
      quarantine_writer_(quarantine_writer),
      staging_(staging),
      names_(tree, recorder),
      seed_(IdHash{}(Id::random())) {}

Result<void> DirectoryPatcher::apply(const InodeKey& key, int dir, const PatchStep& step) {
  failed_name_ = step.name;
  if (step.kind == PatchStep::Kind::kListingBegin) {
    listed_dir_ = key;
    listed_.clear();
    return {};
  }
  if (step.kind == PatchStep::Kind::kListingEnd) {
    return std::exchange(listed_dir_, {}) == key ? remove_unlisted(key, dir, step.part) : fail(EBADMSG);
  }
  if (listed_dir_ == key) listed_.push_back(fingerprint(step.name));
  if (step.kind == PatchStep::Kind::kDamagedEntry) return set_damaged_entry(key, dir, step.name.c_str(), step.inode);
  return set_entry(key, dir, step.name.c_str(), step.inode);
}

// The kernel always knows the path of a directory. For a file it knows at most one path, which says nothing about the
// file's other names.
Result<LinkedInode> DirectoryPatcher::open_in_tree(const InodeKey& key, bool is_suspect) {
  auto inode = open_linked(tree_, key);
  if (!inode || key <= store::kDotKey) return inode;
  const int fd = inode->fd.get();
  const bool is_directory = S_ISDIR(inode->state.stat.mode);
  const bool may_be_outside = is_suspect && !is_directory && !recreated_.contains(key) &&
                              (inode->state.stat.links > 1 || !tree_.cached_path(fd));
  if (!may_be_outside && !tree_.is_moved_out(fd, key)) return inode;
  auto forgotten = recorder_.will_change({Item::Kind::kAttributes, key});
  if (forgotten && is_directory) {
    walk_tree(fd, ".", [&](const WalkedEntry& entry) {
      if (const auto below = tree_.key_at(entry.dir, entry.name)) forgotten = abandon(*below);
      return forgotten ? Walk::kGoOn : Walk::kStop;
    });
  }
  return forgotten.and_then([&] { return abandon(key); }).and_then([]() -> Result<LinkedInode> {
    return fail(ESTALE);
  });
}

Result<void> DirectoryPatcher::abandon(const InodeKey& key) {
  if (recreated_.size() < kReportEntriesMax) recreated_.insert(key);
  return tree_.forget(key);
}

// `is_intact` means that the primary can supply the inode, so that this replica's copy is not needed.
Result<void> DirectoryPatcher::set_entry(const InodeKey& key, int dir, const char* name, const InodeIdentity& wanted,
                                         bool is_intact) {
  const auto present = identify_entry(tree_, dir, name, MissingKey::kLeave);
  if (!present) return leave_to_fsck(present.error(), key, name, wanted.key);
  if (*present == wanted) return {};
  if (auto logged = recorder_.will_change({Item::Kind::kEntry, key, name}); !logged) return logged;
  if (present->type != 0) {
    // If the key is the wanted one, the inode is a damaged copy. No name will take it back, so it is treated as
    // keyless.
    auto removed = staging_.put(key, dir, name, present->key == wanted.key ? InodeKey{} : present->key);
    if (!removed) return removed;
  }
  const bool is_suspect = is_intact && quarantine_writer_.quarantine().mark_of(key) != Mark::kNone;
  return wanted.type == 0 ? Result<void>() : place(key, dir, name, wanted, is_suspect);
}

// An inode that has the name here may be the intact copy, so it stays. A free name gets a withheld inode, so that
// accessing it fails with EIO and not with ENOENT.
Result<void> DirectoryPatcher::set_damaged_entry(const InodeKey& key, int dir, const char* name,
                                                 const InodeIdentity& wanted) {
  const auto present = identify_entry(tree_, dir, name, MissingKey::kLeave);
  if (!present) return leave_to_fsck(present.error(), key, name, {});
  const std::string path = path_below(path_of(tree_, key), name);
  if (!present->key.is_none()) {
    const bool may_be_replaced = *present != wanted && quarantine_writer_.is_logged_change(key, name);
    return quarantine_writer_.skip(present->key, may_be_replaced ? std::optional(path) : std::nullopt);
  }
  const auto skipped =
      quarantine_writer_.skip(wanted.key, open_in_tree(wanted.key) ? std::nullopt : std::optional(path));
  return skipped ? set_entry(key, dir, name, wanted, false) : skipped;
}

Result<void> DirectoryPatcher::leave_to_fsck(Error error, const InodeKey& key, const std::string& name,
                                             const InodeKey& wanted) {
  if (!tree_.is_damage(error)) return fail(error);
  const std::string path = path_of(tree_, key);
  if (auto marked = quarantine_writer_.leave_to_fsck(key, path, Mark::kDamaged, error.code == EXDEV); !marked)
    return marked;
  if (wanted.is_none() || open_linked(tree_, wanted)) return {};
  return quarantine_writer_.leave_to_fsck(wanted, path_below(path, name), Mark::kWithheld);
}

Result<void> DirectoryPatcher::remove_unlisted(const InodeKey& key, int dir, ListingPart part) {
  std::ranges::sort(listed_);
  if (const auto listable = check_listing(dir); !listable) return leave_to_fsck(listable.error(), key, "", {});
  return each_tree_name(dir, key, part, [&](const char* name) {
    if (std::ranges::binary_search(listed_, fingerprint(name))) return Result<void>();
    auto removed = set_entry(key, dir, name, {});
    if (!removed) failed_name_ = name;
    return removed;
  });
}

Result<void> DirectoryPatcher::place(const InodeKey& key, int dir, const char* name, const InodeIdentity& wanted,
                                     bool is_suspect) {
  const auto known = open_in_tree(wanted.key, is_suspect);
  if (!known && known.error().code != ESTALE) return fail(known.error());
  if (!known || identity_of(wanted.key, known->state) != wanted) {
    // A file's data is needed once its size is known.
    const Item content{wanted.type == S_IFDIR ? Item::Kind::kEntry : Item::Kind::kAttributes, wanted.key};
    const bool is_mapped =
        wanted.type == S_IFREG && (key == store::kDotKey || tree_.key_at(tree_.dot(), "sessions") == key);
    return recorder_.will_need(content).and_then([&] { return names_.create(wanted, dir, name, is_mapped); });
  }
  const int inode = known->fd.get();
  if (wanted.type != S_IFDIR) {
    recorder_.will_need_ctime(wanted.key);
    return staging_.take(wanted.key, inode, dir, name).and_then([&](bool was_staged) {
      return was_staged ? Result<void>() : names_.link(inode, dir, name);
    });
  }
  if (auto moved = move_directory(wanted.key, inode, dir, name); moved || moved.error().code != EINVAL) return moved;
  // `dir` is located below the directory that it should contain, so one of the entries between them is wrong. Staging
  // `dir` breaks the cycle. If its own entry was right, restoring that entry stages its parent, and so on up to the
  // wrong entry.
  const auto origin = prepare_move(key, dir);
  if (!origin) return fail(origin.error());
  if (auto staged = staging_.move_in(dir, origin->parent.get(), origin->name.c_str(), key); !staged) return staged;
  return move_directory(wanted.key, inode, dir, name);
}

Result<void> DirectoryPatcher::move_directory(const InodeKey& key, int inode, int dir, const char* name) {
  const auto origin = prepare_move(key, inode);
  if (!origin) return fail(origin.error());
  return names_.rename(inode, origin->parent.get(), origin->name.c_str(), dir, name).and_then([&] {
    return staging_.release(key);
  });
}

Result<DirectoryPatcher::Origin> DirectoryPatcher::prepare_move(const InodeKey& key, int dir) {
  if (key <= store::kDotKey) return fail(EBUSY);
  unique_fd parent = open_parent_in_brick(tree_.root(), dir);
  if (!parent) return fail_errno();
  auto name = name_in_parent(tree_, parent.get(), dir);
  if (!name) return fail(name.error());
  const auto parent_key = tree_.key_of(parent.get());
  if (!parent_key && parent_key.error().code != ENODATA) return fail(parent_key.error());
  // A change of ".." may move the mtime.
  auto logged = recorder_.will_need({Item::Kind::kAttributes, key});
  if (logged && parent_key) logged = recorder_.will_need({Item::Kind::kEntry, *parent_key, *name});
  if (!logged) return fail(logged.error());
  return Origin{std::move(parent), std::move(*name)};
}

uint64_t DirectoryPatcher::fingerprint(std::string_view name) const {
  return XXH3_64bits_withSeed(name.data(), name.size(), seed_);
}

}  // namespace voldfs::replica
