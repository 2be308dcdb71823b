#pragma once

#include <string>

#include "mgmt/api/api_request.h"
#include "mgmt/control/reconciler.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Serves `voldctl doctor`. Every node examines itself, and the node that was asked compares their reports.
// Any thread; it has no state of its own.
class DoctorHandler {
 public:
  DoctorHandler(const Node& node, const Reconciler& reconciler, std::string version)
      : node_(node), reconciler_(reconciler), version_(std::move(version)) {}

  HttpReply get_doctor(const ApiRequest& request) const;
  HttpReply get_local_doctor(const ApiRequest& request) const;

 private:
  Json local_report() const;

  const Node& node_;
  const Reconciler& reconciler_;
  const std::string version_;  // of this program
};

}  // namespace voldfs::mgmt
