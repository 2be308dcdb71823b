#pragma once

#include <string>

#include "mgmt/api/api_request.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

HttpReply json_reply(const Json& json, int status = 200);
HttpReply error_reply(int status, std::string sentence);
// An error has the status 409.
HttpReply result_reply(const Explained<Json>& result);

// The field "known" of a reply: which node answers, and how fresh its state is.
Json known_field(const Node& node);
// The field "state" of a reply, as text. The query parameter "volume" selects as in ClusterState::public_text().
// A reader that has only the API token does not get the passwords of webhooks.
std::string state_field(const ApiRequest& request, const ClusterState& state);

// Adds "in_doubt" to the failed `result` of a retry, unless the log itself has refused the command. voldctl retries by
// itself when an answer is lost, and sets "again" in `request`. The first attempt may then have succeeded.
Json with_retry_doubt(const Node& node, const Json& request, Json result);

}  // namespace voldfs::mgmt
