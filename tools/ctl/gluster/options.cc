#include <fmt/format.h>

#include <algorithm>

#include "brick/base/config/lock_timeout.h"
#include "mgmt/state/foreign_options.h"
#include "mgmt/state/option_aliases.h"
#include "tools/ctl/cluster/settings/quota_options.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/gluster/volume_view.h"

namespace voldfs::ctl::gluster {
namespace {

using ShownOptions = std::map<std::string, std::string>;

constexpr const char* kNoClusterOptions = "voldfs has no options of the whole cluster. Name a volume.";

// GlusterFS prints the defaults of these options without " (DEFAULT)".
constexpr std::string_view kUnmarkedDefaults[] = {kAllowOption.key,
                                                  "client.ssl",
                                                  "diagnostics.brick-log-level",
                                                  "diagnostics.client-log-level",
                                                  "features.quota",
                                                  "nfs.disable",
                                                  kWriteBehindOption.key,
                                                  "server.ssl",
                                                  "features.inode-quota",
                                                  "features.quota-deem-statfs",
                                                  kKeepaliveTime.key,
                                                  kKeepaliveInterval.key,
                                                  kKeepaliveCount.key};

std::string default_text(const std::string& key, const std::string& value) {
  if (key == kCountsOption || key == kLatencyOption) return "off";
  if (std::ranges::count(kUnmarkedDefaults, key) != 0) return value;
  return (value.empty() ? "(null)" : value) + " (DEFAULT)";
}

std::string stored_key(const std::string& shown) {
  return shown.substr(shown.starts_with(kOwnKeyPrefix) ? kOwnKeyPrefix.size() : 0);
}

// Tools ask for the op-version to learn which commands they may use.
Explained<ShownOptions> cluster_options(const std::string& key) {
  ShownOptions options;
  for (const std::string name : {"op-version", "max-op-version"}) {
    if (key == "all" || key == name || key == "cluster." + name)
      options["cluster." + name] = std::to_string(kOpVersion);
  }
  if (options.empty()) return explain(kNoClusterOptions);
  return options;
}

Explained<ShownOptions> volume_options(Context& context, const std::string& name, const std::string& key) {
  const auto volume = context.volume(name);
  if (!volume) return explain(volume.error());
  if (auto of_cluster = cluster_options(key); of_cluster && key != "all") return of_cluster;
  const auto result = context.run("volume", "get", {name, key});
  if (!result) return explain(result.error());
  const auto stored = options_with_quotas(volume->at("map"));
  auto options = result->at("options").get<ShownOptions>();
  if (key == "all") {
    for (const mgmt::OptionAlias& alias : mgmt::option_aliases())
      options.emplace(alias.key, *mgmt::value_in_effect(stored, alias.key));
    for (const mgmt::CheckedOption& checked : mgmt::checked_options())
      options.emplace(checked.key, *mgmt::value_in_effect(stored, checked.key));
    for (const char* each : {"features.quota", "features.inode-quota"})
      options.emplace(each, mgmt::value_in_effect(stored, each).value_or("off"));
  }
  for (auto& [each, value] : options) {
    const mgmt::OptionAlias* const alias = mgmt::find_alias(each);
    const bool is_derived = mgmt::value_in_effect({}, each).value_or(value) != value;
    if (!stored.contains(alias ? alias->option : each) && !is_derived) value = default_text(each, value);
  }
  return options;
}

}  // namespace

Explained<Answer> volume_get(Context& context, const Arguments& arguments) {
  static constexpr std::string_view kRow = "{:<40} {:<39}\n";
  const std::string key = stored_key(arguments[1]);
  const auto options = arguments[0] == "all" ? cluster_options(key) : volume_options(context, arguments[0], key);
  if (!options) return explain(options.error());
  Answer answer{fmt::format(kRow, "Option", "Value") + fmt::format(kRow, "------", "-----")};
  XmlElement& list = answer.xml.open("volGetopts").add("count", options->size());
  for (const auto& [each, value] : *options) {
    answer.text += fmt::format(kRow, each, value);
    list.open("Opt").add("Option", each).add("Value", value);
  }
  return answer;
}

Explained<Answer> volume_set(Context& context, const Arguments& arguments) {
  if (arguments[0] != "all") {
    Arguments words = arguments;
    for (size_t i = 1; i < words.size(); i += 2) words[i] = stored_key(words[i]);
    const auto report = context.report("volume", "set", words);
    if (!report) return explain(report.error());
    if (arguments[0] == "help") return plain_answer(report->text, "volSet", report->text);
  } else if (arguments != Arguments{"all", "cluster.op-version", std::to_string(kOpVersion)}) {
    return explain(kNoClusterOptions);
  }
  return plain_answer("volume set: success\n", "volSet", "Set volume successful");
}

Explained<Answer> volume_reset(Context& context, const Arguments& arguments) {
  if (arguments[0] == "all") return explain(kNoClusterOptions);
  Arguments words = arguments;
  if (words.size() > 1) words[1] = stored_key(words[1]);
  if (const auto done = context.run("volume", "reset", words); !done) return explain(done.error());
  return plain_answer("volume reset: success: reset volume successful\n", "volReset", "reset volume successful");
}

}  // namespace voldfs::ctl::gluster
