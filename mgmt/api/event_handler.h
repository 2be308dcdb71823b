#pragma once

#include "mgmt/api/api_request.h"
#include "mgmt/control/events.h"

namespace voldfs::mgmt {

// Serves the stream of events, and receives the events of peers. Any thread; it has no state of its own.
class EventHandler {
 public:
  explicit EventHandler(Events& events) : events_(events) {}

  HttpReply get_events(const ApiRequest& request) const;
  HttpReply post_local_event(const ApiRequest& request) const;

 private:
  Events& events_;
};

}  // namespace voldfs::mgmt
