#include "brick/server/state/mount_reports.h"

#include "brick/base/status/status.h"
#include "brick/base/text/json_input.h"
#include "brick/wire/mount_report.h"

namespace voldfs::server {

Result<void> MountReports::take(std::string_view json, int64_t now_ms) {
  status::MountReport report;
  if (json.size() > wire::kMountReportBytesMax || !status::read_value(parse_json_or_null(json, kSmallJson), report) ||
      report.client.empty())
    return fail(EPROTO);
  const MutexLock lock(mutex_);
  std::erase_if(by_client_, [now_ms](const auto& each) { return each.second.expires_ms <= now_ms; });
  if (by_client_.size() >= kMountsMax && !by_client_.contains(report.client)) return fail(EUSERS);
  report.origin = {};  // Unknown fields might be nested so deeply that the brick's status could not be read.
  by_client_[report.client] = {dump_json(status::written(report)), now_ms + wire::kMountReportTermMs};
  return {};
}

std::vector<status::MountReport> MountReports::current(int64_t now_ms) const {
  std::vector<status::MountReport> reports;
  const MutexLock lock(mutex_);
  for (const auto& [client, held] : by_client_) {
    if (now_ms < held.expires_ms) status::read_value(parse_json_or_null(held.json, kSmallJson), reports.emplace_back());
  }
  return reports;
}

}  // namespace voldfs::server
