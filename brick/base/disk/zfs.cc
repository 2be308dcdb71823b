#include "brick/base/disk/zfs.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/statfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <fstream>
#include <optional>
#include <sstream>
#include <vector>

#include "brick/base/disk/listing.h"
#include "brick/base/disk/mount_entry.h"
#include "brick/base/disk/xattr_names.h"

namespace voldfs {
namespace {

constexpr uint32_t kZfsMagic = 0x2fc12fc1;
constexpr size_t kZfsProbeBytes = 1024;  // getrusage(2) counts blocks of 512
constexpr int kZfsLogTries = 4;

// The statistics that ZFS makes for a dataset when it mounts it (kstat).
struct DatasetStatistics {
  std::string name;
  std::string created_ns;
  std::optional<uint64_t> log_records;  // since OpenZFS 2.2
};

// The first line has six numbers, of which the last says when the file was made. The others are "NAME TYPE VALUE".
DatasetStatistics read_dataset_statistics(const std::string& path) {
  DatasetStatistics statistics;
  std::ifstream file(path);
  for (int field = 0; field < 6; ++field) file >> statistics.created_ns;
  for (std::string line; std::getline(file, line);) {
    std::istringstream fields(line);
    std::string name;
    int type = 0;
    fields >> name >> type >> std::ws;
    if (name == "dataset_name") std::getline(fields, statistics.name);
    if (uint64_t count = 0; name == "zil_itx_count" && fields >> count) statistics.log_records = count;
  }
  return statistics;
}

// A space is the only character of such a name that the table of mounts escapes.
std::string dataset_of(int fd) {
  const auto mount = is_on_zfs(fd) ? mount_entry_of(fd) : std::nullopt;
  std::string name = mount ? mount->device : "";
  constexpr std::string_view kSpace = "\\040";
  for (size_t at = 0; (at = name.find(kSpace, at)) != std::string::npos;) name.replace(at, kSpace.size(), " ");
  return name;
}

std::string pool_in(const std::string& dataset) { return dataset.substr(0, dataset.find_first_of("/@")); }

// Empty: there is none.
std::string dataset_statistics_file(int fd) {
  const std::string dataset = dataset_of(fd);
  if (dataset.empty()) return "";
  const std::string folder = "/proc/spl/kstat/zfs/" + pool_in(dataset) + '/';
  for (const std::string& name : names_in(AT_FDCWD, folder.c_str()).value_or(std::vector<std::string>())) {
    if (name.starts_with("objset-") && read_dataset_statistics(folder + name).name == dataset) return folder + name;
  }
  return "";
}

Result<void> set_and_remove_probe(int file) {
  const std::array<char, kZfsProbeBytes> value{};
  if (::fsetxattr(file, store::kXattrProbe, value.data(), value.size(), 0) != 0) return fail_errno();
  // ENODATA: somebody else tries the same file.
  return ::fremovexattr(file, store::kXattrProbe) == 0 || errno == ENODATA ? Result<void>() : fail_errno();
}

long blocks_written_by_thread() {
  rusage usage{};
  ::getrusage(RUSAGE_THREAD, &usage);
  return usage.ru_oublock;
}

}  // namespace

bool is_on_zfs(int fd) {
  struct statfs disk {};
  return ::fstatfs(fd, &disk) == 0 && disk.f_type == kZfsMagic;
}

std::string zfs_pool_of(int fd) { return pool_in(dataset_of(fd)); }

std::string zfs_mount_stamp(int fd) { return read_dataset_statistics(dataset_statistics_file(fd)).created_ns; }

// ZFS charges a thread for the data that it writes to a file, also to a hidden one, and not for an inode.
Result<void> try_zfs_attributes_in_inode(int /*dir*/, int file) {
  if (!is_on_zfs(file)) return {};
  const long before = blocks_written_by_thread();
  if (const auto changed = set_and_remove_probe(file); !changed) return changed;
  return blocks_written_by_thread() == before ? Result<void>() : fail(EOPNOTSUPP);
}

// A change needs no record if the whole pool commits just then, so one try is not enough. The records of other
// programs can hide the lack.
Result<void> try_zfs_attributes_in_log(int /*dir*/, int file) {
  const std::string statistics = dataset_statistics_file(file);
  if (statistics.empty()) return {};
  if (::fsync(file) != 0) return fail_errno();
  const auto before = read_dataset_statistics(statistics).log_records;
  if (!before) return {};
  for (int tries = 0; tries < kZfsLogTries; ++tries) {
    if (const auto changed = set_and_remove_probe(file); !changed) return changed;
    if (::fsync(file) != 0) return fail_errno();
    if (read_dataset_statistics(statistics).log_records != before) return {};
  }
  return fail(EOPNOTSUPP);
}

}  // namespace voldfs
