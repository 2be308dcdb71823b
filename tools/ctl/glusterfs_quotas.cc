#include "tools/ctl/glusterfs_quotas.h"

#include <algorithm>
#include <set>

#include "brick/base/config/quota_table.h"
#include "brick/base/text/user_text.h"

namespace voldfs::ctl {
namespace {

// One word of bash, on one line.
std::string bash_word(std::string_view text) {
  const auto is_plain = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '/' || c == '.' || c == '_' || c == '-';
  };
  if (std::ranges::all_of(text, is_plain)) return std::string(text);
  std::string word = "$'";
  for (const unsigned char c : text) {
    if (c < ' ' || c > '~' || c == '\'' || c == '\\') word += fmt::format("\\x{:02x}", c);
    else word += static_cast<char>(c);
  }
  return word + "'";
}

std::string exact_size_text(uint64_t size) {
  constexpr std::array kUnits{"B", "KB", "MB", "GB", "TB", "PB"};
  size_t unit = 0;
  for (; size != 0 && size % 1024 == 0 && unit + 1 < kUnits.size(); ++unit) size /= 1024;
  return std::to_string(size) + kUnits.at(unit);
}

// Empty: nothing is in the way.
std::string obstacle_to_quota(const std::string& path, uint64_t limit, const std::set<std::string>& kept) {
  if (!is_utf8(path)) return "its path is not UTF-8";
  if (limit == 0 || limit > kQuotaLimitMax) return "its limit is out of range";
  return kept.size() < kQuotasMax || kept.contains(path)
             ? ""
             : fmt::format("a volume can have at most {} quotas", kQuotasMax);
}

}  // namespace

std::string restoring_commands(const std::string& brick, std::vector<GlusterfsQuota> quotas) {
  if (quotas.empty()) return "";
  std::ranges::stable_sort(quotas, {}, &GlusterfsQuota::directory);
  std::string commands =
      "The GlusterFS quotas are not carried over. These commands set them on the new volume:\n"
      "  voldctl volume quota VOLUME enable\n";
  std::string lost;
  std::set<std::string> kept;
  for (const GlusterfsQuota& quota : quotas) {
    const std::string path = quota.directory == brick ? "/" : quota.directory.substr(brick.size());
    std::string words = quota.counts_objects
                            ? fmt::format("limit-objects {} {}", bash_word(path), quota.limit)
                            : fmt::format("limit-usage {} {}", bash_word(path), exact_size_text(quota.limit));
    if (quota.soft_percent >= 1 && quota.soft_percent <= 100) words += fmt::format(" {}%", quota.soft_percent);
    if (const std::string obstacle = obstacle_to_quota(path, quota.limit, kept); !obstacle.empty()) {
      lost += fmt::format("  {}: {}\n", words, obstacle);
      continue;
    }
    kept.insert(path);
    commands += "  voldctl volume quota VOLUME " + words + "\n";
  }
  return lost.empty() ? commands : commands + "These limits cannot be set:\n" + lost;
}

}  // namespace voldfs::ctl
