#pragma once

#include "mgmt/api/api_request.h"
#include "mgmt/control/reconciler.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Rotates the log files of bricks. Any thread; it has no state of its own.
class RotationHandler {
 public:
  RotationHandler(const Node& node, const Reconciler& reconciler) : node_(node), reconciler_(reconciler) {}

  // The body is {volume, brick?}. Every node rotates the logs of its own bricks.
  HttpReply post_rotate(const ApiRequest& request) const;
  // The body is {bricks: [ID]}.
  HttpReply post_local_rotate(const ApiRequest& request) const;

 private:
  Json rotate_everywhere(const Json& request) const;
  Json rotate_here(const Json& request) const;

  const Node& node_;
  const Reconciler& reconciler_;
};

}  // namespace voldfs::mgmt
