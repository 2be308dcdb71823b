#include "mgmt/control/webhook_sender.h"

#include <spdlog/spdlog.h>

#include <chrono>
#include <utility>

#include "mgmt/net/http.h"
#include "mgmt/util/webhook_url.h"

namespace voldfs::mgmt {
namespace {

constexpr int kWebhookTimeoutMs = 2000;
constexpr int kWebhookTries = 3;
constexpr std::chrono::milliseconds kWebhookRetryPause{500};

}  // namespace

WebhookSender::WebhookSender(std::string url, std::function<void()> on_failure)
    : url_(std::move(url)), on_failure_(std::move(on_failure)) {
  thread_ = std::thread([this] {
    while (const auto event = take_next()) deliver(*event);
  });
}

WebhookSender::~WebhookSender() {
  stop();
  thread_.join();
}

void WebhookSender::post(std::string type, std::string body) {
  MutexLock lock(mutex_);
  queue_.push_back({std::move(type), std::move(body)});
  if (queue_.size() > kQueuedMax) {
    queue_.pop_front();
    ++dropped_;
    lock.unlock();
    on_failure_();
  }
  changed_.notify_one();
}

void WebhookSender::stop() {
  const MutexLock lock(mutex_);
  stopping_ = true;
  changed_.notify_one();
}

std::optional<WebhookSender::Queued> WebhookSender::take_next() {
  MutexLock lock(mutex_);
  changed_.wait(lock, [this]() REQUIRES(mutex_) { return stopping_ || !queue_.empty(); });
  if (stopping_) return std::nullopt;
  if (const size_t dropped = std::exchange(dropped_, 0); dropped > 0)
    spdlog::warn("events_dropped count={} url={} reason=\"the webhook is too slow\"", dropped, without_password(url_));
  Queued event = std::move(queue_.front());
  queue_.pop_front();
  return event;
}

void WebhookSender::deliver(const Queued& event) {
  for (int tries = 1;; ++tries) {
    const auto posted = http_post_url(url_, event.body, kWebhookTimeoutMs);
    if (posted) return;
    if (tries == kWebhookTries) {
      spdlog::warn("webhook_not_posted url={} event={} reason=\"{}\"", without_password(url_), event.type,
                   posted.error());
      on_failure_();
      return;
    }
    MutexLock lock(mutex_);
    if (changed_.wait_for(lock, kWebhookRetryPause, [this]() REQUIRES(mutex_) { return stopping_; })) return;
  }
}

}  // namespace voldfs::mgmt
