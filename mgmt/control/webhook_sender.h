#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <thread>

#include "brick/base/mutex.h"

namespace voldfs::mgmt {

// Posts events to one webhook, in their order. Each webhook has its own thread and queue, so one that does not answer
// delays no other. Any thread.
class WebhookSender {
 public:
  static constexpr size_t kQueuedMax = 1024;  // beyond this the oldest event is dropped and counted

  // `on_failure` is called for each event that is given up or dropped, on any thread and without a lock.
  WebhookSender(std::string url, std::function<void()> on_failure);
  ~WebhookSender();  // waits for the attempt that is under way
  WebhookSender(const WebhookSender&) = delete;
  WebhookSender& operator=(const WebhookSender&) = delete;

  // Does not block. `type` is for the log.
  void post(std::string type, std::string body);
  // Does not block. No further attempt begins.
  void stop();

 private:
  struct Queued {
    std::string type, body;
  };
  std::optional<Queued> take_next();  // nothing: it is stopped
  void deliver(const Queued& event);

  const std::string url_;
  const std::function<void()> on_failure_;
  Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable changed_;  // with mutex_
  std::deque<Queued> queue_ GUARDED_BY(mutex_);
  size_t dropped_ GUARDED_BY(mutex_) = 0;
  bool stopping_ GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace voldfs::mgmt
