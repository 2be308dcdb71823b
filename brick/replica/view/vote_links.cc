#include "brick/replica/view/vote_links.h"

#include <pthread.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "brick/base/clock.h"
#include "brick/replica/view/view_codec.h"

namespace voldfs::replica::views {

VoteLinks::VoteLinks(Dialer dial, Timing timing, Handlers handlers)
    : dial_(std::move(dial)), timing_(timing), handlers_(std::move(handlers)) {}

void VoteLinks::stop() {
  std::list<Channel> outgoing;
  {
    MutexLock lock(mutex_);
    is_stopped_ = true;
    outgoing.swap(outgoing_);
    for (Channel& channel : outgoing) close(channel);
    for (Channel& channel : incoming_) close(channel);
    changed_.notify_all();
    changed_.wait(lock, [&]() REQUIRES(mutex_) { return incoming_.empty(); });
  }
  for (Channel& channel : outgoing) channel.thread.join();
}

void VoteLinks::set_peers(const std::vector<Id>& peers) {
  const MutexLock lock(mutex_);
  if (is_stopped_) return;
  for (Channel& channel : outgoing_) {
    if (std::ranges::count(peers, channel.dialed) == 0) close(channel);
    if (channel.has_ended) channel.thread.join();
  }
  outgoing_.remove_if([](const Channel& channel) REQUIRES(mutex_) { return channel.has_ended; });
  for (const Id& peer : peers) {
    const auto is_for_peer = [&](const Channel& channel)
                                 REQUIRES(mutex_) { return channel.dialed == peer && !channel.is_closed; };
    if (std::ranges::any_of(outgoing_, is_for_peer)) continue;
    Channel& channel = outgoing_.emplace_back();
    channel.dialed = peer;
    channel.thread = std::thread([this, &channel] { keep_dialing(channel); });
  }
  changed_.notify_all();
}

void VoteLinks::serve(Link& link) {
  MutexLock lock(mutex_);
  if (is_stopped_) return;
  const auto channel = incoming_.emplace(incoming_.end());
  channel->link = &link;
  changed_.notify_all();  // A peer has started, so retry the outgoing links at once.
  lock.unlock();
  exchange(*channel, link);
  lock.lock();
  incoming_.erase(channel);
  if (is_stopped_) changed_.notify_all();
}

void VoteLinks::broadcast() {
  const MutexLock lock(mutex_);
  for (auto* channels : {&outgoing_, &incoming_}) {
    for (Channel& channel : *channels) {
      if (!std::exchange(channel.is_due, true) && channel.link != nullptr) channel.link->wake();
    }
  }
}

void VoteLinks::keep_dialing(Channel& channel) {
  ::pthread_setname_np(::pthread_self(), "vote-link");
  int64_t failures = 0;
  MutexLock lock(mutex_);
  while (!channel.is_closed) {
    lock.unlock();
    Result<std::unique_ptr<Link>> link = dial_(channel.dialed, LinkKind::kVotes);
    lock.lock();
    failures = link ? 0 : failures + 1;
    if (link && !channel.is_closed) {
      channel.link = link->get();
      channel.is_due = true;
      lock.unlock();
      exchange(channel, **link);
      lock.lock();
      channel.link = nullptr;
      link->reset();
    }
    const int64_t pause_ms = failures < kQuickRedials ? kRedialMs : std::max(kRedialMs, timing_.heartbeat_ms());
    if (!channel.is_closed) changed_.wait_for(lock, std::chrono::milliseconds(pause_ms));
  }
  channel.has_ended = true;
}

// Returns when the link fails or receives nothing for one election timeout. After a network partition, a new connection
// works long before TCP would retransmit on the old one.
void VoteLinks::exchange(Channel& channel, Link& link) {
  const bool is_outgoing = !channel.dialed.is_none();
  std::optional<int64_t> asked_ms;  // The time of the last request.
  Watermarks sent;
  bool owes_reply = false;
  bool has_warned = false;
  int64_t searches_due_ms = 0;
  int64_t deadline_ms = boottime_ms() + timing_.election_timeout_ms;
  while (true) {
    const bool is_due = take_due(channel) || owes_reply;
    if (is_outgoing) asked_ms = boottime_ms();
    if (is_due && asked_ms) {
      if (const Watermarks marks = handlers_.watermarks(link.peer()); std::exchange(sent, marks) != marks) {
        if (!link.send(kWatermarksType, {std::as_bytes(std::span(&marks, 1))})) return;
      }
      const std::vector<std::byte> bytes = encode_heartbeat(handlers_.heartbeat(*asked_ms));
      if (!link.send(is_outgoing ? kRequestType : kReplyType, {bytes})) return;
      if (!is_outgoing && !send_searches(link, searches_due_ms)) return;
      owes_reply = false;
    }
    const Result<Message> message = link.receive(std::max<int64_t>(deadline_ms - boottime_ms(), 0));
    if (!message) {
      if (message.error().code != EAGAIN || boottime_ms() >= deadline_ms) return;
      continue;
    }
    deadline_ms = boottime_ms() + timing_.election_timeout_ms;
    if (message->type == kWatermarksType) {
      const auto marks = decode_watermarks(message->payload);
      if (!marks) return spdlog::warn("watermarks_malformed replica={}", link.peer().hex());
      handlers_.on_watermarks(link.peer(), *marks);
    }
    if (message->type == kSearchesType && handlers_.on_searches) handlers_.on_searches(link.peer(), message->payload);
    // Skip the types that are handled above, and unknown types from newer releases.
    if (message->type != (is_outgoing ? kReplyType : kRequestType)) continue;
    const Result<Heartbeat> heartbeat = decode_heartbeat(message->payload);
    if (!heartbeat) {
      if (!std::exchange(has_warned, true)) spdlog::warn("heartbeat_malformed replica={}", link.peer().hex());
    } else if (is_outgoing) {
      handlers_.on_reply(link.peer(), *heartbeat);
    } else {
      handlers_.on_request(link.peer(), *heartbeat);
      asked_ms = heartbeat->asked_ms;
      owes_reply = true;
    }
  }
}

// The rate limit lets the report follow each periodic reply, but not each of the many replies during an election.
bool VoteLinks::send_searches(Link& link, int64_t& due_ms) const {
  if (!handlers_.searches || (link.features() & kLinkSearches) == 0 || boottime_ms() < due_ms) return true;
  due_ms = boottime_ms() + timing_.heartbeat_ms() / 2;
  const std::vector<std::byte> bytes = handlers_.searches();
  return link.send(kSearchesType, {bytes}).has_value();
}

bool VoteLinks::take_due(Channel& channel) {
  const MutexLock lock(mutex_);
  return std::exchange(channel.is_due, false);
}

void VoteLinks::close(Channel& channel) {
  channel.is_closed = true;
  if (channel.link != nullptr) channel.link->shut_down();
}

}  // namespace voldfs::replica::views
