#include "brick/store/past/merge.h"

#include <fcntl.h>

#include <set>

#include "brick/base/check.h"
#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/listing.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/past/inode_trim.h"
#include "brick/store/past/records.h"
#include "brick/wire/steps.h"

namespace voldfs::store::past {
namespace {

constexpr size_t kMergedRecordsMax = 64;  // A step merges at most this many records while it holds the id's lock.

// Performs one step of the merge of one inode's records, while the caller holds the lock of its id. After each system
// call, every snapshot reads the same as before.
class IdMerge {
 public:
  // `into` is null if no snapshot needs anything from the layer `from`.
  IdMerge(Past& past, const RecordKey& key, Layer& from, Layer* into)
      : past_(past),
        from_(from),
        into_(into),
        own_(from.number, key),
        older_(into != nullptr ? into->number : 0, key) {}

  // Returns true if the inode has no record left in the layer.
  Result<bool> step() {
    auto done = into_ != nullptr ? merge_state() : Result<void>();
    if (done) done = merge_chunk(0);
    if (done) done = drain(own_.chunks(), [this](const std::string& folder) { return merge_chunks(folder); });
    if (done) done = drain(own_.names(), [this](const std::string& path) { return merge(path, true); });
    if (done) done = drain(own_.pending_renames(), [this](const std::string& path) { return merge(path, false); });
    if (!done || budget_ == 0) return done.map([] { return false; });
    if (truncation_offset_) done = past_.records.replace(older_.truncation(), wire::bytes_of(*truncation_offset_));
    if (done) done = merge(own_.truncation(), false);
    if (done) done = merge(own_.handle(), true);
    if (done) done = merge(own_.state(), false);
    if (done) done = merge_retained_inode();
    return done.map([] { return true; });
  }

