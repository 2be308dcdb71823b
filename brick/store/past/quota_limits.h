#pragma once

#include <algorithm>
#include <vector>

#include "brick/base/config/quota_table.h"
#include "brick/wire/message.h"
#include "brick/wire/snapshot.h"
#include "brick/wire/steps.h"

namespace voldfs::store::past {

// If the directory has a quota in `table`, appends its limits to `xattrs` as the attribute wire::kXattrQuotaLimits.
// `xattrs` is the list of extended attributes that is being saved with the directory's state for a snapshot.
//
// Quotas are stored in the volume configuration. Snapshots do not cover that configuration, and a quota is dropped from
// it when the directory is removed. The saved limits let a restore set the quota again.
inline void append_quota_limits(std::vector<std::byte>& xattrs, const QuotaTable& table, const Id& directory) {
  const auto quota = std::ranges::find(table.limits, directory, &Quota::directory);
  if (quota == table.limits.end()) return;
  const wire::QuotaLimits limits{quota->bytes.hard, quota->objects.hard, quota->bytes.soft_percent,
                                 quota->objects.soft_percent};
  wire::append_xattr(xattrs, wire::kXattrQuotaLimits, wire::bytes_of(limits));
}

}  // namespace voldfs::store::past
