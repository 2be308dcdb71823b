#include "brick/base/config/lock_timeout.h"

#include <algorithm>
#include <charconv>
#include <utility>

namespace voldfs {
namespace {

constexpr std::pair<std::string_view, uint32_t> kTimeUnits[] = {
    {"", 1},       {"s", 1},      {"sec", 1},       {"m", 60},      {"min", 60},    {"h", 3'600},
    {"hr", 3'600}, {"d", 86'400}, {"days", 86'400}, {"w", 604'800}, {"wk", 604'800}};

// 0 also if it is not set, or is no time: earlier releases have stored any text.
uint64_t stored_seconds(const OptionValues& options, const char* key, const char* otherwise = "0") {
  const auto stored = options.find(key);
  return parse_seconds(stored == options.end() ? otherwise : stored->second).value_or(0);
}

// 0: no part of it is set, or one is 0, with which TCP would send no probes.
uint64_t keepalive_seconds(const OptionValues& options) {
  if (!options.contains(kKeepaliveTime.key) && !options.contains(kKeepaliveInterval.key) &&
      !options.contains(kKeepaliveCount.key))
    return 0;
  const auto value = [&](const KeepaliveOption& part) { return stored_seconds(options, part.key, part.default_value); };
  const uint64_t idle = value(kKeepaliveTime), probing = value(kKeepaliveInterval) * value(kKeepaliveCount);
  return idle == 0 || probing == 0 ? 0 : idle + probing;
}

}  // namespace

std::optional<uint32_t> parse_seconds(std::string_view text) {
  uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number);
  if (error != std::errc()) return std::nullopt;
  for (const auto& [name, seconds] : kTimeUnits)
    if (name == std::string_view(end, text.end()) && number <= UINT32_MAX / seconds) return number * seconds;
  return std::nullopt;
}

std::optional<uint32_t> lock_timeout_s(const OptionValues& options) {
  const auto in_range = [](uint64_t seconds) {
    const OptionRange& range = kLockTimeoutOption.range;
    return static_cast<uint32_t>(std::clamp<uint64_t>(seconds, range.low, range.high));
  };
  if (const auto own = kLockTimeoutOption.stored(options)) return in_range(*own);
  uint64_t shortest = stored_seconds(options, kTcpUserTimeoutKey);
  // These two only shorten it. The first is also how long calls wait for a brick, which may be a day.
  for (const uint64_t seconds : {stored_seconds(options, kPingTimeoutKey), keepalive_seconds(options)})
    if (seconds != 0 && seconds < (shortest != 0 ? shortest : kLockTimeoutOption.in({}))) shortest = seconds;
  return shortest == 0 ? std::nullopt : std::optional(in_range(shortest));
}

}  // namespace voldfs
