#include "mgmt/api/event_handler.h"

#include <charconv>

#include "brick/base/text/json_input.h"
#include "mgmt/api/replies.h"

namespace voldfs::mgmt {

namespace {

// Returns 0 if the parameter is missing.
template <class Number>
Number number_in_query(const ApiRequest& request, const char* key) {
  const std::string text = request.query(key).value_or("");
  Number number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (!text.empty() && (error != std::errc() || end != text.data() + text.size()))
    throw BadField(std::string("the parameter \"") + key + "\" is not a whole number, or is too large");
  return number;
}

}  // namespace

HttpReply EventHandler::get_events(const ApiRequest& request) const {
  return json_reply(events_.after(request.query("stream").value_or(""), number_in_query<uint64_t>(request, "after"),
                                  number_in_query<int>(request, "wait_ms")));
}

HttpReply EventHandler::post_local_event(const ApiRequest& request) const {
  events_.told(request.body);
  return json_reply(Json{{"ok", true}});
}

}  // namespace voldfs::mgmt
