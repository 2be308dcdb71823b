#include "brick/replica/stream/messages.h"

#include <algorithm>

#include "brick/base/clock.h"

namespace voldfs::replica {

Result<void> send_report(Link& link, const Report& report) {
  return link.send(kStreamReport, {struct_bytes<ReportHead>(report), std::as_bytes(std::span(report.syncing))});
}

Result<Report> parse_report(const Message& message) {
  std::span<const std::byte> rest = message.payload;
  const auto head = take_struct<ReportHead>(rest);
  if (message.type != kStreamReport || !head) return fail(EPROTO);
  Report report{*head, {}};
  while (const auto index = take_struct<uint64_t>(rest)) report.syncing.push_back(*index);
  if (!rest.empty() || !std::is_sorted(report.syncing.begin(), report.syncing.end())) return fail(EPROTO);
  return report;
}

Result<std::span<const std::byte>> expect_message(Link& link, StreamMessage type, int64_t timeout_ms) {
  const int64_t deadline_ms = boottime_ms() + timeout_ms;
  for (int64_t left_ms = timeout_ms; left_ms > 0; left_ms = deadline_ms - boottime_ms()) {
    const auto message = link.receive(left_ms);
    if (message && message->type == type) return message->payload;
    if (message) return fail(EPROTO);
    if (message.error().code != EAGAIN) return fail(message.error());
  }
  return fail(ETIMEDOUT);
}

}  // namespace voldfs::replica
