#include "brick/replica/stream/stream_sender.h"

#include <array>

#include "brick/base/clock.h"
#include "brick/replica/stream/limits.h"

namespace voldfs::replica {
namespace {

Result<void> send_records(Link& link, uint64_t unneeded, std::span<const std::byte> records) {
  const auto send = [&](std::span<const std::byte> bytes) {
    return link.send(kStreamRecords, {struct_bytes(unneeded), bytes});
  };
  return link.features() & kLinkCtimes ? send(records) : strip_ctimes(records).and_then(send);
}

}  // namespace

Error send_stream(Link& link, ResendBuffer::Cursor cursor, const ResendBuffer& buffer, CommitTracker& commits,
                  const std::function<void()>& on_change) {
  int64_t sent_ms = 0, probed_ms = 0, heard_ms = boottime_ms();
  ReportHead last;
  Id middle;
  for (;;) {
    if (const Id wanted = commits.middle_of(link.peer()); wanted != middle) {
      middle = wanted;
      if (const auto sent = link.send(kStreamMiddle, {struct_bytes(middle)}); !sent) return sent.error();
    }
    const auto slice = middle.is_none() ? buffer.read(cursor) : ResendBuffer::Slice{};
    if (!slice) return Error(ENOBUFS);
    if (!slice->bytes.empty() || boottime_ms() - sent_ms >= kReportEveryMs) {
      if (const auto sent = send_records(link, commits.trim(), slice->bytes); !sent) return sent.error();
      sent_ms = boottime_ms();
    }

    if ((link.features() & kLinkProbes) != 0 && boottime_ms() - probed_ms >= kProbeEveryMs) {
      static constexpr std::array<std::byte, kStreamProbeBytes> kProbe{};
      if (const auto sent = link.send(kStreamProbe, {kProbe}); !sent) return sent.error();
      probed_ms = boottime_ms();
    }
    // All reports are received before more is sent. Otherwise both ends could block in send().
    auto message = link.receive(slice->has_more ? 0 : kReportEveryMs);
    for (; message; message = link.receive(0)) {
      if (message->type == kStreamDigest) {
        const auto read = whole_struct<RangeDigest>(message->payload);
        if (!read) return read.error();
        commits.take_digest(link.peer(), *read);
        continue;
      }
      auto report = parse_report(*message);
      if (!report) return report.error();
      heard_ms = boottime_ms();
      const bool has_changed = report->checkpointed != last.checkpointed || report->is_stopping != last.is_stopping;
      last = static_cast<const ReportHead&>(*report);
      // The secondary may have received later records through a relay. The cursor moves before take_report(), because
      // the report allows the buffer to be trimmed.
      if (last.applied > cursor.index) cursor = buffer.find_after(last.applied).value_or(cursor);
      commits.take_report(link.peer(), std::move(*report));
      if (has_changed) on_change();
    }
    if (message.error().code != EAGAIN) return message.error();
    if (boottime_ms() - heard_ms > kStreamSilenceMs) return Error(ETIMEDOUT);
  }
}

}  // namespace voldfs::replica
