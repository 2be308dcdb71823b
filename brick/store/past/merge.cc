#include "brick/store/past/merge.h"

#include <fcntl.h>

#include <set>

#include "brick/base/check.h"
#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/listing.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/past/records.h"
#include "brick/store/past/trim.h"
#include "brick/wire/steps.h"

namespace voldfs::store::past {
namespace {

constexpr size_t kMergedRecordsMax = 64;  // under one hold of the id's lock

// One step of the merge of one id, under its lock. After each system call, every snapshot reads as before.
class IdMerge {
 public:
  // `into`: null if no snapshot needs anything of the layer.
  IdMerge(Past& past, const RecordKey& key, Layer& from, Layer* into)
      : past_(past),
        from_(from),
        into_(into),
        own_(from.number, key),
        older_(into != nullptr ? into->number : 0, key) {}

  // True: the id has no record left.
  Result<bool> step() {
    auto done = into_ != nullptr ? merge_state() : Result<void>();
    if (done) done = merge_piece(0);
    if (done) done = drain(own_.pieces(), [this](const std::string& folder) { return merge_pieces(folder); });
    if (done) done = drain(own_.names(), [this](const std::string& path) { return merge(path, true); });
    if (done) done = drain(own_.settled(), [this](const std::string& path) { return merge(path, false); });
    if (!done || budget_ == 0) return done.map([] { return false; });
    if (cut_) done = past_.records.replace(older_.cut(), wire::bytes_of(*cut_));
    if (done) done = merge(own_.cut(), false);
    if (done) done = merge(own_.handle(), true);
    if (done) done = merge(own_.state(), false);
    if (done) done = merge_removed_file();
    return done.map([] { return true; });
  }

 private:
  // The state stays in this layer too, so that changes go on writing here.
  Result<void> merge_state() {
    const auto own = read_value(past_.dot, own_.state()), older = read_value(past_.dot, older_.state());
    if (!own || !older) return fail(own ? older.error() : own.error());
    const auto has_ended = *older && (*older)->empty() ? true : exists_at(past_.dot, older_.gone().c_str());
    if (!has_ended) return fail(has_ended.error());
    if (*has_ended) into_ = nullptr;
    if (*has_ended || !*own) return {};
    // An id that is new here and old there has been removed and has come back.
    if ((*own)->empty()) return past_.records.link(own_.state(), *into_, *older ? older_.gone() : older_.state());
    if (!*older) {
      struct stat record {};
      if (::fstatat(past_.dot, own_.state().c_str(), &record, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
      if (auto linked = past_.records.link(own_.state(), *into_, older_.state()); !linked) return linked;
      into_->add(Usage::of(record));
    }
    return find_limits(**own, older->value_or(**own));
  }

  // Where the file has shrunk between the two snapshots, the older one has a piece, or had a hole.
  Result<void> find_limits(const Bytes& own_state, const Bytes& older_state) {
    const auto own = State::decode(own_state), older = State::decode(older_state);
    if (!own || !older) return fail(EBADMSG);
    if (!S_ISREG(own->attr.mode)) return {};
    const auto own_cut = read_cut(past_.dot, own_), older_cut = read_cut(past_.dot, older_);
    if (!own_cut || !older_cut) return fail(own_cut ? older_cut.error() : own_cut.error());
    const uint64_t limit = std::min(older->attr.size, *older_cut), size = own->attr.size;
    needed_below_ = size < limit ? size - size % kPieceBytes : limit;
    if (*own_cut < needed_below_) cut_ = *own_cut;
    return size < limit ? past_.records.replace(older_.cut(), wire::bytes_of(needed_below_)) : Result<void>();
  }

  Result<void> merge_pieces(const std::string& folder) {
    return drain(folder, [this](const std::string& path) {
      const auto number = parse_number(path.substr(path.rfind('/') + 1));
      return number && path == own_.piece(*number) ? merge_piece(*number) : merge(path, false);
    });
  }

  Result<void> merge_piece(uint64_t number) {
    const std::string path = own_.piece(number);
    const unique_fd file(into_ != nullptr ? ::openat(past_.dot, path.c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC) : -1);
    const auto links = [&] {
      struct stat status {};
      return file && ::fstat(file.get(), &status) == 0 ? status.st_nlink : 0;
    };
    const nlink_t before = links();
    return merge(path, number * kPieceBytes < needed_below_).map([&] {
      // If this fails, the room is freed with the file's other pieces.
      if (before > 1 && links() < before)
        std::ignore = disk().fallocate(file.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                       static_cast<off_t>(number % kSpanPieces * kPieceBytes), kPieceBytes);
    });
  }

  // The older snapshot may show less of the file than the deleted one did.
  Result<void> merge_removed_file() {
    const std::string path = own_.gone();
    struct stat before {};
    struct stat after {};
    if (::fstatat(past_.dot, path.c_str(), &before, AT_SYMLINK_NOFOLLOW) != 0) return unless_absent(fail_errno());
    if (into_ != nullptr) trim_removed_file(past_.dot, path, older_);
    if (::fstatat(past_.dot, path.c_str(), &after, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
    from_.add({(after.st_blocks - before.st_blocks) * S_BLKSIZE, 0});
    return merge(path, true);
  }

  // Moves the record, if it exists, to the older layer. Removes it instead if that does not need it, or has its own.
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

  // Has `take` remove entries of the folder while the budget lasts, and removes the folder if that was all.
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
  uint64_t needed_below_ = 0;    // of the file's bytes
  std::optional<uint64_t> cut_;  // the older layer's, once the pieces behind it have moved
  size_t budget_ = kMergedRecordsMax;
};

// True: the id has no record left in the layer.
Result<bool> merge_some(Past& past, Layer& layer, const RecordKey& key) {
  const IdLocks::Guard guard(past.ids, {key.id});
  const auto set = past.layers.now();
  const LayerSpan older = set->open(layer.number);
  const auto is_done = IdMerge(past, key, layer, older.empty() ? nullptr : older.back().get()).step();
  past.records.note_record();
  if (is_done || older.empty() || is_done.error().code != EBADMSG) return is_done;
  return past.layers.mark_broken(layer.number, is_done.error()).map([] { return false; });
}

Result<void> merge_bucket(Past& past, Layer& layer, uint8_t bucket, const RunStep& run, const std::stop_token& stop) {
  const std::string path = bucket_path(layer.number, bucket);
  if (auto vouched = disk().vouch(past.dot, path.c_str(), nullptr); !vouched) return vouched;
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
  CHECK(past.layers.now()->list.is_deleted(layer.number));
  past.keepers.drain(stop);
  Result<void> merged = disk().vouch(past.dot, layer_path(layer.number).c_str(), nullptr);
  if (!merged) return merged;
  for (unsigned bucket = 0; bucket <= UINT8_MAX; ++bucket) {
    if (stop.stop_requested()) return fail(ECANCELED);
    if (auto done = merge_bucket(past, layer, static_cast<uint8_t>(bucket), run, stop); !done) merged = done;
  }
  return merged.and_then([&] { return past.layers.remove(layer.number); });
}

}  // namespace voldfs::store::past
