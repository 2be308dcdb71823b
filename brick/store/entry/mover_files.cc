#include "brick/store/entry/mover_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <charconv>
#include <spdlog/spdlog.h>

#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/attr.h"

#include "brick/store/disk/attributes/entry_marks.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/state/boot.h"
#include "brick/wire/message.h"

namespace voldfs::store {
namespace {

constexpr char kMoverFolder[] = "mover", kJournalFile[] = "journal", kReportFile[] = "report.json";
constexpr std::string_view kHoldsPrefix = "holds.";
constexpr size_t kLeftoversMax = 100;

std::string holds_name(uint16_t coordinator) { return std::string(kHoldsPrefix) + std::to_string(coordinator); }

Result<unique_fd> open_subfolder(int above, const char* name) {
  unique_fd fd(::openat(above, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return fail_errno();
  return fd;
}

Result<unique_fd> open_or_make_subfolder(int above, const char* name) {
  if (auto fd = open_subfolder(above, name); fd || fd.error().code != ENOENT) return fd;
  const RootScope scope;
  if ((disk().mkdirat(above, name, S_IRWXU) != 0 && errno != EEXIST) || disk().fsync(above) != 0) return fail_errno();
  return open_subfolder(above, name);
}

// Writes without a temporary file, for one sync instead of two. A checksum shows a write that was cut.
Result<unique_fd> write_in_place(const Store& store, const char* name, std::span<const std::byte> bytes,
                                 uint64_t offset) {
  const auto folder = open_or_make_subfolder(store.dot(), kMoverFolder);
  if (!folder) return fail(folder.error());
  const RootScope scope;
  const int flags = O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC | (offset == 0 ? O_TRUNC : 0);
  unique_fd fd(disk().openat(folder->get(), name, flags, S_IRUSR | S_IWUSR));
  if (!fd) return fail_errno();
  if (const auto written = disk().write_all(fd.get(), bytes, offset); !written) return fail(written.error());
  return fd;
}

Result<void> sync_newest(const Store& store, int fd) {
  return (has_ordered_journal(fd) ? disk().fsync(fd) : disk().syncfs(store.dot())) == 0 ? Result<void>() : fail_errno();
}

Result<HoldRecord> decode_holds(std::span<const std::byte> bytes) {
  const auto checksum = wire::take_value<uint64_t>(bytes);
  if (!checksum || *checksum != XXH3_64bits(bytes.data(), bytes.size())) return fail(EBADMSG);
  const auto attempt = wire::take_value<Id>(bytes);
  auto keys = wire::parse_array<wire::HoldKey>(bytes);
  if (!attempt || !keys) return fail(EBADMSG);
  return HoldRecord{0, *attempt, std::move(*keys)};
}

Result<void> remove_staged(int folder, uint16_t coordinator) {
  const auto staging = open_subfolder(folder, std::to_string(coordinator).c_str());
  if (!staging) return staging.error().code == ENOENT ? Result<void>() : fail(staging.error());
  const auto names = names_in(staging->get());
  if (!names) return fail(names.error());
  for (const std::string& name : *names)
    if (disk().unlinkat(staging->get(), name.c_str(), 0) != 0 && errno != ENOENT) return fail_errno();
  return {};
}

}  // namespace

Result<void> write_holds(const Store& store, const HoldRecord& record) {
  std::vector<std::byte> bytes(sizeof(uint64_t));
  wire::append_bytes(bytes, wire::bytes_of(record.attempt));
  wire::append_bytes(bytes, std::as_bytes(std::span(record.keys)));
  const uint64_t checksum = XXH3_64bits(bytes.data() + sizeof checksum, bytes.size() - sizeof checksum);
  std::memcpy(bytes.data(), &checksum, sizeof checksum);
  const auto fd = write_in_place(store, holds_name(record.coordinator).c_str(), bytes, 0);
  return fd ? sync_newest(store, fd->get()) : fail(fd.error());
}

Result<std::vector<HoldRecord>> read_holds(const Store& store) { return read_holds(store.dot()); }

Result<std::vector<HoldRecord>> read_holds(int dot) {
  std::vector<HoldRecord> records;
  const auto folder = open_subfolder(dot, kMoverFolder);
  if (!folder) return folder.error().code == ENOENT ? Result<std::vector<HoldRecord>>(records) : fail(folder.error());
  const auto names = names_in(folder->get());
  if (!names) return fail(names.error());
  for (const std::string& name : *names) {
    if (!name.starts_with(kHoldsPrefix)) continue;
    const auto text = read_small_file(folder->get(), name.c_str());
    if (!text) return fail(text.error());
    auto record = decode_holds(std::as_bytes(std::span(*text)));
    if (!record) {
      spdlog::warn("holds_incomplete file={}", name);
      continue;
    }
    const auto number =
        std::from_chars(name.data() + kHoldsPrefix.size(), name.data() + name.size(), record->coordinator);
    if (number.ec == std::errc()) records.push_back(std::move(*record));
  }
  return records;
}

Result<void> sync_under_holds(const Store& store, uint16_t coordinator) {
  const std::string path = std::string(kMoverFolder) + '/' + holds_name(coordinator);
  const RootScope scope;
  const unique_fd fd(::openat(store.dot(), path.c_str(), O_WRONLY | O_NOFOLLOW | O_CLOEXEC));
  if (!fd || disk().futimens(fd.get(), nullptr) != 0) return fail_errno();
  return sync_newest(store, fd.get());
}

Result<void> remove_holds(const Store& store, uint16_t coordinator) {
  const std::string path = std::string(kMoverFolder) + '/' + holds_name(coordinator);
  const RootScope scope;
  return disk().unlinkat(store.dot(), path.c_str(), 0) == 0 || errno == ENOENT ? Result<void>() : fail_errno();
}

Result<void> clean_up_attempt(const Store& store, uint16_t coordinator) {
  const auto folder = open_subfolder(store.dot(), kMoverFolder);
  if (!folder) return folder.error().code == ENOENT ? Result<void>() : fail(folder.error());
  const RootScope scope;
  if (auto removed = remove_staged(folder->get(), coordinator); !removed) return removed;
  return disk().fsync(folder->get()) == 0 ? Result<void>() : fail_errno();
}

Result<unique_fd> open_staging(const Store& store, uint16_t coordinator) {
  const auto folder = open_or_make_subfolder(store.dot(), kMoverFolder);
  return folder ? open_or_make_subfolder(folder->get(), std::to_string(coordinator).c_str()) : fail(folder.error());
}

std::string staged_name(const Id& file, uint32_t link) { return file.hex() + '.' + std::to_string(link); }

Result<void> write_journal(const Store& store, const wire::Range& whole, std::span<const std::byte> piece) {
  if (whole.offset > whole.size || piece.size() > whole.size - whole.offset) return fail(EINVAL);
  const auto fd = write_in_place(store, kJournalFile, piece, whole.offset);
  if (!fd) return fail(fd.error());
  const bool is_last = !piece.empty() && whole.offset + piece.size() == whole.size;
  return !is_last || disk().fsync(fd->get()) == 0 ? Result<void>() : fail_errno();
}

Result<std::vector<std::byte>> read_journal(const Store& store, const wire::Range& range) {
  const std::string path = std::string(kMoverFolder) + '/' + kJournalFile;
  const unique_fd fd(::openat(store.dot(), path.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  if (!fd && errno == ENOENT) return std::vector<std::byte>();
  if (!fd || (range.offset == 0 && disk().fsync(fd.get()) != 0)) return fail_errno();
  std::vector<std::byte> piece(std::min<uint64_t>(range.size, wire::kCopyChunk));
  const ssize_t size = ::pread(fd.get(), piece.data(), piece.size(), static_cast<off_t>(range.offset));
  if (size < 0) return fail_errno();
  piece.resize(static_cast<size_t>(size));
  return piece;
}

Result<bool> has_journal(const Store& store) {
  const std::string path = std::string(kMoverFolder) + '/' + kJournalFile;
  struct stat journal {};
  if (::fstatat(store.dot(), path.c_str(), &journal, AT_SYMLINK_NOFOLLOW) != 0 && errno != ENOENT) return fail_errno();
  return journal.st_size != 0;
}

Result<void> write_report(const Store& store, std::string_view report) {
  const auto folder = open_or_make_subfolder(store.dot(), kMoverFolder);
  if (!folder) return fail(folder.error());
  const RootScope scope;
  return write_small_file(disk(), folder->get(), kReportFile, report, S_IRUSR | S_IWUSR);
}

Result<std::string> read_report(const Store& store) {
  const auto folder = open_subfolder(store.dot(), kMoverFolder);
  auto report = folder ? read_small_file(folder->get(), kReportFile) : fail(folder.error());
  return report || report.error().code != ENOENT ? report : std::string();
}

Result<std::vector<std::string>> list_leftovers(const Store& store) {
  struct Folder {
    int fd;
    const char* before;
    const char* after;
    bool counts_stubs;
  };
  const Folder folders[] = {
      {store.txn(), "The transaction .voldfs/txn/", " has not finished.", true},
      {store.open_dir(), "The removed file .voldfs/open/", " is still open.", false},
      {store.parked(), "The orphan .voldfs/parked/",
       " has no name in the volume. Copy it elsewhere if you need it, and then remove it.", false}};
  std::vector<std::string> sentences;
  for (const Folder& folder : folders) {
    const auto read = each_entry(folder.fd, ".", [&](const dirent& entry) {
      const auto attr = get_attr_at(folder.fd, entry.d_name);
      if (!attr && attr.error().code == ENOENT) return true;
      // A parked directory is in the index, by which the mover finds what is in it.
      const bool is_stub = attr && looks_like_stub(*attr) && !get_id_at(folder.fd, entry.d_name);
      const bool is_harmless = attr && (S_ISDIR(attr->mode) || (!folder.counts_stubs && is_stub));
      if (!is_harmless) sentences.push_back(folder.before + std::string(entry.d_name) + folder.after);
      return sentences.size() < kLeftoversMax;
    });
    if (!read) return fail(read.error());
  }
  return sentences;
}

}  // namespace voldfs::store
