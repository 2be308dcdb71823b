#include "brick/base/status/operation_metrics.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "brick/base/text/user_text.h"

namespace voldfs {

void OperationMetrics::add(int status, int64_t duration_us, uint64_t in, uint64_t out) {
  constexpr auto relaxed = std::memory_order_relaxed;
  const auto us = static_cast<uint64_t>(std::max<int64_t>(duration_us, 0));
  count.fetch_add(1, relaxed);
  if (status != 0) errors.fetch_add(1, relaxed);
  microseconds.fetch_add(us, relaxed);
  if (in != 0) bytes_in.fetch_add(in, relaxed);
  if (out != 0) bytes_out.fetch_add(out, relaxed);
  latency[std::min<size_t>(std::bit_width(us), kBuckets - 1)].fetch_add(1, relaxed);
}

uint64_t OperationMetrics::quantile_us(double share) const {
  uint64_t total = 0;
  for (const auto& bucket : latency) total += bucket.load(std::memory_order_relaxed);
  if (total == 0) return 0;
  const auto wanted = static_cast<uint64_t>(share * static_cast<double>(total));
  uint64_t seen = 0;
  for (size_t i = 0; i < kBuckets; ++i) {
    seen += latency[i].load(std::memory_order_relaxed);
    if (seen > wanted || seen == total) return uint64_t{1} << i;
  }
  return uint64_t{1} << kBuckets;
}

void Exposition::family(std::string_view name, std::string_view help, bool is_histogram) {
  current_ = static_cast<size_t>(std::ranges::find(names_, name) - names_.begin());
  if (current_ != names_.size()) return;
  const char* const type = is_histogram ? "histogram" : name.ends_with("_total") ? "counter" : "gauge";
  names_.emplace_back(name);
  texts_.push_back(fmt::format("# HELP {0}{1} {2}\n# TYPE {0}{1} {3}\n", prefix_, name, help, type));
}

void Exposition::line(std::string_view suffix, std::string_view labels, const std::string& value) {
  const std::string all = fmt::format("{{{}{}{}}}", labels_, labels_.empty() || labels.empty() ? "" : ",", labels);
  texts_.at(current_) +=
      fmt::format("{}{}{}{} {}\n", prefix_, names_.at(current_), suffix, all == "{}" ? "" : all, value);
}

void Exposition::histogram(std::string_view labels, const OperationMetrics& counts) {
  uint64_t sum = 0;
  for (size_t i = 0; i < OperationMetrics::kBuckets; ++i) {
    sum += counts.latency[i].load(std::memory_order_relaxed);
    const std::string bound = i + 1 == OperationMetrics::kBuckets ? "+Inf" : std::to_string(uint64_t{1} << i);
    line("_bucket", std::string(labels) + (labels.empty() ? "" : ",") + label("le", bound), std::to_string(sum));
  }
  line("_sum", labels, std::to_string(counts.microseconds.load(std::memory_order_relaxed)));
  line("_count", labels, std::to_string(sum));
}

std::string Exposition::take() { return fmt::to_string(fmt::join(texts_, "")); }

std::string label(std::string_view key, std::string_view value) {
  std::string text(key);
  text += "=\"";
  for (const char c : escape_invalid_utf8(value)) {
    if (c == '\\' || c == '"') text += '\\';
    if (c == '\n') text += "\\n";
    else text += c;
  }
  return text + '"';
}

}  // namespace voldfs
