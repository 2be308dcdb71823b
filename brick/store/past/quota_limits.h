#pragma once

#include <algorithm>
#include <vector>

#include "brick/base/config/quota_table.h"
#include "brick/wire/message.h"
#include "brick/wire/snapshot.h"
#include "brick/wire/steps.h"

namespace voldfs::store::past {

// Adds wire::kXattrQuotaLimits to the xattr list of a directory's state, if the directory has a quota.
inline void append_quota_limits(std::vector<std::byte>& xattrs, const QuotaTable& table, const Id& directory) {
  const auto quota = std::ranges::find(table.limits, directory, &Quota::directory);
  if (quota == table.limits.end()) return;
  const wire::QuotaLimits limits{quota->bytes.hard, quota->objects.hard, quota->bytes.soft_percent,
                                 quota->objects.soft_percent};
  wire::append_xattr(xattrs, wire::kXattrQuotaLimits, wire::bytes_of(limits));
}

}  // namespace voldfs::store::past
