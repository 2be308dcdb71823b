#pragma once

#include "mgmt/api/api_request.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Answers the reads that need only this node's copy of the cluster state. Any thread; it has no state of its own.
class StateHandler {
 public:
  explicit StateHandler(const Node& node) : node_(node) {}

  HttpReply get_state(const ApiRequest& request) const;
  HttpReply get_peers(const ApiRequest& request) const;
  HttpReply get_volumes(const ApiRequest& request) const;
  HttpReply get_volume_names(const ApiRequest& request) const;
  HttpReply get_volume(const ApiRequest& request) const;
  HttpReply get_map(const ApiRequest& request) const;
  HttpReply get_options(const ApiRequest& request) const;
  HttpReply get_local_state(const ApiRequest& request) const;

 private:
  const Node& node_;
};

}  // namespace voldfs::mgmt
