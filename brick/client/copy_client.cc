#include "brick/client/copy_client.h"

#include <poll.h>
#include <sched.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "brick/base/clock.h"

namespace voldfs::client {

CopyClient::CopyClient(BrickAddress replica, ClientOptions options)
    : replica_(std::move(replica)), options_(std::move(options)) {
  options_.connect_timeout_ms = kPatienceMs;
  options_.routes = nullptr;  // the address in the map is this host's
}

bool CopyClient::is_resting() const { return boottime_ms() < rests_until_ms_; }

Result<size_t> CopyClient::read(const wire::CopyVersion& version, uint64_t offset, std::span<std::byte> into,
                                uint32_t flags) {
  const bool may_begin = ++reads_ <= kReadsMax && !is_resting();
  const auto size =
      may_begin ? exchange({version, offset, static_cast<uint32_t>(into.size()), flags, {}}, into) : fail(EBUSY);
  --reads_;
  if (size || !may_begin || size.error().code == ESTALE) return size;
  if (const int64_t now_ms = boottime_ms(); rests_until_ms_.exchange(now_ms + kRestMs) <= now_ms)
    spdlog::info("local_reads_paused brick={} error={}", replica_.ordinal, size.error().code);
  const MutexLock lock(mutex_);
  idle_.clear();
  return size;
}

Result<std::unique_ptr<Connection>> CopyClient::take_connection(int cpu) {
  {
    const MutexLock lock(mutex_);
    const int64_t oldest_ms = boottime_ms() - options_.idle_close_ms;  // the secondary closes them a while later
    std::erase_if(idle_, [oldest_ms](const Idle& idle) { return idle.since_ms < oldest_ms; });
    if (!idle_.empty()) {
      const auto near = std::ranges::find(idle_.rbegin(), idle_.rend(), cpu, &Idle::cpu);
      const auto taken = std::prev(near != idle_.rend() ? near.base() : idle_.end());
      auto connection = std::move(taken->connection);
      idle_.erase(taken);
      return connection;
    }
  }
  auto connection = Connection::open(replica_, options_, ConnectionKind::kAsk, 0);
  if (connection) (*connection)->set_timeouts(kPatienceMs);
  return connection;
}

Result<size_t> CopyClient::exchange(const wire::CopyReadBody& body, std::span<std::byte> into) {
  // The secondary's thread follows a lone reader to its CPU. Reads side by side need the other CPUs too.
  const int64_t now_ms = boottime_ms();
  if (reads_ > 1) spreads_until_ms_ = now_ms + kSpreadMs;
  const int cpu = now_ms < spreads_until_ms_ ? -1 : ::sched_getcpu();
  auto connection = take_connection(cpu);
  if (!connection) return fail(connection.error());
  wire::Request request(wire::Op::kRead, body);
  request.header().cpu = static_cast<uint16_t>(cpu + 1);
  if (const auto sent = (*connection)->send(request); !sent) return fail(sent.error());
  pollfd answer{(*connection)->fd(), POLLIN, 0};
  if (const int ready = ::poll(&answer, 1, kPatienceMs); ready <= 0) return ready == 0 ? fail(ETIMEDOUT) : fail_errno();
  wire::Reply reply;
  if (const auto received = (*connection)->receive(reply, into); !received) return fail(received.error());
  if (reply.header.op != request.header().op || reply.data.size() > into.size()) return fail(EPROTO);
  const MutexLock lock(mutex_);
  idle_.push_back({std::move(*connection), cpu, boottime_ms()});
  if (reply.header.status != 0) return fail(static_cast<int>(reply.header.status));
  return reply.data.size();
}

}  // namespace voldfs::client
