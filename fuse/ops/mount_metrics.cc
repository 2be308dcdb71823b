#include "fuse/ops/mount_metrics.h"

#include "fuse/open/backing_files.h"

namespace voldfs::fuse {

std::string MountMetrics::prometheus(const std::string& labels, const std::vector<dht::BrickUse>& bricks,
                                     const BackingFiles* backings) const {
  constexpr auto relaxed = std::memory_order_relaxed;
  Exposition text("voldfs_mount_", labels);
  text.add("read_bytes_total", "Data read through the mount, that of passthrough aside.", bytes_read.load(relaxed));
  text.add("written_bytes_total", "Data written through the mount, that of passthrough aside.",
           bytes_written.load(relaxed));
  const auto passed = backings ? backings->counters() : BackingFiles::Counters{};
  text.add("passthrough_opens_total",
           "Opens whose data the kernel reads and writes by itself, so that nobody counts it.", passed.opens);
  text.add("passthrough_files", "Files that are open so now.", passed.backing_ids);
  const auto number = [](const dht::BrickUse& brick) { return label("ordinal", std::to_string(brick.ordinal)); };
  text.family("brick_up", "Whether the brick answers this mount.");
  for (const dht::BrickUse& brick : bricks) text.sample(number(brick), brick.up);
  text.family("round_trips_total", "Requests to the brick.");
  for (const dht::BrickUse& brick : bricks) text.sample(number(brick), brick.round_trips);
  text.family("operation_errors_total",
              "Requests of the kernel that were answered by an error, a missing name included.");
  for (size_t i = 0; i < operations.size(); ++i) {
    if (operations[i].count.load(relaxed) != 0)
      text.sample(label("operation", kOperationNames[i]), operations[i].errors.load(relaxed));
  }
  text.family("operation_microseconds", "How long requests of the kernel took.", /*is_histogram=*/true);
  for (size_t i = 0; i < operations.size(); ++i) {
    if (operations[i].count.load(relaxed) != 0) text.histogram(label("operation", kOperationNames[i]), operations[i]);
  }
  return text.take();
}

}  // namespace voldfs::fuse
