#include "fuse/transport/interrupts.h"

#include <algorithm>

namespace voldfs::fuse {

void Interrupts::begin(uint64_t unique, std::atomic<bool>& flag) {
  Shard& shard = this->shard(unique);
  std::lock_guard lock(shard.mutex);
  if (const auto early = std::find(shard.early.begin(), shard.early.end(), unique); early != shard.early.end())
    flag = true;
  shard.requests.push_back({unique, &flag, 0, 0});
  later_.see_to_thread();  // one who is parked may be the only one
}

bool Interrupts::park(uint64_t unique, uint64_t ticket, uint32_t thread, bool may_wait) {
  bool interrupted = false;
  {
    Shard& shard = this->shard(unique);
    std::lock_guard lock(shard.mutex);
    const auto request = std::find_if(shard.requests.begin(), shard.requests.end(),
                                      [&](const Request& r) { return r.unique == unique; });
    if (request == shard.requests.end()) return true;
    interrupted = request->flag->load();
    request->flag = nullptr, request->ticket = ticket, request->thread = thread;
    request->may_wait = may_wait;
  }
  if (look_at_) look_later(look_every_);  // behind the mark: a look that is due already sees it, or this is a new one
  return !interrupted;
}

void Interrupts::end(uint64_t unique) {
  Shard& shard = this->shard(unique);
  std::lock_guard lock(shard.mutex);
  std::erase_if(shard.requests, [&](const Request& r) { return r.unique == unique; });
}

uint64_t Interrupts::interrupt(uint64_t unique) {
  Shard& shard = this->shard(unique);
  std::lock_guard lock(shard.mutex);
  const auto request =
      std::find_if(shard.requests.begin(), shard.requests.end(), [&](const Request& r) { return r.unique == unique; });
  if (request == shard.requests.end()) {
    shard.early[shard.next_early++ % shard.early.size()] = unique;
    return 0;
  }
  if (request->flag) *request->flag = true;
  return request->ticket;
}

std::vector<uint64_t> Interrupts::unanswered(const std::function<bool(uint64_t ticket)>& is_held_up) {
  std::vector<Request> requests;
  for (Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    requests.insert(requests.end(), shard.requests.begin(), shard.requests.end());
  }
  std::vector<uint64_t> uniques;
  for (const Request& request : requests)
    if (!request.may_wait || is_held_up(request.ticket)) uniques.push_back(request.unique);
  return uniques;
}

void Interrupts::look_later(std::chrono::milliseconds after) {
  if (looking_.exchange(true)) return later_.see_to_thread();
  later_.run(after, [this] { look(); });
}

void Interrupts::look() {
  looking_ = false;
  std::vector<Request> parked;
  for (Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (const Request& request : shard.requests)
      if (!request.flag) parked.push_back(request);
  }
  if (parked.empty()) return;
  using Clock = std::chrono::steady_clock;
  const auto begin = Clock::now();
  for (const Request& request : parked) look_at_(request.ticket, request.thread);
  // A look at one takes tens of us, and thousands may wait.
  const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now() - begin);
  look_later(std::max(look_every_, 10 * took));
}

}  // namespace voldfs::fuse
