#pragma once

#include "brick/base/background_thread.h"
#include "mgmt/control/events.h"
#include "mgmt/host/quota_survey.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// While this node leads, it makes an event of each quota that crosses a limit, and drops the quotas of removed
// directories. A new leader may repeat an event. It has a thread of its own, because bricks may be slow to answer.
class QuotaWatch {
 public:
  QuotaWatch(Node& node, Events& events);

 private:
  using Levels = std::map<Id, QuotaLevel>;  // by directory; without those that are within their limits

  void look();
  Levels report_crossings(QuotaBricks& bricks, QuotaSurvey survey, const Levels& before);
  void forget(const ClusterState& state, const dht::VolumeMap& map, const std::vector<Id>& removed);

  Node& node_;
  Events& events_;
  std::map<Id, Levels> levels_;  // by volume
  uint64_t looks_ = 0;
  BackgroundThread thread_;
};

}  // namespace voldfs::mgmt