 private:
  // The state record is linked and not moved, so that changes keep writing to this layer until its merge is complete.
  Result<void> merge_state() {
    const auto own = read_value(past_.dot, own_.state()), older = read_value(past_.dot, older_.state());
    if (!own || !older) return fail(own ? older.error() : own.error());
    const auto has_ended = *older && (*older)->empty() ? true : exists_at(past_.dot, older_.retained_inode().c_str());
    if (!has_ended) return fail(has_ended.error());
    if (*has_ended) into_ = nullptr;
    if (*has_ended || !*own) return {};
    // If the id is new in this layer but has a state in the older one, its inode was removed and the id has come back.
    if ((*own)->empty())
      return past_.records.link(own_.state(), *into_, *older ? older_.retained_inode() : older_.state());
    if (!*older) {
      struct stat record {};
      if (::fstatat(past_.dot, own_.state().c_str(), &record, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
      if (auto linked = past_.records.link(own_.state(), *into_, older_.state()); !linked) return linked;
      into_->add(Usage::of(record));
    }
    return find_limits(**own, older->value_or(**own));
  }

  // Determines which chunks the older layer needs. If the file shrank between the two snapshots, then in the part that
  // was cut off the older layer either has its own chunk, or the file had a hole.
  Result<void> find_limits(const Bytes& own_state, const Bytes& older_state) {
    const auto own = InodeState::decode(own_state), older = InodeState::decode(older_state);
    if (!own || !older) return fail(EBADMSG);
    if (!S_ISREG(own->attr.mode)) return {};
    const auto own_offset = read_truncation_offset(past_.dot, own_),
               older_offset = read_truncation_offset(past_.dot, older_);
    if (!own_offset || !older_offset) return fail(own_offset ? older_offset.error() : own_offset.error());
    const uint64_t limit = std::min(older->attr.size, *older_offset), size = own->attr.size;
    needed_below_ = size < limit ? size - size % kChunkBytes : limit;
    if (*own_offset < needed_below_) truncation_offset_ = *own_offset;
    return size < limit ? past_.records.replace(older_.truncation(), wire::bytes_of(needed_below_)) : Result<void>();
  }

  Result<void> merge_chunks(const std::string& folder) {
    return drain(folder, [this](const std::string& path) {
      const auto number = parse_number(path.substr(path.rfind('/') + 1));
      return number && path == own_.chunk(*number) ? merge_chunk(*number) : merge(path, false);
    });
  }

  Result<void> merge_chunk(uint64_t number) {
    const std::string path = own_.chunk(number);
    const unique_fd file(into_ != nullptr ? ::openat(past_.dot, path.c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC) : -1);
    const auto links = [&] {
      struct stat status {};
      return file && ::fstat(file.get(), &status) == 0 ? status.st_nlink : 0;
    };
    const nlink_t before = links();
    return merge(path, number * kChunkBytes < needed_below_).map([&] {
      // Frees the dropped chunk's part of a shared file. If that fails, the space is freed with the file's other
      // chunks.
      if (before > 1 && links() < before)
        std::ignore = disk().fallocate(file.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                       static_cast<off_t>(number % kSpanChunks * kChunkBytes), kChunkBytes);
    });
  }

  // The older snapshot may show less of the file than the deleted one did.
  Result<void> merge_retained_inode() {
    const std::string path = own_.retained_inode();
    struct stat before {};
    struct stat after {};
    if (::fstatat(past_.dot, path.c_str(), &before, AT_SYMLINK_NOFOLLOW) != 0) return unless_absent(fail_errno());
    if (into_ != nullptr) trim_retained_inode(past_.dot, path, older_);
    if (::fstatat(past_.dot, path.c_str(), &after, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
    from_.add({(after.st_blocks - before.st_blocks) * S_BLKSIZE, 0});
    return merge(path, true);
  }

  // Moves the record, if it exists, to the older layer. Removes it instead if the older layer does not need it, or has
  // its own record of the same item.
  Result<void> merge(const std::string& path, bool is_needed) {
    struct stat record {};
    if (::fstatat(past_.dot, path.c_str(), &record, AT_SYMLINK_NOFOLLOW) != 0) return unless_absent(fail_errno());
    const std::string target = older_.state() + path.substr(own_.state().size());
    const auto is_dropped = is_needed && into_ != nullptr ? exists_at(past_.dot, target.c_str()) : true;
    if (!is_dropped) return fail(is_dropped.error());
    const int flags = S_ISDIR(record.st_mode) ? AT_REMOVEDIR : 0;
    const auto done = *is_dropped ? result_of(disk().unlinkat(past_.dot, path.c_str(), flags))
                                  : past_.records.rename(path, *into_, target);
    if (!done) return done;
    from_.add(-Usage::of(record));
    if (!*is_dropped) into_->add(Usage::of(record));
    return {};
  }

  // Calls `take` to remove entries of the folder while the budget lasts, and removes the folder once it is empty.
  Result<void> drain(const std::string& folder, const std::function<Result<void>(const std::string& path)>& take) {
    std::vector<std::string> paths;
    const auto listed = each_entry(past_.dot, folder.c_str(), [&](const dirent& entry) {
      paths.push_back(folder + '/' + entry.d_name);
      return paths.size() < budget_;
    });
    if (!listed) return unless_absent(listed);
    for (auto path = paths.begin(); path != paths.end() && budget_ != 0; ++path) {
      if (auto taken = take(*path); !taken) return taken;
      budget_ -= std::min<size_t>(budget_, 1);
    }
    return budget_ != 0 ? merge(folder, false) : Result<void>();
  }

  Past& past_;
  Layer& from_;
  Layer* into_;
  const RecordPaths own_, older_;
  uint64_t needed_below_ = 0;                  // The older layer needs only the chunks below this offset.
  std::optional<uint64_t> truncation_offset_;  // The offset to record in the older layer once the chunks have moved.
  size_t budget_ = kMergedRecordsMax;
};

// Runs one step for one inode. Returns true if the inode has no record left in the layer.
Result<bool> merge_some(Past& past, Layer& layer, const RecordKey& key) {
  const IdLocks::Guard guard(past.ids, {key.id});
  const auto set = past.layers.current();
  const LayerSpan older = set->active(layer.number);
  const auto is_done = IdMerge(past, key, layer, older.empty() ? nullptr : older.back().get()).step();
  past.records.note_record();
  if (is_done || older.empty() || is_done.error().code != EBADMSG) return is_done;
  return past.layers.mark_broken(layer.number, is_done.error()).map([] { return false; });
}

Result<void> merge_bucket(Past& past, Layer& layer, uint8_t bucket, const RunStep& run, const std::stop_token& stop) {
  const std::string path = bucket_path(layer.number, bucket);
  if (auto verified = disk().vouch(past.dot, path.c_str(), nullptr); !verified) return verified;
  std::set<RecordKey> keys;
  Result<void> merged = each_entry(past.dot, path.c_str(), [&](const dirent& entry) {
    if (const auto key = RecordKey::of_record(entry.d_name)) keys.insert(*key);
    return true;
  });
  if (!merged) return unless_absent(merged);
  for (const RecordKey& key : keys) {
    for (bool is_done = false; !is_done;) {
      if (stop.stop_requested()) return fail(ECANCELED);
      const auto step = [&] { return merge_some(past, layer, key).map([&](bool is_all) { is_done = is_all; }); };
      if (auto stepped = run(bucket / 256.0, step); !stepped) merged = stepped, is_done = true;
    }
  }
  return merged.and_then([&] { return result_of(disk().unlinkat(past.dot, path.c_str(), AT_REMOVEDIR)); });
}

}  // namespace

Result<void> merge_records(Past& past, const RecordKey& key, Layer& from, Layer* into) {
  const RootScope root;
  Result<bool> is_done = false;
  while (is_done == false) is_done = IdMerge(past, key, from, into).step();
  past.records.note_record();
  return is_done.map([](bool) {});
}

Result<void> merge_layer(Past& past, Layer& layer, const RunStep& run, const std::stop_token& stop) {
  const DiskScope below(&past.disk);
  const RootScope root;
  CHECK(past.layers.current()->list.is_deleted(layer.number));
  past.writers.drain(stop);
  Result<void> merged = disk().vouch(past.dot, layer_path(layer.number).c_str(), nullptr);
  if (!merged) return merged;
  for (unsigned bucket = 0; bucket <= UINT8_MAX; ++bucket) {
    if (stop.stop_requested()) return fail(ECANCELED);
    if (auto done = merge_bucket(past, layer, static_cast<uint8_t>(bucket), run, stop); !done) merged = done;
  }
  return merged.and_then([&] { return past.layers.remove(layer.number); });
}

}  // namespace voldfs::store::past
