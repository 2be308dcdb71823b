#include "mgmt/control/events.h"

#include <spdlog/spdlog.h>

#include <chrono>
#include <future>

#include "brick/base/text/json_input.h"

namespace voldfs::mgmt {

namespace {

constexpr int kTellPeerTimeoutMs = 700;

// ISO 8601 with milliseconds, UTC.
std::string now_text() {
  const auto now = std::chrono::system_clock::now();
  const std::time_t seconds = std::chrono::system_clock::to_time_t(now);
  const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(now.time_since_epoch()).count() % 1000;
  std::tm utc{};
  ::gmtime_r(&seconds, &utc);
  char text[64];
  std::snprintf(text, sizeof text, "%04d-%02d-%02dT%02d:%02d:%02d.%03dZ", utc.tm_year + 1900, utc.tm_mon + 1,
                utc.tm_mday, utc.tm_hour, utc.tm_min, utc.tm_sec, static_cast<int>(ms));
  return text;
}

}  // namespace

Events::Events(Node& node) : node_(node), stream_(Id::random().hex()) {
  sender_ = std::thread([this] { send_loop(); });
}

Events::~Events() {
  stop();
  sender_.join();
  for (auto& [url, webhook] : webhooks_) webhook.stop();  // all at once, before each is waited for
}

void Events::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  added_.notify_all();
  unsent_changed_.notify_all();
}

void Events::changed(const std::string& type, Json data) { note(type, std::move(data), true); }

void Events::seen(const std::string& type, Json data) { note(type, std::move(data), false); }

Json Events::note(const std::string& type, Json data, bool from_state) {
  Json event = {{"time", now_text()}, {"node", node_.identity().name}, {"type", type}, {"data", std::move(data)}};
  {
    const std::lock_guard lock(mutex_);
    event["number"] = ++last_;
    kept_.push_back(event);
    if (kept_.size() > kEventsKept) kept_.pop_front();
    unsent_.push_back({event, !from_state});
    if (unsent_.size() > kEventsUnsentMax) {
      unsent_.pop_front();
      ++dropped_;
    }
  }
  added_.notify_all();
  unsent_changed_.notify_all();
  return event;
}

void Events::told(const Json& told) {
  Json event = {{"time", told.at("time").get<std::string>()},
                {"node", told.at("node").get<std::string>()},
                {"type", told.at("type").get<std::string>()},
                {"data", told.at("data")}};
  {
    const std::lock_guard lock(mutex_);
    event["number"] = ++last_;
    kept_.push_back(std::move(event));
    if (kept_.size() > kEventsKept) kept_.pop_front();
  }
  added_.notify_all();
}

Json Events::after(const std::string& stream, uint64_t number, int wait_ms) {
  std::unique_lock lock(mutex_);
  bool missed = stream != stream_ && !stream.empty();
  if (stream != stream_) number = 0;
  if (last_ <= number && wait_ms > 0 && followers_ < kEventFollowersMax) {
    ++followers_;
    added_.wait_for(lock, std::chrono::milliseconds(std::min(wait_ms, kEventsWaitMaxMs)),
                    [&] { return last_ > number || stopping_; });
    --followers_;
  }
  const uint64_t oldest = last_ - kept_.size() + 1;  // number of the first that is kept
  if (stream == stream_ && number + 1 < oldest) missed = true;
  Json events = Json::array();
  for (uint64_t at = std::max(number + 1, oldest); at <= last_ && events.size() < kEventsAnswerMax; ++at)
    events.push_back(kept_[static_cast<size_t>(at - oldest)]);
  const uint64_t next = events.empty() ? std::max(number, last_) : events.back().at("number").get<uint64_t>();
  return {{"stream", stream_}, {"next", next}, {"missed", missed}, {"events", std::move(events)}};
}

std::map<std::string, uint64_t> Events::webhook_failures() const {
  const std::lock_guard lock(mutex_);
  return failures_;
}

void Events::send_loop() {
  for (;;) {
    Unsent unsent;
    {
      std::unique_lock lock(mutex_);
      unsent_changed_.wait(lock, [&] { return stopping_ || !unsent_.empty(); });
      if (stopping_) return;
      unsent = std::move(unsent_.front());
      unsent_.pop_front();
      if (const uint64_t dropped = std::exchange(dropped_, 0))
        spdlog::warn("events_dropped count={} reason=\"peers are too slow\"", dropped);
    }
    send(unsent);
  }
}

void Events::send(const Unsent& unsent) {
  const auto state = node_.state();
  const Id me = node_.identity().node;
  std::vector<std::future<void>> told;
  for (const auto& [id, peer] : state->peers) {
    if (!unsent.to_peers || id == me || state->retired.contains(peer.voter)) continue;
    told.push_back(std::async(std::launch::async, [&, peer = peer] {
      static_cast<void>(
          node_.peers().call(peer, "POST", "/v1/local/event", unsent.event, kTellPeerTimeoutMs));  // best effort
    }));
  }
  for (auto& each : told) each.wait();
  const auto is_removed = [&](const auto& webhook) { return !state->webhooks.contains(webhook.first); };
  if (std::erase_if(webhooks_, is_removed) > 0) {
    const std::lock_guard lock(mutex_);
    std::erase_if(failures_, is_removed);
  }
  if (!unsent.to_peers && !node_.leading()) return;
  for (const std::string& url : state->webhooks) {
    const auto count_failure = [this, url] {
      const std::lock_guard lock(mutex_);
      ++failures_[url];
    };
    WebhookSender& webhook = webhooks_.try_emplace(url, url, count_failure).first->second;
    webhook.post(unsent.event.value("type", ""), dump_json(unsent.event));
  }
}

}  // namespace voldfs::mgmt
