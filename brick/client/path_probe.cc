#include "brick/client/path_probe.h"

#include <poll.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/host.h"
#include "brick/client/background_thread.h"
#include "brick/wire/echo.h"

namespace voldfs::client {
namespace {

// None: the brick has no such replica.
std::optional<BrickAddress> endpoint_of(const BrickAddress& brick, const Id& replica) {
  if (brick.replicas.empty()) return replica.is_none() ? std::optional(brick) : std::nullopt;
  const auto found = std::ranges::find(brick.replicas, replica, &ReplicaAddress::id);
  if (found == brick.replicas.end()) return std::nullopt;
  return brick.of_replica(static_cast<size_t>(found - brick.replicas.begin()));
}

Result<bool> passes_echo(const OpenConnection& open) {
  const auto opened = open();
  if (!opened) return fail(opened.error());
  Connection& connection = **opened;
  if (!connection.has_feature(wire::kFeatureEcho)) return true;
  const std::vector<std::byte> filler(wire::kEchoBytes);
  connection.set_timeouts(kEchoWaitMs);
  if (const auto sent = connection.send(wire::Request(wire::Op::kEcho, std::span(filler))); !sent)
    return fail(sent.error());

  pollfd answer{connection.fd(), POLLIN, 0};
  const bool is_late = ::poll(&answer, 1, kEchoWaitMs) <= 0;
  if (is_late) {
    const int64_t began_ms = boottime_ms();
    if (const auto second = open(); !second) return fail(second.error());
    connection.set_timeouts(static_cast<uint32_t>(kEchoWaitMs + kEchoHandshakes * (boottime_ms() - began_ms)));
  }
  wire::Reply reply;
  const auto received = connection.receive(reply, {});
  if (received) return true;
  return is_late && received.error().code == EAGAIN ? Result<bool>(false) : fail(received.error());
}

}  // namespace

// A full queue drops large frames first, so one lost echo proves too little.
Result<bool> passes_large_frames(const OpenConnection& open) {
  const auto first = passes_echo(open);
  return first == false ? passes_echo(open) : first;
}

void PathProbe::move_to(BrickAddress address) {
  const MutexLock lock(mutex_);
  std::erase_if(paths_, [&](const auto& path) { return !endpoint_of(address, path.first); });
  std::erase_if(passed_ms_, [&](const auto& path) { return !endpoint_of(address, path.first); });
  address_ = std::move(address);
}

void PathProbe::suspect(const Id& replica) {
  const MutexLock lock(mutex_);
  if (boottime_ms() >= rests_until_ms_) add(replica, State::kSuspect);
}

void PathProbe::revisit(const Id& replica) {
  const MutexLock lock(mutex_);
  add(replica, State::kSilent);
}

bool PathProbe::loses_frames(const Id& replica) const {
  const MutexLock lock(mutex_);
  const auto path = paths_.find(replica);
  return path != paths_.end() && path->second == State::kLosesFrames;
}

void PathProbe::survey(const Id& serving) {
  const MutexLock lock(mutex_);
  for (const ReplicaAddress& other : address_.replicas)
    if (other.id != serving && !other.is_witness && !has_passed_within(other.id, kPathRestMs))
      add(other.id, State::kSurveyed);
}

bool PathProbe::reaches_all_but(const Id& serving) const {
  const MutexLock lock(mutex_);
  return !passed_ms_.empty() &&
         std::ranges::all_of(address_.replicas, [&](const ReplicaAddress& other) REQUIRES(mutex_) {
           return other.id == serving || other.is_witness || has_passed_within(other.id, 2 * kPathRestMs);
         });
}

bool PathProbe::has_passed_within(const Id& replica, int64_t period_ms) const {
  const auto passed = passed_ms_.find(replica);
  return passed != passed_ms_.end() && boottime_ms() - passed->second < period_ms;
}

void PathProbe::add(const Id& replica, State state) {
  if (!endpoint_of(address_, replica)) return;
  const auto [path, is_new] = paths_.emplace(replica, state);
  if (is_new && state != State::kSilent) is_due_ = true;
  if (path->second == State::kSurveyed) path->second = state;
  if (!thread_.joinable()) thread_ = start_background_thread([this](const std::stop_token& stop) { run(stop); });
  changed_.notify_all();
}

void PathProbe::run(const std::stop_token& stop) {
  ::pthread_setname_np(::pthread_self(), "path_probe");
  MutexLock lock(mutex_);
  while (changed_.wait(lock, stop, [this]() REQUIRES(mutex_) { return !paths_.empty(); }) && !stop.stop_requested()) {
    changed_.wait_for(lock, stop, std::chrono::milliseconds(kRevisitMs), [this]() REQUIRES(mutex_) { return is_due_; });
    is_due_ = false;
    const BrickAddress brick = address_;
    const std::map<Id, State> paths = paths_;
    for (const auto& [replica, state] : paths) {
      const auto endpoint = endpoint_of(brick, replica);
      if (!endpoint) continue;
      lock.unlock();
      const auto has_passed = test(*endpoint, !replica.is_none() && state >= State::kSilent, stop);
      lock.lock();
      note(replica, *endpoint, has_passed);
    }
  }
}

// `announces`: after a pass, a question for the view shows the replica that this client reaches it.
Result<bool> PathProbe::test(const BrickAddress& endpoint, bool announces, const std::stop_token& stop) const {
  auto has_passed =
      passes_large_frames([&] { return Connection::open(endpoint, options_, ConnectionKind::kAsk, 0, stop); });
  if (has_passed != true || !announces) return has_passed;
  return ask_endpoint(endpoint, options_, wire::Request(wire::Op::kViewGet), stop).map([](const wire::Reply&) {
    return true;
  });
}

void PathProbe::note(const Id& replica, const BrickAddress& endpoint, const Result<bool>& has_passed) {
  const auto path = paths_.find(replica);
  if (path == paths_.end()) return;  // the map has changed
  const bool was_suspect = path->second == State::kSuspect;
  if (has_passed == true) passed_ms_[replica] = boottime_ms();
  else passed_ms_.erase(replica);
  if (path->second == State::kSurveyed) {
    paths_.erase(path);
  } else if (has_passed == false) {
    if (std::exchange(path->second, State::kLosesFrames) == State::kLosesFrames) return;
    spdlog::warn(
        "large_frames_lost ordinal={} at={} reason=\"small packets arrive, but large ones do not; check the MTU\"",
        address_.ordinal, endpoint_text(endpoint.host, endpoint.port));
    for (const ReplicaAddress& other : address_.replicas)
      if (!other.is_witness) paths_[other.id] = State::kLosesFrames;
    is_due_ = true;
  } else if (!has_passed && !was_suspect && !replica.is_none()) {
    path->second = State::kSilent;
  } else {
    paths_.erase(path);
    if (was_suspect) rests_until_ms_ = boottime_ms() + kPathRestMs;
  }
}

}  // namespace voldfs::client
