#include "brick/base/disk/extent_map.h"

#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <span>

namespace voldfs {

Result<void> walk_extent_map(int fd, uint64_t begin, uint64_t end,
                             const std::function<bool(const MappedExtent&)>& visit) {
  constexpr uint32_t kExtentsAskedMax = 32;
  while (begin < end) {
    alignas(fiemap) std::array<std::byte, sizeof(fiemap) + kExtentsAskedMax * sizeof(fiemap_extent)> buffer{};
    auto* const map = reinterpret_cast<fiemap*>(buffer.data());
    map->fm_start = begin;
    map->fm_length = end - begin;
    map->fm_extent_count = kExtentsAskedMax;
    if (::ioctl(fd, FS_IOC_FIEMAP, map) != 0) return fail_errno();
    const uint64_t asked = begin;
    for (const fiemap_extent& each : std::span(static_cast<fiemap_extent*>(map->fm_extents), map->fm_mapped_extents)) {
      const MappedExtent extent{.begin = std::clamp<uint64_t>(each.fe_logical, begin, end),
                                .end = std::clamp<uint64_t>(each.fe_logical + each.fe_length, begin, end),
                                .shift = each.fe_physical - each.fe_logical,
                                .is_shared = (each.fe_flags & FIEMAP_EXTENT_SHARED) != 0};
      if (extent.begin < extent.end && !visit(extent)) return {};
      begin = extent.end;
    }
    if (map->fm_mapped_extents < kExtentsAskedMax || begin == asked) break;
  }
  return {};
}

}  // namespace voldfs
