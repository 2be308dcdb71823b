#include "brick/client/view_poller.h"

#include <algorithm>
#include <chrono>
#include <condition_variable>

#include "brick/base/clock.h"
#include "brick/base/mutex.h"
#include "brick/client/background_thread.h"
#include "brick/client/connection.h"
#include "brick/wire/echo.h"

namespace voldfs::client {
namespace {

Result<ViewPoller::Answer> ask_for_view(Connection& connection, bool loses_frames, uint32_t timeout_ms) {
  wire::Request request(wire::Op::kViewGet);
  if (loses_frames && connection.has_feature(wire::kFeatureEcho))
    request.header().flags |= wire::kRequestFlagLosesFrames;
  const auto reply = connection.ask_within(request, timeout_ms);
  if (!reply) return fail(is_unreachable(reply.error()) ? reply.error() : Error(EOPNOTSUPP));
  return reply->body<wire::ViewBody>().map([&](const wire::ViewBody& view) {
    return ViewPoller::Answer{view, reply->header.map_version};
  });
}

void sleep_unless_stopped(int64_t milliseconds, const std::stop_token& stop) {
  Mutex<LockLevel::kUnordered> mutex;
  MutexLock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop, std::chrono::milliseconds(milliseconds), [] { return false; });
}

}  // namespace

ViewPoller::ViewPoller(const BrickAddress& set, const ClientOptions& options, const PathProbe& paths, Report report)
    : options_(options), paths_(paths), report_(std::move(report)) {
  for (size_t i = 0; i < set.replicas.size(); ++i) {
    threads_.push_back(start_background_thread([this, i, id = set.replicas[i].id, replica = set.of_replica(i)](
                                                   const std::stop_token& stop) { poll(i, id, replica, stop); }));
  }
}

bool ViewPoller::has_all_threads() const {
  return std::ranges::all_of(threads_, [](const std::jthread& thread) { return thread.joinable(); });
}

void ViewPoller::poll(size_t index, const Id& id, const BrickAddress& replica, const std::stop_token& stop) const {
  ::pthread_setname_np(::pthread_self(), "view_poll");
  const int64_t begin_ms = boottime_ms();
  Result<std::unique_ptr<Connection>> connection = fail(ENOTCONN);
  while (!stop.stop_requested()) {
    if (!connection) connection = Connection::open(replica, options_, ConnectionKind::kAsk, 0, stop);
    const Result<Answer> answer = connection
                                      ? ask_for_view(**connection, paths_.loses_frames(id), options_.connect_timeout_ms)
                                      : fail(connection.error());
    if (!answer) connection = fail(answer.error());
    report_(index, answer);
    const int64_t pause_ms = (boottime_ms() - begin_ms) / kViewPollDivisor;
    sleep_unless_stopped(std::clamp(pause_ms, kViewPollFirstMs, kViewPollLastMs), stop);
  }
}

}  // namespace voldfs::client
