#include "brick/server/state/metrics.h"

#include <string_view>

namespace voldfs::server {

void Metrics::expose(Exposition& text) const {
  constexpr auto relaxed = std::memory_order_relaxed;
  text.add("connections", "Open connections.", connections.load(relaxed));
  text.add("connections_refused_total", "Connections over a limit, or that failed the handshake.",
           connections_refused.load(relaxed));
  text.add("protocol_errors_total", "Frames that closed their connection.", protocol_errors.load(relaxed));
  text.add("sessions_expired_total", "Clients that were not heard of for too long.", sessions_expired.load(relaxed));
  text.add("descriptors_handed_out_total", "Files that local clients read and write by themselves.",
           descriptors.load(relaxed));

  using Field = std::atomic<uint64_t> OperationMetrics::*;
  struct Counter {
    std::string_view name;
    Field field;
    std::string_view help;
  };
  constexpr Counter kCounters[] = {
      {"operation_errors_total", &OperationMetrics::errors, "Operations that failed."},
      {"operation_replayed_total", &OperationMetrics::replayed,
       "Operations answered from memory, for they were sent again."},
      {"operation_received_bytes_total", &OperationMetrics::bytes_in, "Payload received."},
      {"operation_sent_bytes_total", &OperationMetrics::bytes_out, "Payload sent."},
  };
  for (const Counter& counter : kCounters) {
    text.family(counter.name, counter.help);
    for (const wire::OpInfo& info : wire::all_op_infos()) {
      const OperationMetrics& counts = operation(info.op);
      if (counts.count.load(relaxed) != 0)
        text.sample(label("operation", info.name), (counts.*counter.field).load(relaxed));
    }
  }
  text.family("operation_microseconds", "How long operations took, from the request's receipt to its reply.",
              /*is_histogram=*/true);
  for (const wire::OpInfo& info : wire::all_op_infos()) {
    const OperationMetrics& counts = operation(info.op);
    if (counts.count.load(relaxed) != 0) text.histogram(label("operation", info.name), counts);
  }
}

}  // namespace voldfs::server
