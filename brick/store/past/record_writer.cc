#include "brick/store/past/record_writer.h"

#include <fcntl.h>

#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/state/boot.h"
#include "brick/store/past/records.h"

namespace voldfs::store::past {
namespace {

// The usage estimates assume ext4, with its block size and the longest value that it stores inside a link's inode.
constexpr int64_t kUsualBlockBytes = 4096;
constexpr size_t kInlineValueMax = 42;

}  // namespace

RecordWriter::RecordWriter(int dot, Layers& layers)
    : dot_(dot), layers_(layers), is_ordered_(has_ordered_journal(dot)) {}

Result<void> RecordWriter::with_folders(Layer& layer, const std::string& path, const std::function<int()>& call) {
  const RootScope root;
  const auto make = [&] { return result_of(call()).map([&] { layers_.add_to_index(path); }); };
  if (auto made = make(); made != fail(ENOENT)) return made;
  for (size_t end = layer_path(layer.number).size(); (end = path.find('/', end + 1)) != std::string::npos;) {
    if (disk().mkdirat(dot_, path.substr(0, end).c_str(), S_IRWXU) == 0) layer.add({kUsualBlockBytes, 1});
    else if (errno != EEXIST) return fail_errno();
  }
  return make();
}

int RecordWriter::make_marker(const std::string& path) {
  MutexLock lock(mutex_);
  const auto shared = ++marker_links_ < kMarkerLinksMax ? marker_ : nullptr;
  lock.unlock();
  // The shared file may have lost its last link. After any other error, the openat() below fails in the same way.
  struct stat status {};
  if (shared && ::fstat(shared->get(), &status) == 0 && status.st_nlink != 0 &&
      disk().linkat(shared->get(), "", dot_, path.c_str(), AT_EMPTY_PATH) == 0)
    return 0;
  unique_fd made(disk().openat(dot_, path.c_str(), O_RDONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR));
  if (!made) return -1;
  lock.lock();
  marker_ = std::make_shared<const unique_fd>(std::move(made));
  marker_links_ = 0;
  return 0;
}

// Creates a record with this value in `tmp`, and returns its path. The next start removes what a failure leaves there.
Result<std::string> RecordWriter::build(std::span<const std::byte> value) const {
  const RootScope root;
  std::string path = tmp_path(Id::random().hex());
  const std::string text = encode_value(value);
  if (value.size() <= kLinkedValueMax)
    return result_of(disk().symlinkat(text.c_str(), dot_, path.c_str())).map([&] { return path; });
  const unique_fd fd(disk().openat(dot_, path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR));
  if (!fd) return fail_errno();
  if (auto written = disk().write_all(fd.get(), std::as_bytes(std::span(text)), 0); !written)
    return fail(written.error());
  return result_of(disk().fsync(fd.get())).map([&] { return path; });
}

Result<void> RecordWriter::put(Layer& layer, const std::string& path, std::span<const std::byte> value) {
  const auto make = [&] {
    return value.empty() ? make_marker(path) : disk().symlinkat(encode_value(value).c_str(), dot_, path.c_str());
  };
  const auto move_in = [&](const std::string& built) { return rename(built, layer, path); };
  const auto made = value.size() <= kLinkedValueMax ? with_folders(layer, path, make) : build(value).and_then(move_in);
  if (!made) return made;
  note_record();
  if (!value.empty()) layer.add({value.size() <= kInlineValueMax ? 0 : kUsualBlockBytes, 1});
  return {};
}

Result<void> RecordWriter::replace(const std::string& path, std::span<const std::byte> value) {
  const RootScope root;
  return build(value)
      .and_then([&](const auto& built) { return result_of(disk().renameat(dot_, built.c_str(), dot_, path.c_str())); })
      .map([&] {
        note_record();
        layers_.add_to_index(path);
      });
}

Result<void> RecordWriter::link(const std::string& from, Layer& layer, const std::string& path) {
  return with_folders(layer, path, [&] { return disk().linkat(dot_, from.c_str(), dot_, path.c_str(), 0); });
}

Result<void> RecordWriter::rename(const std::string& from, Layer& layer, const std::string& path) {
  return with_folders(layer, path,
                      [&] { return disk().renameat2(dot_, from.c_str(), dot_, path.c_str(), RENAME_NOREPLACE); });
}

// Two threads may race and decrease synced_, which only costs an additional sync.
Result<void> RecordWriter::sync_records() {
  const uint64_t made = made_;
  if (is_ordered_ || made == synced_) return {};
  has_fsynced_ = false;
  return result_of(disk().syncfs(dot_)).map([&] { synced_ = made; });
}

Result<void> RecordWriter::before_fsync() {
  return sync_records().map([this] { has_fsynced_ = true; });
}

Result<void> RecordWriter::before_name_change() { return has_fsynced_ ? sync_records() : Result<void>(); }

// While users sync often, an fsync of each chunk costs much less than a sync of the file system before each of theirs.
Result<void> RecordWriter::after_unsynced_chunk(int chunk) {
  constexpr int64_t kRecentSyncMs = 100;
  if (is_ordered_) return {};
  if (running_syncs_ != 0 || boottime_ms() - last_sync_ms_ < kRecentSyncMs)
    return before_fsync().and_then([&] { return result_of(disk().fsync(chunk)); });
  note_record();
  // A sync that starts after this check sees the new record in before_fsync().
  return running_syncs_ != 0 ? sync_records() : Result<void>();
}

}  // namespace voldfs::store::past
