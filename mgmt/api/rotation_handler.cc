#include "mgmt/api/rotation_handler.h"

#include "mgmt/api/ask_peers.h"
#include "mgmt/api/replies.h"
#include "mgmt/host/brick_path.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {

HttpReply RotationHandler::post_rotate(const ApiRequest& request) const {
  return json_reply(rotate_everywhere(request.body));
}

HttpReply RotationHandler::post_local_rotate(const ApiRequest& request) const {
  return json_reply(rotate_here(request.body));
}

Json RotationHandler::rotate_everywhere(const Json& request) const {
  const auto state = node_.state();
  const std::string name = request.at("volume");
  const VolumePtr volume = state->volume(name);
  if (!volume) return {{"ok", false}, {"error", no_volume(name)}};
  Json bricks = Json::array();
  for (const BrickInstance& brick : instances_of(volume->map)) {
    const std::string wanted = request.value("brick", "");
    if (wanted.empty() || names_brick(wanted, brick.node, brick.host, brick.path)) bricks.push_back(brick.id.uuid());
  }
  if (bricks.empty())
    return {{"ok", false},
            {"error", "Volume " + name + " has no brick " + request.value("brick", "") +
                          ". To list its bricks, run: voldctl volume info " + name + "."}};
  const Json message = {{"bricks", bricks}};
  Json rotated = rotate_here(message)["rotated"], missing = Json::array(), failed = Json::array();
  const auto answers = ask_peers(*state, node_.identity().node, [&](const Peer& peer) {
    return node_.peers().call(peer, "POST", "/v1/local/rotate", message, kPeerTimeoutMs);
  });
  for (const auto& [peer, answer] : answers) {
    if (answer.is_null()) missing.push_back(peer);
    else rotated.update(answer.value("rotated", Json::object()));
  }
  for (const auto& [brick, where] : rotated.items()) {
    if (where.is_object()) failed.push_back(where.value("error", ""));
  }
  return {{"ok", failed.empty() && missing.empty()},
          {"rotated", std::move(rotated)},
          {"missing", std::move(missing)},
          {"failed", std::move(failed)}};
}

Json RotationHandler::rotate_here(const Json& request) const {
  Json rotated = Json::object();
  const Id me = node_.identity().node;
  const auto state = node_.state();
  for (const auto& [name, volume] : state->volumes) {
    for (const BrickInstance& brick : volume->instances_on(me)) {
      for (const Json& wanted : request.at("bricks")) {
        if (wanted != brick.id.uuid()) continue;
        const auto where = reconciler_.rotate_log(brick.id, brick.path);
        rotated[brick.id.uuid()] = where ? Json(*where) : Json{{"error", node_.identity().name + ": " + where.error()}};
      }
    }
  }
  return {{"rotated", std::move(rotated)}};
}

}  // namespace voldfs::mgmt
