#include "fuse/protocol/kernel_version.h"

#include <sys/utsname.h>

#include <charconv>
#include <optional>
#include <string>
#include <system_error>
#include <utility>

namespace voldfs::fuse {
namespace {

using KernelVersion = std::pair<unsigned, unsigned>;  // major, minor

constexpr KernelVersion kOldestKernel{6, 1};

std::optional<KernelVersion> parse_kernel_release(std::string_view release) {
  KernelVersion version;
  const char* const end = release.data() + release.size();
  const auto [dot, error] = std::from_chars(release.data(), end, version.first);
  if (error != std::errc{} || dot == end || *dot != '.') return std::nullopt;
  if (std::from_chars(dot + 1, end, version.second).ec != std::errc{}) return std::nullopt;
  return version;
}

}  // namespace

Explained<void> check_kernel_release(std::string_view release) {
  const auto version = parse_kernel_release(release);
  if (version && *version >= kOldestKernel) return {};
  return explain("a mount requires Linux " + std::to_string(kOldestKernel.first) + "." +
                 std::to_string(kOldestKernel.second) + " or later, but this kernel is \"" + std::string(release) +
                 "\". Boot a newer kernel, or mount the volume on another host.");
}

Explained<void> check_running_kernel() {
  utsname host{};
  if (::uname(&host) != 0)
    return explain("cannot determine the kernel version: " + std::generic_category().message(errno));
  return check_kernel_release(host.release);
}

}  // namespace voldfs::fuse
