#include "brick/base/disk/extents.h"

#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "brick/base/disk/sparse_file.h"

namespace voldfs {

Result<Extent> ExtentReader::at(uint64_t begin, uint64_t end) {
  if (begin < data_.begin || begin >= data_.end) {
    const auto data = next_data(fd_, begin);
    if (!data) return fail(data.error());
    if (*data > begin) return within_gap(begin, std::min(end, *data));
    const off_t hole = ::lseek(fd_, static_cast<off_t>(begin), SEEK_HOLE);
    if (hole < 0 && errno != ENXIO) return fail_errno();
    data_ = {Extent::Kind::kData, begin, std::max(begin + 1, hole < 0 ? 0 : static_cast<uint64_t>(hole))};
  }
  return Extent{Extent::Kind::kData, begin, std::min(end, data_.end)};
}

// lseek(2) counts a preallocated range as a hole.
Result<Extent> ExtentReader::within_gap(uint64_t begin, uint64_t end) const {
  alignas(fiemap) std::array<std::byte, sizeof(fiemap) + sizeof(fiemap_extent)> buffer{};
  fiemap request{};
  request.fm_start = begin;
  request.fm_length = end - begin;
  request.fm_extent_count = 1;
  std::memcpy(buffer.data(), &request, sizeof request);
  if (::ioctl(fd_, FS_IOC_FIEMAP, buffer.data()) != 0 && errno != EOPNOTSUPP && errno != ENOTTY) return fail_errno();
  fiemap_extent first{};
  std::memcpy(&first, buffer.data() + sizeof request, sizeof first);
  const uint64_t first_end = first.fe_logical + first.fe_length;
  if (first_end <= begin) return Extent{Extent::Kind::kHole, begin, end};
  if (first.fe_logical > begin) return Extent{Extent::Kind::kHole, begin, std::min<uint64_t>(end, first.fe_logical)};
  const bool is_unwritten = (first.fe_flags & FIEMAP_EXTENT_UNWRITTEN) != 0;
  return Extent{is_unwritten ? Extent::Kind::kPreallocated : Extent::Kind::kHole, begin, std::min(end, first_end)};
}

}  // namespace voldfs
