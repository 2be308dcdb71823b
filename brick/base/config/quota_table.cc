#include "brick/base/config/quota_table.h"

#include <spdlog/fmt/fmt.h>

#include <charconv>
#include <nlohmann/json.hpp>
#include <unordered_set>

namespace voldfs {
namespace {

// A quota is one string of six words, because ten thousand objects would not fit into a map.
std::optional<Quota> parse_quota_row(std::string_view rest) {
  const auto next_word = [&rest] {
    const std::string_view word = rest.substr(0, rest.find(' '));
    rest.remove_prefix(std::min(word.size() + 1, rest.size()));
    return word;
  };
  const auto read = [&](auto& value, uint64_t max) {
    const std::string_view word = next_word();
    const auto [end, error] = std::from_chars(word.begin(), word.end(), value);
    return error == std::errc() && end == word.end() && value <= max;
  };
  Quota quota;
  if (!read(quota.number, kUncounted - 1)) return std::nullopt;
  quota.directory = Id::parse(next_word()).value_or(Id{});
  for (QuotaLimit* limit : {&quota.bytes, &quota.objects})
    if (!read(limit->hard, kQuotaLimitMax) || !read(limit->soft_percent, 100)) return std::nullopt;
  if (!rest.empty() || quota.directory.is_none()) return std::nullopt;
  return (quota.number == kWholeVolume) == (quota.directory == kRootId) ? std::optional(quota) : std::nullopt;
}

}  // namespace

Explained<QuotaTable> QuotaTable::of_map(const nlohmann::json& map) try {
  const auto found = map.find("quotas");
  if (found == map.end()) return QuotaTable{};
  QuotaTable table{found->at("enabled"), found->at("generation"), found->at("soft_percent")};
  table.nests = found->value("nests", false);
  const nlohmann::json& rows = found->at("limits");
  if (table.generation == 0 || table.soft_percent == 0 || table.soft_percent > 100 || rows.size() > kQuotasMax)
    return explain("a value of \"quotas\" is out of range");
  std::unordered_set<Id> directories;
  for (const nlohmann::json& row : rows) {
    const auto quota = parse_quota_row(row.get_ref<const std::string&>());
    if (!quota || (!table.limits.empty() && quota->number <= table.limits.back().number) ||
        !directories.insert(quota->directory).second)
      return explain(fmt::format("limit {} of \"quotas\" is malformed or repeated", table.limits.size() + 1));
    table.limits.push_back(*quota);
  }
  return table;
} catch (const nlohmann::json::exception&) {
  return explain("a value of \"quotas\" is missing or has a wrong type");
}

nlohmann::json QuotaTable::to_json() const {
  nlohmann::json rows = nlohmann::json::array();
  for (const Quota& quota : limits)
    rows.push_back(fmt::format("{} {} {} {} {} {}", quota.number, quota.directory.hex(), quota.bytes.hard,
                               quota.bytes.soft_percent, quota.objects.hard, quota.objects.soft_percent));
  nlohmann::json table{
      {"enabled", enabled}, {"generation", generation}, {"soft_percent", soft_percent}, {"limits", std::move(rows)}};
  if (nests) table["nests"] = true;
  return table;
}

}  // namespace voldfs
