#include "brick/replica/heal/patch_maker.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "brick/base/encoding.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/log/limits.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/util/checksummed_file.h"

namespace voldfs::replica {

PatchMaker::PatchMaker(Tree& tree, Journal& journal, PatchPipeline& pipeline, SourceDamage& damage, Deferral& deferral,
                       HealProgress& progress, uint64_t listing_bytes, uint64_t link_features)
    : tree_(tree),
      journal_(journal),
      pipeline_(pipeline),
      damage_(damage),
      deferral_(deferral),
      progress_(progress),
      listing_bytes_(listing_bytes),
      link_features_(link_features),
      buffer_(kHealChunkBytes) {}

Result<void> PatchMaker::describe(const InodeWork& work) {
  return note_failed_inode(work.key, describe_inode(work)).and_then([&] { return follow_answers(); });
}

Result<void> PatchMaker::describe_all_directories() {
  const auto describe_directory = [&](const InodeKey& key) -> Result<bool> {
    ++progress_.items_done;
    if (tree_.open_inode(key, O_PATH, S_IFDIR) == fail(ESTALE)) return true;
    return describe({key, true}).map([] { return true; });
  };
  return tree_.each_key(store::kRootKey, tree_.next_key(), describe_directory).map([](bool) {});
}

Result<void> PatchMaker::settle() {
  for (;;) {
    if (auto drained = pipeline_.drain(); !drained || !pipeline_.has_answers()) return drained;
    if (auto followed = follow_answers(); !followed) return followed;
  }
}

Result<PatchMaker::Nameless> PatchMaker::resolve_nameless() {
  Nameless count;
  const std::vector<InodeKey> nameless = pipeline_.take_nameless();
  if (const auto whole = nameless.empty() ? Result<void>() : damage_.check_index(); !whole) return fail(whole.error());
  for (const InodeKey& key : nameless) {
    const auto inode = open_linked(tree_, key);
    ++(inode ? count.alive : count.gone);
    if (inode) continue;
    const auto told = note_failed_inode(key, inode.error().code == ESTALE ? damage_.handle_absent_nameless(key)
                                                                          : handle_open_error(key, inode.error()));
    if (!told) return fail(told.error());
  }
  return count;
}

Result<void> PatchMaker::handle_open_error(const InodeKey& key, Error error) {
  return error.code == ESTALE ? damage_.handle_absent(key) : damage_.skip({Item::Kind::kAttributes, key}, error);
}

Result<void> PatchMaker::describe_inode(const InodeWork& work) {
  const auto inode = damage_.is_withheld(work.key) ? fail(EIO) : open_linked(tree_, work.key);
  if (!inode) return handle_open_error(work.key, inode.error());
  const auto copying = damage_.verify_before_use(work.key, inode->fd.get());
  if (!copying || *copying == SourceDamage::Copying::kSkipped) return copying.map([](auto) {});
  if (journal_.has_failed_sync())
    ::posix_fadvise(inode->fd.get(), 0, 0, POSIX_FADV_DONTNEED);  // send what the disk has
  // Send what is on the disk, not in the cache.
  const auto subject = std::make_shared<PatchPipeline::Subject>(PatchPipeline::Subject{work.key});
  encode_state(inode->state, subject->state);
  if (link_features_ & kLinkCtimes) {
    const auto own = read_ctime(inode->fd.get());
    if (!own) return fail(own.error());
    encoding::put(subject->state, tree_.ctimes().translate(work.key, *own));
  }
  if (auto selected = pipeline_.select(subject); !selected) return selected;
  if (!S_ISDIR(inode->state.stat.mode)) {
    const bool is_intact = *copying == SourceDamage::Copying::kAsUsual && !damage_.is_marked(work.key);
    return is_intact && deferral_.take(work, *inode) ? Result<void>() : describe_file(subject, *inode, work);
  }
  // An entry without a key may stand where the target has the file. In a full heal it may be older than the set.
  const bool gives_keys = *copying == SourceDamage::Copying::kAsUsual || progress_.is_full;
  return describe_directory(subject, inode->fd.get(), work, gives_keys ? MissingKey::kGive : MissingKey::kLeave);
}

Result<void> PatchMaker::describe_directory(const Subject& dir, int fd, const InodeWork& work, MissingKey missing) {
  for (const std::string& name : work.names) {
    if (Tree::is_local(dir->key, name)) continue;
    if (auto sent = describe_entry(dir, fd, name.c_str(), missing); !sent) return sent;
  }
  if (!work.has_all_entries) return {};
  if (const auto listable = check_listing(fd); !listable)
    return damage_.skip({Item::Kind::kEntry, dir->key}, listable.error());
  struct stat status {};
  if (::fstat(fd, &status) != 0) return fail_errno();
  const uint64_t parts = 1 + static_cast<uint64_t>(status.st_size) / listing_bytes_;
  for (ListingPart part{0, parts}; part.number < parts; ++part.number) {
    auto sent = pipeline_.add(dir, {.kind = PatchStep::Kind::kListingBegin, .part = part});
    if (sent)
      sent =
          each_tree_name(fd, dir->key, part, [&](const char* name) { return describe_entry(dir, fd, name, missing); });
    if (sent) sent = pipeline_.add(dir, {.kind = PatchStep::Kind::kListingEnd, .part = part});
    if (!sent) return sent;
  }
  return {};
}

Result<void> PatchMaker::describe_entry(const Subject& dir, int fd, const char* name, MissingKey missing) {
  auto inode =
      identify_entry(tree_, fd, name, tree_.was_created_out_of_band(fd, dir->key, name) ? MissingKey::kLeave : missing);
  if (!inode && damage_.is_skippable(inode.error())) return describe_unreadable_entry(dir, name, inode.error());
  if (!inode && failed_.is_none()) failed_name_ = name;
  if (!inode) return fail(inode.error());
  if (inode->key.is_none()) *inode = {};
  // An inode whose index record could not be restored would look removed, and would stay empty on the target.
  const auto is_unindexed = [&] { return tree_.open_inode(inode->key, O_PATH) == fail(ESTALE); };
  if (!inode->key.is_none() && is_unindexed() && tree_.key_at(fd, name) == inode->key && is_unindexed())
    return fail(EUCLEAN);
  // An old inode may have received its key just now, and a power loss can undo that as it can undo a new name.
  if (journal_.is_new(inode->key)) {
    const Item entry{Item::Kind::kEntry, dir->key};
    if (auto covered = journal_.cover({&entry, 1}); !covered) return covered;
  }
  const bool is_damaged = damage_.is_withheld(inode->key) && (link_features_ & kLinkRepair);
  const auto kind = is_damaged ? PatchStep::Kind::kDamagedEntry : PatchStep::Kind::kEntry;
  return pipeline_.add(dir, {.kind = kind, .name = name, .inode = std::move(*inode)});
}

// The inode's key cannot be read either, so the target gets a new key that no inode has.
Result<void> PatchMaker::describe_unreadable_entry(const Subject& dir, const char* name, Error error) {
  return damage_.mark({Item::Kind::kEntry, dir->key, name}, error)
      .and_then([&] { return tree_.take_key(); })
      .and_then([&](const InodeKey& key) {
        return pipeline_.add(dir, {.kind = PatchStep::Kind::kDamagedEntry, .name = name, .inode = {key, S_IFREG}});
      });
}

Result<void> PatchMaker::describe_file(const Subject& file, const LinkedInode& inode, const InodeWork& work) {
  ExtentReader extents(inode.fd.get());
  for (const auto& [begin, limit] : work.bytes) {
    const uint64_t end = std::min(limit, inode.state.stat.size);
    for (uint64_t offset = begin; offset < end;) {
      auto extent = extents.at(offset, end);
      if (!extent) return damage_.skip({Item::Kind::kData, file->key, {}, offset, offset + 1}, extent.error());
      if (extent->kind == Extent::Kind::kData) extent->end = std::min(extent->end, offset + kHealChunkBytes);
      if (auto sent = describe_extent(file, inode.fd.get(), *extent); !sent) return sent;
      if (auto followed = follow_answers(); !followed) return followed;
      offset = extent->end;
      progress_.item_done = static_cast<double>(offset) / static_cast<double>(inode.state.stat.size);
    }
  }
  progress_.item_done = 0;
  return {};
}

Result<void> PatchMaker::describe_extent(const Subject& file, int fd, const Extent& extent) {
  using enum PatchStep::Kind;
  const uint64_t begin = extent.begin, end = extent.end;
  if (extent.kind != Extent::Kind::kData) {
    return pipeline_.add(file, {extent.kind == Extent::Kind::kHole ? kHole : kPreallocated, begin, end});
  }
  if (end - begin <= kHealUnaskedBytes) {
    const auto data = read(fd, begin, end);
    if (!data) return damage_.skip({Item::Kind::kData, file->key, {}, begin, end}, data.error());
    return pipeline_.add(file, {kData, begin, end, *data});
  }
  // Let the primary's disk read the range while the target's disk does.
  ::posix_fadvise(fd, static_cast<off_t>(begin), static_cast<off_t>(end - begin), POSIX_FADV_WILLNEED);
  return pipeline_.add(file, {kCompare, begin, end});
}

Result<void> PatchMaker::follow_answers() {
  while (pipeline_.has_answers()) {
    if (const auto counts = resolve_nameless(); !counts) return fail(counts.error());
    if (const auto comparison = pipeline_.take_comparison()) {
      if (auto sent = note_failed_inode(comparison->file->key, send_differences(*comparison)); !sent) return sent;
    }
  }
  return {};
}

Result<void> PatchMaker::send_differences(const PatchPipeline::Comparison& comparison) {
  const InodeKey& key = comparison.file->key;
  const auto file = open_linked(tree_, key);
  if (!file) return handle_open_error(key, file.error());
  for (uint64_t begin = comparison.begin; begin < comparison.end; begin += kHealBlockBytes) {
    const Item range{Item::Kind::kData, key, {}, begin, std::min(comparison.end, begin + kHealBlockBytes)};
    pipeline_.pace();
    const auto block = read(file->fd.get(), begin, range.end);
    const uint64_t theirs = comparison.hashes[(begin - comparison.begin) / kHealBlockBytes];
    if (block && theirs != 0 && theirs == hash_heal_block(*block)) continue;
    if (!block && theirs == 0) damage_.note_changed(Region::of(range));
    auto sent = block ? pipeline_.add(comparison.file, {PatchStep::Kind::kData, begin, range.end, *block})
                      : damage_.skip(range, block.error());
    if (!sent) return sent;
  }
  return {};
}

// The result is valid until the next call. Bytes that a concurrent truncation has removed read as zeros.
Result<std::span<const std::byte>> PatchMaker::read(int fd, uint64_t begin, uint64_t end) {
  const auto bytes = std::span(buffer_).first(end - begin);
  const auto count = pread_fully(fd, bytes, begin);
  if (!count) return fail(count.error());
  std::ranges::fill(bytes.subspan(*count), std::byte{0});
  progress_.bytes_read += *count;
  return bytes;
}

std::string PatchMaker::failed_path() const {
  return failed_.is_none() ? "/.voldfs" : path_below(path_of(tree_, failed_), failed_name_);
}

Result<void> PatchMaker::note_failed_inode(const InodeKey& key, Result<void> result) {
  if (!result && failed_.is_none()) failed_ = key;
  return result;
}

}  // namespace voldfs::replica
