#include "mgmt/api/quota_metrics.h"

#include "brick/base/status/operation_metrics.h"
#include "mgmt/host/quota_survey.h"

namespace voldfs::mgmt {

std::string quota_metrics(const ClusterState& state) {
  constexpr uint32_t kTimeoutMs = 1'000;
  Exposition text("voldfs_cluster_quota_", "");
  for (const auto& [name, survey] : survey_quotas(state, kTimeoutMs)) {
    const std::string volume = label("volume", name);
    text.add("counting", "Whether a brick of the volume is counting, so that usage may be wrong.", survey.is_counting,
             volume);
    for (const QuotaStatus& quota : survey.quotas) {
      const std::string labels = volume + "," + label("path", quota.path);
      text.add("used_bytes", "Usage of the directory.", quota.bytes.used, labels);
      text.add("used_objects", "Files and directories in the directory's tree.", quota.objects.used, labels);
      if (quota.bytes.hard != 0) {
        text.add("limit_bytes", "Hard limit of the usage.", quota.bytes.hard, labels);
        text.add("soft_limit_bytes", "Soft limit of the usage.", quota.bytes.soft(), labels);
      }
      if (quota.objects.hard != 0) {
        text.add("limit_objects", "Hard limit of files and directories.", quota.objects.hard, labels);
        text.add("soft_limit_objects", "Soft limit of files and directories.", quota.objects.soft(), labels);
      }
    }
  }
  return text.take();
}

}  // namespace voldfs::mgmt
