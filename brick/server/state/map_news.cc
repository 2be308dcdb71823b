#include "brick/server/state/map_news.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "brick/base/text/json_input.h"

namespace voldfs::server {

bool MapNews::is_urgent(std::string_view map) {
  nlohmann::json document = parse_json_or_null(map, kSmallJson);
  if (!document.is_object()) return true;
  Parts now;
  now.version = dump_json(std::exchange(document["version"], nullptr));
  if (nlohmann::json& quotas = document["quotas"]; quotas.is_object() && !quotas["limits"].empty())
    now.limits = dump_json(std::exchange(quotas["limits"], nullptr));
  document.erase("checksum");
  document.erase("mac");
  now.rest = dump_json(document);
  const MutexLock lock(mutex_);
  const Parts before = std::exchange(last_, now);
  if (before.rest != now.rest || before.limits.empty() != now.limits.empty()) return true;
  return before.limits == now.limits && before.version != now.version;
}

}  // namespace voldfs::server
