#include "fuse/daemon/shutdown.h"

#include <spdlog/spdlog.h>

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <future>

#include "fuse/protocol/limits.h"
#include "fuse/ops/request.h"

namespace voldfs::fuse {

void send_gathered_writes(const MountPoint& point, const Mount& mount) {
  if (!mount.volume->end_write_behind(kUnmountWaitMs))
    spdlog::warn("unmounted_with_writes_unsent directory={}", point.directory());
}

void shut_down(const MountPoint& point, const Mount& mount, const Session& session) {
  point.unmount_if_idle();
  if (!session.is_connected()) return;
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(kSyncWaitMs);
  point.sync(kSyncWaitMs);  // much faster for many pages, where there is a path
  // The end of the connection ends this thread's wait too.
  const auto written = std::async(std::launch::async, [&mount] {
    write_mapped_pages({*mount.notifier, mount.root.get()}, mount.volume->nodes());
  });
  if (written.wait_until(deadline) != std::future_status::ready)
    spdlog::warn("unmounted_with_pages_unwritten directory={}", point.directory());
  send_gathered_writes(point, mount);
  point.disconnect();
  if (!session.is_connected()) return;
  spdlog::warn("mount_ended_while_in_use directory={}", point.directory());
  spdlog::default_logger()->flush();
  std::_Exit(0);
}

}  // namespace voldfs::fuse
