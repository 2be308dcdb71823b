#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>

#include "brick/base/config/quota_table.h"
#include "brick/base/text/user_text.h"
#include "mgmt/host/task_status.h"
#include "mgmt/state/foreign_options.h"
#include "mgmt/util/refusals.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/gluster/volume_view.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl::gluster {
namespace {

constexpr std::string_view kUsageHead =
    "                  Path                   Hard-limit  Soft-limit      Used  Available  "
    "Soft-limit exceeded? Hard-limit exceeded?";
constexpr std::string_view kObjectsHead =
    "                  Path                   Hard-limit   Soft-limit      Files       Dirs     Available  "
    "Soft-limit exceeded? Hard-limit exceeded?";

Answer quota_answer(const std::string& text, XmlElement xml = cli_output()) {
  xml.add("cliOp", "volQuota");
  return {text, std::move(xml)};
}

Answer quota_failure(const Arguments& arguments, std::string reason) {
  constexpr int kOpErrno = 30800;
  if (reason == mgmt::quotas_are_off(arguments[0])) reason = "Quota is disabled, please enable quota";
  if (reason == "Volume " + arguments[0] + " is not started.")
    reason = "Volume is stopped, start volume before executing quota command.";
  Answer answer = quota_answer("", cli_output(-1, kOpErrno, reason));
  answer.error_text = "quota command failed : " + reason + "\n";
  answer.xml_exit_code = arguments[1].starts_with("list") ? 2 : 0;
  answer.exit_code = std::max(answer.xml_exit_code, 1);
  return answer;
}

// Returns the line of the text, and adds the element to `list`.
std::string quota_row(const Json& quota, bool of_objects, XmlElement& list) {
  const Json& gauge = quota.at(of_objects ? "objects" : "bytes");
  const uint64_t hard = gauge.at("hard_limit"), soft = gauge.at("soft_limit"), used = gauge.at("used"),
                 available = gauge.at("available"), files = quota.at("files"), directories = quota.at("directories");
  const std::string path = quota.at("path"), percent = gauge.at("soft_percent").dump() + "%";
  const std::string above_soft = gauge.at("soft_exceeded") == true ? "Yes" : "No";
  const std::string full = gauge.at("hard_exceeded") == true ? "Yes" : "No";
  XmlElement& limit = list.open("limit").add("path", path).add("hard_limit", hard);
  limit.add("soft_limit_percent", percent).add("soft_limit_value", soft);
  if (of_objects) limit.add("file_count", files).add("dir_count", directories).add("available", available);
  else limit.add("used_space", used).add("avail_space", available);
  limit.add("sl_exceeded", above_soft).add("hl_exceeded", full);
  if (of_objects)
    return fmt::format("{:<40} {:>9} {:>9}({}) {:>10} {:>9} {:>11} {:>15} {:>20}\n", mgmt::printable(path), hard,
                       percent, soft, files, directories, available, above_soft, full);
  return fmt::format("{:<40} {:>7} {:>7}({}) {:>8} {:>7} {:>15} {:>20}\n", mgmt::printable(path), bytes_text(hard),
                     percent, bytes_text(soft), bytes_text(used), bytes_text(available), above_soft, full);
}

// voldfs knows no usage of a directory without a limit.
std::string unlimited_row(const std::string& path, bool of_objects, XmlElement& list) {
  XmlElement& limit = list.open("limit").add("path", path);
  limit.add("hard_limit", "N/A").add("soft_limit_percent", "N/A").add("soft_limit_value", "N/A");
  if (of_objects) limit.add("file_count", "N/A").add("dir_count", "N/A").add("available", "N/A");
  else limit.add("used_space", "N/A").add("avail_space", "N/A");
  limit.add("sl_exceeded", "N/A").add("hl_exceeded", "N/A");
  return fmt::format("{0:<40} {1:>6} {1:>10} {1:>14}{2} {1:>9} {1:>15} {1:>18}\n", mgmt::printable(path), "N/A",
                     of_objects ? "       N/A" : "");
}

Answer quota_listing(const Arguments& arguments, const Json& result) {
  const bool of_objects = arguments[1] == "list-objects";
  if (result.at("quotas").empty() && arguments.size() == 2) {
    const auto none = fmt::format("No {}quota configured on volume {}", of_objects ? "inode " : "", arguments[0]);
    return quota_answer("quota: " + none + "\n", cli_output(-1, 0, none));
  }
  const std::string_view head = of_objects ? kObjectsHead : kUsageHead;
  Answer answer{fmt::format("{}\n{}\n", head, std::string(head.size(), '-'))};
  XmlElement& list = answer.xml.open("volQuota");
  for (const Json& quota : result.at("quotas")) answer.text += quota_row(quota, of_objects, list);
  for (const Json& other : result.at("unlisted")) {
    const std::string path = other.at("path");
    const char* const error =
        result.at("silent").empty() ? "No such file or directory" : "Transport endpoint is not connected";
    if (other.at("found") == true) answer.text += unlimited_row(path, of_objects, list);
    else answer.error_text += fmt::format("{:<40} {}\n", mgmt::printable(path), error);
  }
  return answer;
}

// A size or a count as GlusterFS reads it, whose units are bytes in any letter case. Nothing: it would refuse the text.
std::optional<uint64_t> glusterfs_amount(std::string_view text, bool is_size) {
  constexpr std::string_view kUnits[] = {"b", "kb", "mb", "gb", "tb", "pb"};
  text = trim_blanks(text);
  if (text.starts_with('+')) text.remove_prefix(1);
  const std::string_view digits = text.substr(0, text.find_first_not_of(is_size ? "0123456789." : "0123456789"));
  long double number = 0;
  const auto [end, error] = std::from_chars(digits.begin(), digits.end(), number);
  if (error != std::errc() || end != digits.end()) return std::nullopt;
  if (digits != text) {
    const auto* const unit = std::ranges::find(kUnits, ascii_lower(text.substr(digits.size())));
    if (!is_size || unit == std::end(kUnits)) return std::nullopt;
    number *= static_cast<long double>(uint64_t{1} << (10 * (unit - std::begin(kUnits))));
  }
  return number >= 1 && number <= INT64_MAX ? std::optional(static_cast<uint64_t>(number)) : std::nullopt;
}

// Writes the amounts that GlusterFS takes as voldctl does, which refuses those that may be mistakes. Others stay.
Arguments with_plain_amounts(Context& context, Arguments words) {
  const bool is_size = words[1] == "limit-usage", is_limit = is_size || words[1] == "limit-objects";
  const size_t percent_at = is_limit ? 4 : words[1] == "default-soft-limit" ? 2 : SIZE_MAX;
  if (percent_at < words.size()) {
    const auto percent = mgmt::parse_soft_limit(words[percent_at]);
    if (!percent) return words;  // it may be the unit of "10 GiB"
    if (percent == 1U && words[percent_at] != "1" && words[percent_at] != "1%") context.note("The soft limit is 1%.");
    words[percent_at] = std::to_string(*percent);
  }
  if (const auto amount = is_limit && words.size() > 3 ? glusterfs_amount(words[3], is_size) : std::nullopt) {
    if (*amount > kQuotaLimitMax) context.note(fmt::format("The limit is {}, the most in voldfs.", kQuotaLimitMax));
    words[3] = fmt::format("{}{}", std::min(*amount, kQuotaLimitMax), is_size ? "B" : "");
  }
  return words;
}

// These actions of GlusterFS set the option of their name.
bool sets_option(const Arguments& arguments) {
  const std::string& action = arguments[1];
  return arguments.size() == 3 && (action == "alert-time" || action == "soft-timeout" || action == "hard-timeout" ||
                                   (action == "default-soft-limit" && mgmt::parse_soft_limit(arguments[2])));
}

Explained<Json> set_quota_option(Context& context, const Arguments& arguments) {
  auto volume = context.volume(arguments[0]);
  if (!volume) return volume;
  if (reconfigured_options(*volume)["features.quota"] != "on") return explain(mgmt::quotas_are_off(arguments[0]));
  return context.run("volume", "set", {arguments[0], "features." + arguments[1], arguments[2]});
}

Explained<Answer> run_quota_verb(Context& context, const Arguments& arguments, const std::string& feature) {
  const std::string& action = arguments[1];
  const Arguments plain = with_plain_amounts(context, arguments);
  const auto result =
      sets_option(arguments) ? set_quota_option(context, arguments) : context.run("volume", "quota", plain);
  if (context.is_misused) return context.misused();
  if (!result) return quota_failure(arguments, result.error());
  if (action.starts_with("list")) return quota_listing(arguments, *result);
  if (action == "enable" && result->at("result").value("already", false))
    return quota_failure(arguments, feature + " is already enabled");
  return quota_answer("volume quota : success\n");
}

}  // namespace

Explained<Answer> volume_quota(Context& context, const Arguments& arguments) {
  return run_quota_verb(context, arguments, "Quota");
}

Explained<Answer> volume_inode_quota(Context& context, const Arguments& arguments) {
  return arguments[1] == "enable" ? run_quota_verb(context, arguments, "Inode Quota") : context.misused();
}

}  // namespace voldfs::ctl::gluster
