#include "mgmt/api/state_handler.h"

#include "mgmt/api/replies.h"
#include "mgmt/state/options.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {

// The reply is built as text, because each volume caches its own.
HttpReply StateHandler::get_state(const ApiRequest& request) const {
  return {200,
          "{\"known\":" + known_field(node_).dump() + ",\"state\":" + state_field(request, *node_.state()) + "}\n"};
}

HttpReply StateHandler::get_peers(const ApiRequest&) const {
  return json_reply({{"known", known_field(node_)}, {"peers", Json::parse(node_.state()->public_text(""))["peers"]}});
}

HttpReply StateHandler::get_volumes(const ApiRequest&) const {
  return json_reply({{"known", known_field(node_)}, {"volumes", Json::parse(node_.state()->public_text())["volumes"]}});
}

HttpReply StateHandler::get_volume_names(const ApiRequest&) const {
  Json names = Json::array();
  const auto state = node_.state();
  for (const auto& [name, volume] : state->volumes) names.push_back(name);
  return json_reply({{"known", known_field(node_)}, {"names", std::move(names)}});
}

HttpReply StateHandler::get_volume(const ApiRequest& request) const {
  const auto state = node_.state();
  if (!state->volume(request.name)) return error_reply(404, no_volume(request.name));
  return json_reply({{"known", known_field(node_)},
                     {"volume", Json::parse(state->public_text(request.name))["volumes"][request.name]}});
}

HttpReply StateHandler::get_map(const ApiRequest& request) const {
  const auto found = node_.state()->volume(request.name);
  return found ? HttpReply{200, found->map.to_json(), "application/json"} : error_reply(404, no_volume(request.name));
}

HttpReply StateHandler::get_options(const ApiRequest&) const {
  Json options = Json::array();
  for (const OptionInfo& option : kVolumeOptions)
    options.push_back({{"key", option.key},
                       {"default", option.default_value},
                       {"range", range_of(option)},
                       {"meaning", option.meaning}});
  return json_reply({{"options", std::move(options)}});
}

HttpReply StateHandler::get_local_state(const ApiRequest&) const {
  return json_reply({{"state", node_.state()->to_json()}});
}

}  // namespace voldfs::mgmt
