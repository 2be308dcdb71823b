#pragma once

#include "mgmt/api/api_request.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Serves the routes by which nodes join, check on each other and recover, and those of backups.
// Any thread; it has no state of its own.
class MembershipHandler {
 public:
  explicit MembershipHandler(Node& node) : node_(node) {}

  HttpReply get_token(const ApiRequest& request) const;
  HttpReply get_backup(const ApiRequest& request) const;
  HttpReply post_probe(const ApiRequest& request) const;
  HttpReply post_recover(const ApiRequest& request) const;
  HttpReply post_restore(const ApiRequest& request) const;
  HttpReply get_ping(const ApiRequest& request) const;
  HttpReply post_local_probe(const ApiRequest& request) const;
  HttpReply post_local_addresses(const ApiRequest& request) const;
  HttpReply post_local_renew(const ApiRequest& request) const;

 private:
  HttpReply change_reply(const Json& request, const Explained<Json>& result) const;

  Node& node_;
};

}  // namespace voldfs::mgmt
