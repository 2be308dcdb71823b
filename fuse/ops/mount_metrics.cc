#include "fuse/ops/mount_metrics.h"

#include "fuse/open/backing_files.h"

namespace voldfs::fuse {

std::string MountMetrics::prometheus(const std::string& labels, const std::vector<dht::BrickUse>& bricks,
                                     const BackingFiles* backings) const {
  constexpr auto relaxed = std::memory_order_relaxed;
  Exposition text("voldfs_mount_", labels);
  text.family("read_bytes_total", "counter", "Data read through the mount, that of passthrough aside.");
  text.sample("read_bytes_total", "", bytes_read.load(relaxed));
  text.family("written_bytes_total", "counter", "Data written through the mount, that of passthrough aside.");
  text.sample("written_bytes_total", "", bytes_written.load(relaxed));
  const auto passed = backings ? backings->counters() : BackingFiles::Counters{};
  text.family("passthrough_opens_total", "counter",
              "Opens whose data the kernel reads and writes by itself, so that nobody counts it.");
  text.sample("passthrough_opens_total", "", passed.opens);
  text.family("passthrough_files", "gauge", "Files that are open so now.");
  text.sample("passthrough_files", "", passed.backing_ids);
  const auto number = [](const dht::BrickUse& brick) { return label("ordinal", std::to_string(brick.ordinal)); };
  text.family("brick_up", "gauge", "Whether the brick answers this mount.");
  for (const dht::BrickUse& brick : bricks) text.sample("brick_up", number(brick), brick.up);
  text.family("round_trips_total", "counter", "Requests to the brick.");
  for (const dht::BrickUse& brick : bricks) text.sample("round_trips_total", number(brick), brick.round_trips);
  text.family("operation_errors_total", "counter",
              "Requests of the kernel that were answered by an error, a missing name included.");
  for (size_t i = 0; i < operations.size(); ++i) {
    if (operations[i].count.load(relaxed) != 0)
      text.sample("operation_errors_total", label("operation", kOperationNames[i]), operations[i].errors.load(relaxed));
  }
  text.family("operation_microseconds", "histogram", "How long requests of the kernel took.");
  for (size_t i = 0; i < operations.size(); ++i) {
    if (operations[i].count.load(relaxed) != 0)
      text.histogram("operation_microseconds", label("operation", kOperationNames[i]), operations[i]);
  }
  return text.take();
}

}  // namespace voldfs::fuse
