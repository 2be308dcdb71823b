#include "brick/client/locator.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/config/replica_entry.h"
#include "brick/base/host.h"
#include "brick/client/background_thread.h"

namespace voldfs::client {

Locator::Locator(BrickAddress address, const ClientOptions& options)
    : options_(options),
      address_(std::move(address)),
      endpoint_(address_.replicas.empty() ? address_ : address_.of_replica(0)),
      paths_(address_, options) {}

BrickAddress Locator::address() const {
  const MutexLock lock(mutex_);
  BrickAddress address = endpoint_;
  address.replicas = address_.replicas;
  return address;
}

// Connections stay: a primary that the map has dropped serves until it has handed over.
void Locator::move_to(BrickAddress address) {
  const MutexLock lock(mutex_);
  if (address.replicas != address_.replicas) ++search_;
  address_ = std::move(address);
  paths_.move_to(address_);
  std::erase_if(heard_, [this](const auto& each) REQUIRES(mutex_) {
    return std::ranges::count(address_.replicas, each.first, &ReplicaAddress::id) == 0;
  });
  if (address_.replicas.empty()) {
    endpoint_ = address_;
    endpoint_replica_ = {};
    is_deposed_ = false;
  } else {
    start_watch();
  }
  changed_.notify_all();
}

bool Locator::is_replicated() const {
  const MutexLock lock(mutex_);
  return !address_.replicas.empty();
}

uint64_t Locator::map_version() const {
  const MutexLock lock(mutex_);
  return map_version_;
}

Result<std::unique_ptr<Connection>> Locator::open(ConnectionKind kind, uint64_t session) const {
  MutexLock lock(mutex_);
  if (is_deposed_) return fail(wire::kNotPrimary);
  const BrickAddress endpoint = endpoint_;
  const std::stop_token cut = cut_.get_token();
  lock.unlock();
  return Connection::open(endpoint, options_, kind, session, cut);
}

Result<void> Locator::find_primary() {
  MutexLock lock(mutex_);
  trusted_until_ms_ = 0;
  if (address_.replicas.empty()) return {};
  start_watch();
  changed_.notify_all();
  const bool is_found =
      changed_.wait_for(lock, options_.cancel, std::chrono::milliseconds(kPrimaryWaitMs),
                        [this]() REQUIRES(mutex_) { return is_confirmed_ || address_.replicas.empty(); });
  is_confirmed_ = false;
  return is_found ? Result<void>() : fail(why_not_found());
}

Error Locator::why_not_found() const {
  if (options_.cancel.stop_requested()) return Error(ECANCELED);
  const auto weight = [](const auto& each) {
    const Error error = each.second.error;
    if (error.code == EOPNOTSUPP) return 3;
    if (error.code == wire::kNotPrimary) return 2;
    return is_unreachable(error) ? 0 : 1;
  };
  return heard_.empty() ? Error(ETIMEDOUT) : std::ranges::max_element(heard_, {}, weight)->second.error;
}

void Locator::trust_until(int64_t until_ms) {
  const MutexLock lock(mutex_);
  if (paths_.loses_frames(endpoint_replica_)) {
    if (std::exchange(trusted_until_ms_, 0) != 0) changed_.notify_all();
    return;
  }
  ++search_;
  is_confirmed_ = false;
  if (std::exchange(trusted_until_ms_, until_ms) <= boottime_ms()) changed_.notify_all();
}

void Locator::suspect_path() {
  const MutexLock lock(mutex_);
  paths_.suspect(endpoint_replica_);
}

bool Locator::loses_frames() const {
  const MutexLock lock(mutex_);
  return paths_.loses_frames(endpoint_replica_);
}

void Locator::survey_paths() {
  const MutexLock lock(mutex_);
  paths_.survey(endpoint_replica_);
}

bool Locator::reaches_all() const {
  const MutexLock lock(mutex_);
  return paths_.reaches_all_but(endpoint_replica_);
}

void Locator::start_watch() {
  if (!watch_.joinable()) watch_ = start_background_thread([this](const std::stop_token& stop) { watch(stop); });
}

void Locator::watch(const std::stop_token& stop) {
  ::pthread_setname_np(::pthread_self(), "primary_watch");
  const auto trust_left_ms = [this]() REQUIRES(mutex_) {
    return address_.replicas.empty() ? INT64_MAX : trusted_until_ms_ - boottime_ms();
  };
  while (!stop.stop_requested()) {
    MutexLock lock(mutex_);
    // In steps, because this wait's clock stands still while the host is suspended.
    const std::chrono::milliseconds step(std::clamp<int64_t>(trust_left_ms(), 0, kSilenceMs));
    if (!changed_.wait_for(lock, stop, step, [&]() REQUIRES(mutex_) { return trust_left_ms() <= 0; })) continue;
    for (auto& [id, heard] : heard_) heard.error = Error(ETIMEDOUT);
    const BrickAddress set = address_;
    const uint64_t number = search_;
    warns_at_ms_ = boottime_ms() + kBrokenPathMs;
    lock.unlock();
    search(set, number, stop);
  }
}

void Locator::search(const BrickAddress& set, uint64_t number, const std::stop_token& stop) {
  const auto is_over = [&]() REQUIRES(mutex_) { return search_ != number; };
  const ViewPoller poller(set, options_, paths_, [&](size_t index, const Result<ViewPoller::Answer>& answer) {
    const MutexLock lock(mutex_);
    if (!is_over()) note(index, answer);
  });
  MutexLock lock(mutex_);
  if (poller.has_all_threads()) changed_.wait(lock, stop, is_over);
  else changed_.wait_for(lock, stop, std::chrono::milliseconds(kViewPollLastMs), is_over);
}

// Once in a search. The others would have elected another primary by now if they did not reach it either.
void Locator::note_broken_path() {
  if (boottime_ms() < warns_at_ms_) return;
  for (size_t index = 0; index < address_.replicas.size(); ++index) {
    const Id& replica = address_.replicas[index].id;
    const auto names_it = [&](const auto& each) REQUIRES(mutex_) {
      return each.second.error.code == wire::kNotPrimary && each.second.term == term_ &&
             is_same_replica(each.second.primary, replica);
    };
    if (heard_[replica].error.code == wire::kNotPrimary || std::ranges::none_of(heard_, names_it)) continue;
    const BrickAddress primary = address_.of_replica(index);
    spdlog::warn(
        "primary_unreachable ordinal={} at={} error={} reason=\"other replicas answer, and name it as their primary\"",
        address_.ordinal, endpoint_text(primary.host, primary.port), heard_[replica].error.code);
    warns_at_ms_ = INT64_MAX;
    paths_.revisit(replica);
  }
}

void Locator::note(size_t index, const Result<ViewPoller::Answer>& answer) {
  Heard& heard = heard_[address_.replicas[index].id];
  heard.error = answer ? Error(wire::kNotPrimary) : answer.error();
  if (!answer) return;
  map_version_ = std::max(map_version_, answer->map_version);
  // A replica's own term goes back only if it was initialized anew, perhaps for a new set that counts from the start.
  heard.term = answer->view.term;
  heard.primary = answer->view.primary;
  uint64_t newest = 0;
  for (const auto& [id, each] : heard_) newest = std::max(newest, each.term);
  if (std::exchange(term_, newest) != newest) {
    std::exchange(cut_, {}).request_stop();
    is_deposed_ = true;
    is_confirmed_ = false;
  }
  if (answer->view.serves == 0 || heard.term != term_) return note_broken_path();
  endpoint_ = address_.of_replica(index);
  endpoint_replica_ = address_.replicas[index].id;
  if (std::exchange(is_deposed_, false)) {
    spdlog::info("primary_found ordinal={} at={} term={}", address_.ordinal,
                 endpoint_text(endpoint_.host, endpoint_.port), term_);
  }
  is_confirmed_ = true;
  changed_.notify_all();
}

}  // namespace voldfs::client
