#include "mgmt/api/membership_handler.h"

#include "brick/base/text/user_text.h"
#include "mgmt/api/replies.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

HttpReply MembershipHandler::get_token(const ApiRequest&) const {
  return json_reply({{"token", to_hex(node_.secret())},
                     {"api_token", node_.credentials().token},
                     {"authority", node_.credentials().tls->authority_pem()}});
}

HttpReply MembershipHandler::get_backup(const ApiRequest&) const {
  auto backup = node_.backup();
  if (backup) (*backup)["known"] = known_field(node_);
  return result_reply(backup);
}

HttpReply MembershipHandler::post_probe(const ApiRequest& request) const {
  const Json& body = request.body;
  const std::string token(trim_blanks(body.value("token", "")));
  return change_reply(body, node_.probe({body.at("address"), body.at("port").get<uint16_t>(), token,
                                         body.value("replace", ""), body.value("witness", false)}));
}

HttpReply MembershipHandler::post_recover(const ApiRequest& request) const {
  const Json& body = request.body;
  return change_reply(body, node_.recover(body.at("lost").get<std::vector<std::string>>(), body.value("id", "")));
}

HttpReply MembershipHandler::post_restore(const ApiRequest& request) const {
  const Json& body = request.body;
  return change_reply(body, node_.restore_backup(body.at("backup"), body.value("as", ""), body.value("id", "")));
}

HttpReply MembershipHandler::get_ping(const ApiRequest&) const {
  const ConsensusStatus log = node_.log().status();
  return json_reply({{"node", known_field(node_)},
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

HttpReply MembershipHandler::post_local_probe(const ApiRequest& request) const {
  return result_reply(node_.answer_probe(request.body));
}

HttpReply MembershipHandler::post_local_addresses(const ApiRequest& request) const {
  node_.learn_addresses(request.body.at("peers"));
  return json_reply({{"ok", true}});
}

HttpReply MembershipHandler::post_local_renew(const ApiRequest& request) const {
  return result_reply(node_.renew_peer(request.body));
}

HttpReply MembershipHandler::change_reply(const Json& request, const Explained<Json>& result) const {
  return json_reply(with_retry_doubt(node_, request, result ? *result : Json{{"error", result.error()}}),
                    result ? 200 : 409);
}

}  // namespace voldfs::mgmt
