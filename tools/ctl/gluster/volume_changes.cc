#include <fmt/format.h>

#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/gluster/host_names.h"
#include "tools/ctl/gluster/volume_view.h"

namespace voldfs::ctl::gluster {
namespace {

// As in GlusterFS, a brick that cannot start fails the command, and a brick whose node is down does not.
Explained<void> check_bricks_started(const Json& result) {
  for (const Json& brick : result.value("pending", Json::array())) {
    const std::string trouble = brick.at("trouble");
    if (!trouble.empty())
      return explain(fmt::format("The change is made, but brick {} is not up. {}", brick.value("brick", ""), trouble));
  }
  return {};
}

// Runs a verb that names new bricks.
Explained<void> place_bricks(Context& context, const std::string& verb, const Arguments& arguments) {
  const auto before = read_cluster(context.place, false);
  if (!before) return explain(before.error());
  const auto result = context.run("volume", verb, arguments);
  if (!result) return explain(result.error());
  Arguments hosts;
  for (const std::string& word : arguments) {
    if (const size_t colon = word.find(":/"); colon != std::string::npos) hosts.push_back(word.substr(0, colon));
  }
  adopt_host_names(context, *before, hosts);
  return check_bricks_started(*result);
}

// The id of a volume for an answer. A change does not fail because its volume cannot be read.
std::string id_if_known(Context& context, const std::string& name) {
  const auto volume = context.volume(name);
  return volume ? volume_id(*volume) : "";
}

Explained<Answer> change_state(Context& context, const std::string& verb, const char* tag, const Arguments& arguments) {
  const std::string& name = arguments[0];
  Answer answer{fmt::format("volume {}: {}: success\n", verb, name)};
  answer.xml.open(tag).open("volume").add("name", name).add("id", id_if_known(context, name));
  const auto result = context.run("volume", verb, arguments);
  if (!result) return explain(result.error());
  if (verb != "start") return answer;
  if (const auto started = check_bricks_started(*result); !started) return explain(started.error());
  return answer;
}

// `replace-brick` and `reset-brick`.
Explained<Answer> renew_replica(Context& context, const std::string& verb, const Arguments& arguments,
                                const char* if_plain) {
  const auto volume = context.volume(arguments[0]);
  if (!volume) return explain(volume.error());
  if (shape_in(volume->at("map")).is_plain()) return explain(if_plain);
  const std::string step = arguments.back() == "force" ? "commit force" : arguments.back();
  if (const auto placed = place_bricks(context, verb, arguments); !placed) return explain(placed.error());
  const std::string sentence = fmt::format("{} {} operation successful", verb, step);
  return Answer{fmt::format("volume {}: success: {}\n", verb, sentence), cli_output(0, 0, sentence)};
}

}  // namespace

Explained<Answer> volume_create(Context& context, const Arguments& arguments) {
  const auto last = arguments.end() - 1, transport = std::find(arguments.begin() + 1, last, "transport");
  if (transport != last && transport[1] != "tcp") return explain("voldfs has only the transport tcp.");
  if (const auto placed = place_bricks(context, "create", arguments); !placed) return explain(placed.error());
  const std::string& name = arguments[0];
  Answer answer{fmt::format("volume create: {}: success: please start the volume to access data\n", name)};
  answer.xml.open("volCreate").open("volume").add("name", name).add("id", id_if_known(context, name));
  return answer;
}

Explained<Answer> volume_start(Context& context, const Arguments& arguments) {
  return change_state(context, "start", "volStart", arguments);
}

Explained<Answer> volume_stop(Context& context, const Arguments& arguments) {
  return change_state(context, "stop", "volStop", arguments);
}

Explained<Answer> volume_delete(Context& context, const Arguments& arguments) {
  return change_state(context, "delete", "volDelete", arguments);
}

Explained<Answer> add_brick(Context& context, const Arguments& arguments) {
  if (const auto placed = place_bricks(context, "add-brick", arguments); !placed) return explain(placed.error());
  return plain_answer("volume add-brick: success\n", "volAddBrick", "Add Brick successful");
}

Explained<Answer> volume_replace_brick(Context& context, const Arguments& arguments) {
  return renew_replica(context, "replace-brick", arguments,
                       "GlusterFS refuses this on a Distribute volume. Use voldctl volume replace-brick.");
}

Explained<Answer> volume_reset_brick(Context& context, const Arguments& arguments) {
  return renew_replica(context, "reset-brick", arguments,
                       "To give a brick an empty disk, use voldctl volume replace-brick.");
}

Explained<Answer> log_rotate(Context& context, const Arguments& arguments) {
  if (const auto done = context.run("volume", "log", arguments); !done) return explain(done.error());
  return plain_answer("volume log-rotate: success\n", "volLogRotate", "log rotate successful");
}

}  // namespace voldfs::ctl::gluster
