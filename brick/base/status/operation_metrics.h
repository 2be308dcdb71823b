#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace voldfs {

// Counts of one kind of operation. Always on; relaxed counters, so sums may be a request apart. Any thread.
struct OperationMetrics {
  static constexpr size_t kBuckets = 26;  // bucket n: below 2^n microseconds; the last: everything longer

  std::atomic<uint64_t> count{0}, errors{0}, replayed{0}, microseconds{0};
  std::atomic<uint64_t> bytes_in{0}, bytes_out{0};
  std::array<std::atomic<uint64_t>, kBuckets> latency{};

  void add(int status, int64_t duration_us, uint64_t in, uint64_t out);
  // The bound of the bucket that the given share (0 to 1) of the requests stays below; 0: there were none.
  uint64_t quantile_us(double share) const;
};

// Prometheus' text exposition format, version 0.0.4. Every sample carries the labels that the constructor got.
class Exposition {
 public:
  // `prefix` begins every name. `labels`: KEY="VALUE" separated by commas, or empty.
  Exposition(std::string prefix, std::string labels) : prefix_(std::move(prefix)), labels_(std::move(labels)) {}

  // Makes this the family of the samples that follow. A name that ends in _total is a counter's, any other a gauge's.
  void family(std::string_view name, std::string_view help, bool is_histogram = false);
  void sample(std::string_view labels, auto value) { line("", labels, std::to_string(value)); }
  // Buckets, sum and count of the durations.
  void histogram(std::string_view labels, const OperationMetrics& counts);
  void add(std::string_view name, std::string_view help, auto value, std::string_view labels = "") {
    family(name, help);
    sample(labels, value);
  }
  // The samples of each family stand together, as the format demands.
  std::string take();

 private:
  void line(std::string_view suffix, std::string_view labels, const std::string& value);

  const std::string prefix_, labels_;
  std::vector<std::string> names_, texts_;  // of the families
  size_t current_ = 0;
};

std::string label(std::string_view key, std::string_view value);  // KEY="VALUE", escaped

}  // namespace voldfs
