#include "brick/store/past/list_file.h"

#include <fcntl.h>
#include <xxhash.h>

#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/space/write_room.h"
#include "brick/store/past/records.h"

namespace voldfs::store::past {
namespace {

constexpr char kListPath[] = "past/list";
constexpr size_t kListCopyBytes = size_t{128} << 10;

struct ListHeader {
  uint64_t checksum = 0, size = 0;  // Both fields describe the text that follows the header.
};

Result<SnapshotList> read_list_copy(int fd, uint64_t offset) {
  std::string copy(kListCopyBytes, '\0');
  if (auto read = read_padded(fd, std::as_writable_bytes(std::span(copy)), offset); !read) return fail(read.error());
  ListHeader header;
  std::memcpy(static_cast<void*>(&header), copy.data(), sizeof header);
  const std::string_view text = std::string_view(copy).substr(sizeof header, header.size);
  return XXH3_64bits(text.data(), text.size()) == header.checksum ? SnapshotList::parse(text) : fail(EBADMSG);
}

}  // namespace

Result<SnapshotList> read_list(int dot) {
  const unique_fd fd(::openat(dot, kListPath, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!fd) return fail_errno();
  auto list = read_list_copy(fd.get(), 0);
  return list ? list : read_list_copy(fd.get(), kListCopyBytes);
}

Result<void> write_list(int dot, const SnapshotList& list) {
  const std::string text = list.to_json();
  const ListHeader header{XXH3_64bits(text.data(), text.size()), text.size()};
  std::string copy = std::string(reinterpret_cast<const char*>(&header), sizeof header) + text;
  if (copy.size() > kListCopyBytes) return fail(EFBIG);
  const unique_fd fd(disk().openat(dot, kListPath, O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  const off_t size = fd ? ::lseek(fd.get(), 0, SEEK_END) : -1;
  if (size < 0) return fail_errno();
  if (size == 0) disable_copy_on_write(fd.get(), disk());
  // The padding is not zeros, because a heal might turn zeros into holes, and overwriting a hole needs free space.
  if (static_cast<size_t>(size) < 2 * kListCopyBytes) copy.resize(kListCopyBytes, ' ');
  // The copy that read_list() would use is overwritten last.
  const size_t first = read_list_copy(fd.get(), 0) ? kListCopyBytes : 0;
  for (const uint64_t offset : {first, kListCopyBytes - first}) {
    if (auto written = disk().write_all(fd.get(), std::as_bytes(std::span(copy)), offset); !written) return written;
    if (disk().fdatasync(fd.get()) != 0) return fail_errno();
  }
  return {};
}

}  // namespace voldfs::store::past
