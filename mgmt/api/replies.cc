#include "mgmt/api/replies.h"

#include "brick/base/text/json_input.h"
#include "mgmt/util/webhook_url.h"

namespace voldfs::mgmt {

HttpReply json_reply(const Json& json, int status) { return {status, dump_json(json) + "\n", "application/json"}; }

HttpReply error_reply(int status, std::string sentence) { return json_reply({{"error", std::move(sentence)}}, status); }

HttpReply result_reply(const Explained<Json>& result) {
  return result ? json_reply(*result) : error_reply(409, result.error());
}

Json known_field(const Node& node) {
  const Knowledge knowledge = node.knowledge();
  const Identity me = node.identity();
  return {{"node", me.node.uuid()}, {"name", me.name}, {"quorum", knowledge.led}, {"age_ms", knowledge.age_ms}};
}

std::string state_field(const ApiRequest& request, const ClusterState& state) {
  if (request.http.local || request.http.node || state.webhooks.empty())
    return state.public_text(request.query("volume"));
  ClusterState shown = state;
  shown.webhooks.clear();
  for (const std::string& url : state.webhooks) shown.webhooks.insert(without_password(url));
  return shown.public_text(request.query("volume"));
}

Json with_retry_doubt(const Node& node, const Json& request, Json result) {
  const auto id = Id::parse(request.value("id", ""));
  const bool again = request.value("again", false);
  if (!again || result.value("ok", false) || (id && node.state()->result_of(*id))) return result;
  if (!result.value("in_doubt", false))
    result["error"] =
        "The reply to an earlier attempt was lost, so the change may or may not take effect. The last attempt "
        "failed: " +
        result.value("error", "");
  result["in_doubt"] = true;
  return result;
}

}  // namespace voldfs::mgmt
