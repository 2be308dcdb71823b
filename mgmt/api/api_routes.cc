#include <voldfs_openapi.h>  // made of openapi.json

#include "brick/base/json_input.h"
#include "brick/base/user_text.h"
#include "mgmt/api/api.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/state/options.h"
#include "mgmt/util/refusals.h"
#include "mgmt/api/request_fields.h"
#include "mgmt/util/secret.h"
#include "mgmt/util/webhook_url.h"

// Which request goes where, and who may make it; the answers that need nothing but the state.

namespace voldfs::mgmt {

namespace {

HttpReply reply(const Json& json, int status = 200) { return {status, dump_json(json) + "\n", "application/json"}; }
HttpReply error_reply(int status, std::string sentence) { return reply({{"error", std::move(sentence)}}, status); }
HttpReply outcome(const Explained<Json>& result) { return result ? reply(*result) : error_reply(409, result.error()); }

std::optional<std::string> only_of(const HttpRequest& request) {
  const auto found = request.query.find("volume");
  return found == request.query.end() ? std::nullopt : std::optional(found->second);
}

// A restore carries a whole state, and so may the command that a node forwards to the leader.
const JsonLimits& body_limits(std::string_view path) {
  return path == "/v1/restore" || path.starts_with("/v1/local/") ? kStateRequestJson : kRequestJson;
}

// Readers who have only the API token do not get the passwords of webhooks.
std::string state_text_for(const HttpRequest& request, const ClusterState& state) {
  if (request.local || request.node || state.webhooks.empty()) return state.public_text(only_of(request));
  ClusterState shown = state;
  shown.webhooks.clear();
  for (const std::string& url : state.webhooks) shown.webhooks.insert(without_password(url));
  return shown.public_text(only_of(request));
}

// Whether the path is of the pattern, in which {name} stands for one part.
bool fits(std::string_view pattern, std::string_view path, std::string& name) {
  const size_t open = pattern.find('{');
  if (open == std::string_view::npos) return pattern == path;
  const std::string_view rest = pattern.substr(pattern.find('}') + 1);
  if (!path.starts_with(pattern.substr(0, open)) || !path.ends_with(rest) || path.size() <= open + rest.size())
    return false;
  name = path.substr(open, path.size() - open - rest.size());
  return name.find('/') == std::string::npos;
}

}  // namespace

// Every path and method; mgmt/openapi.json describes those that are not for nodes among themselves.
const std::vector<Api::Route>& Api::routes() {
  using Access = Api::Access;
  static const std::vector<Route> table = {
      {"GET", "/healthz", Access::kRead, &Api::get_health},
      {"GET", "/metrics", Access::kRead, &Api::get_metrics},
      {"GET", "/v1/openapi.json", Access::kRead, &Api::get_openapi},
      {"GET", "/v1/state", Access::kRead, &Api::get_state},
      {"GET", "/v1/status", Access::kRead, &Api::get_status},
      {"GET", "/v1/peers", Access::kRead, &Api::get_peers},
      {"GET", "/v1/volumes", Access::kRead, &Api::get_volumes},
      {"GET", "/v1/volume-names", Access::kRead, &Api::get_volume_names},
      {"GET", "/v1/volumes/{name}", Access::kRead, &Api::get_volume},
      {"GET", "/v1/volumes/{name}/map", Access::kRead, &Api::get_map},
      {"GET", "/v1/options", Access::kRead, &Api::get_options},
      {"GET", "/v1/events", Access::kRead, &Api::get_events},
      {"GET", "/v1/clients", Access::kRead, &Api::get_clients},
      {"GET", "/v1/doctor", Access::kRead, &Api::get_doctor},
      {"GET", "/v1/token", Access::kAdmin, &Api::get_token},
      {"GET", "/v1/backup", Access::kAdmin, &Api::get_backup},
      {"POST", "/v1/commands", Access::kAdmin, &Api::post_command},
      {"POST", "/v1/peers/probe", Access::kAdmin, &Api::post_probe},
      {"POST", "/v1/peers/recover", Access::kAdmin, &Api::post_recover},
      {"POST", "/v1/restore", Access::kAdmin, &Api::post_restore},
      {"POST", "/v1/logs/rotate", Access::kAdmin, &Api::post_rotate},
      {"GET", "/v1/local/ping", Access::kNodes, &Api::get_ping},
      {"GET", "/v1/local/bricks", Access::kNodes, &Api::get_local_bricks},
      {"GET", "/v1/local/doctor", Access::kNodes, &Api::get_local_doctor},
      {"GET", "/v1/local/state", Access::kNodes, &Api::get_local_state},
      {"POST", "/v1/local/commit", Access::kNodes, &Api::post_local_commit},
      {"POST", "/v1/local/probe", Access::kNodes, &Api::post_local_probe},
      {"POST", "/v1/local/renew", Access::kNodes, &Api::post_local_renew},
      {"POST", "/v1/local/rotate", Access::kNodes, &Api::post_local_rotate},
      {"POST", "/v1/local/event", Access::kNodes, &Api::post_local_event},
      {"POST", "/v1/local/validate", Access::kNodes, &Api::post_local_validate},
  };
  return table;
}

HttpReply Api::handle(const HttpRequest& request) try {
  bool known_path = false;
  for (const Route& route : routes()) {
    Arguments arguments;
    if (!fits(route.path, request.path, arguments.name)) continue;
    known_path = true;
    if (request.method != route.method) continue;
    if (route.access == Access::kAdmin && !request.local && !request.node)
      return error_reply(403, "This is for root on a node, over " + node_.options().run_dir +
                                  "/voldmgmt.socket, and for who has the cluster's secret: voldctl --remote-host.");
    if (route.access == Access::kNodes && !request.node)
      return error_reply(403, "This is for nodes of the cluster among themselves.");
    if (request.method == "POST") {
      const JsonLimits& limits = body_limits(route.path);
      auto body = parse_json(request.body, limits, "The request's body");
      if (!body) return error_reply(request.body.size() > limits.size_max ? 413 : 400, body.error());
      if (!body->is_object()) return error_reply(400, "The request's body is not a JSON object.");
      if (route.access == Access::kAdmin) {
        if (const auto typed = check_request_fields(*body); !typed) return error_reply(400, typed.error());
      }
      arguments.body = std::move(*body);
    }
    if (route.access != Access::kNodes) node_.log().await_applied();
    return (this->*route.answer)(request, arguments);
  }
  return known_path ? error_reply(405, "There is no " + request.method + " of " + request.path + ".")
                    : error_reply(404, "There is nothing at " + request.path + ".");
} catch (const std::exception& error) {
  return error_reply(400, "The request is malformed: " + cause_of(error) + ".");
}

Json Api::known() const {
  const Knowledge knowledge = node_.knowledge();
  const Identity me = node_.identity();
  return {{"node", me.node.uuid()}, {"name", me.name}, {"quorum", knowledge.led}, {"age_ms", knowledge.age_ms}};
}

HttpReply Api::get_health(const HttpRequest&, const Arguments&) { return {200, "ok\n", "text/plain"}; }
HttpReply Api::get_metrics(const HttpRequest&, const Arguments&) {
  return {200, metrics(), "text/plain; version=0.0.4"};
}
HttpReply Api::get_openapi(const HttpRequest&, const Arguments&) { return {200, kOpenApi, "application/json"}; }
// The state is put together from texts that its volumes keep: a document of them all would be made and taken apart for
// nothing.
HttpReply Api::get_state(const HttpRequest& request, const Arguments&) {
  return {200, "{\"known\":" + known().dump() + ",\"state\":" + state_text_for(request, *node_.state()) + "}\n"};
}
HttpReply Api::get_status(const HttpRequest& request, const Arguments&) {
  const auto only = only_of(request);
  fault_point("status.begin");
  const std::string live = statuses_.run({node_.state(), only}, [&] { return dump_json(status(only)); }).get();
  return {200, "{\"known\":" + known().dump() + ",\"state\":" + state_text_for(request, *node_.state()) +
                   ",\"status\":" + live + "}\n"};
}
HttpReply Api::get_peers(const HttpRequest&, const Arguments&) {
  return reply({{"known", known()}, {"peers", Json::parse(node_.state()->public_text(""))["peers"]}});
}
HttpReply Api::get_volumes(const HttpRequest&, const Arguments&) {
  return reply({{"known", known()}, {"volumes", Json::parse(node_.state()->public_text())["volumes"]}});
}
HttpReply Api::get_volume_names(const HttpRequest&, const Arguments&) {
  Json names = Json::array();
  const auto state = node_.state();
  for (const auto& [name, volume] : state->volumes) names.push_back(name);
  return reply({{"known", known()}, {"names", std::move(names)}});
}

HttpReply Api::get_volume(const HttpRequest&, const Arguments& arguments) {
  const auto state = node_.state();
  if (!state->volume(arguments.name)) return error_reply(404, no_volume(arguments.name));
  return reply(
      {{"known", known()}, {"volume", Json::parse(state->public_text(arguments.name))["volumes"][arguments.name]}});
}

HttpReply Api::get_map(const HttpRequest&, const Arguments& arguments) {
  const auto found = node_.state()->volume(arguments.name);
  return found ? HttpReply{200, found->map.to_json(), "application/json"} : error_reply(404, no_volume(arguments.name));
}

HttpReply Api::get_options(const HttpRequest&, const Arguments&) {
  Json options = Json::array();
  for (const OptionInfo& option : option_table())
    options.push_back({{"key", option.key},
                       {"default", option.default_value},
                       {"range", range_of(option)},
                       {"meaning", option.meaning}});
  return reply({{"options", std::move(options)}});
}

HttpReply Api::get_events(const HttpRequest& request, const Arguments&) { return reply(events(request)); }
HttpReply Api::get_clients(const HttpRequest& request, const Arguments&) {
  return reply(clients(request.query.contains("volume") ? request.query.at("volume") : "all"));
}
HttpReply Api::get_doctor(const HttpRequest&, const Arguments&) { return reply(doctor()); }
HttpReply Api::get_token(const HttpRequest&, const Arguments&) {
  return reply({{"token", to_hex(node_.secret())},
                {"api_token", node_.credentials().token},
                {"authority", node_.credentials().tls->authority_pem()}});
}
HttpReply Api::get_backup(const HttpRequest&, const Arguments&) {
  auto backup = node_.backup();
  if (backup) (*backup)["known"] = known();
  return outcome(backup);
}

HttpReply Api::post_command(const HttpRequest&, const Arguments& arguments) { return reply(change(arguments.body)); }
// Of a change with a path of its own.
HttpReply Api::outcome_of(const Json& request, const Explained<Json>& result) const {
  return reply(after_earlier_try(request, result ? *result : Json{{"error", result.error()}}), result ? 200 : 409);
}
HttpReply Api::post_probe(const HttpRequest&, const Arguments& arguments) {
  const Json& body = arguments.body;
  const std::string token(trim_blanks(body.value("token", "")));
  return outcome_of(body, node_.probe({body.at("address"), body.at("port").get<uint16_t>(), token,
                                       body.value("replace", ""), body.value("witness", false)}));
}
HttpReply Api::post_recover(const HttpRequest&, const Arguments& arguments) {
  const Json& body = arguments.body;
  return outcome_of(body, node_.recover(body.at("lost").get<std::vector<std::string>>(), body.value("id", "")));
}
HttpReply Api::post_restore(const HttpRequest&, const Arguments& arguments) {
  const Json& body = arguments.body;
  return outcome_of(body, node_.restore_backup(body.at("backup"), body.value("as", ""), body.value("id", "")));
}
HttpReply Api::post_rotate(const HttpRequest&, const Arguments& arguments) {
  return reply(rotate_logs(arguments.body));
}

// Between nodes.
HttpReply Api::get_ping(const HttpRequest&, const Arguments&) {
  const ConsensusStatus log = node_.log().status();
  return reply({{"node", known()},
                {"version", node_.state()->version},
                {"leading", log.leading},
                {"voter", node_.identity().voter},
                {"votes", node_.log().is_voter()},
                {"blank", node_.log().is_empty()},
                {"commands_format", kCommandsFormat},
                {"log",
                 {{"last_term", log.last_term},
                  {"last_index", log.last_index},
                  {"trouble", node_.log().trouble()},
                  {"full", node_.log().is_disk_full()}}}});
}
HttpReply Api::get_local_bricks(const HttpRequest& request, const Arguments&) {
  return reply({{"bricks", local_bricks(only_of(request))}});
}
HttpReply Api::get_local_doctor(const HttpRequest&, const Arguments&) { return reply(local_doctor()); }
HttpReply Api::get_local_state(const HttpRequest&, const Arguments&) {
  return reply({{"state", node_.state()->to_json()}});
}
HttpReply Api::post_local_commit(const HttpRequest&, const Arguments& arguments) {
  return reply(node_.commit_here(arguments.body));
}
HttpReply Api::post_local_probe(const HttpRequest&, const Arguments& arguments) {
  return outcome(node_.answer_probe(arguments.body));
}
HttpReply Api::post_local_renew(const HttpRequest&, const Arguments& arguments) {
  return outcome(node_.renew_peer(arguments.body));
}
HttpReply Api::post_local_rotate(const HttpRequest&, const Arguments& arguments) {
  return reply(local_rotate(arguments.body));
}
HttpReply Api::post_local_event(const HttpRequest&, const Arguments& arguments) {
  events_.told(arguments.body);
  return reply(Json{{"ok", true}});
}
HttpReply Api::post_local_validate(const HttpRequest&, const Arguments& arguments) {
  return reply(local_validate(arguments.body));
}

}  // namespace voldfs::mgmt
