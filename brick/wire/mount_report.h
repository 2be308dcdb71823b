#pragma once

#include <cstddef>
#include <cstdint>

// Op::kMountReport carries a status::MountReport as JSON. A brick knows it if it has kFeatureEcho.
namespace voldfs::wire {

inline constexpr size_t kMountReportBytesMax = 2048;
// A brick shows a report for this long. That is time enough for the mount to repeat it, even to another brick.
inline constexpr int64_t kMountReportTermMs = 8'000;

}  // namespace voldfs::wire
