#include "tools/ctl/cluster/settings/option_verbs.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>

#include "brick/base/text/user_text.h"
#include "mgmt/host/access_status.h"
#include "mgmt/state/cluster_state.h"
#include "mgmt/state/foreign_options.h"
#include "mgmt/state/option_aliases.h"
#include "mgmt/state/option_input.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/settings/enforcement.h"
#include "tools/ctl/cluster/settings/quota_options.h"
#include "tools/ctl/cluster/status/volume_text.h"

namespace voldfs::ctl {
namespace {

Report option_help() {
  Json options = Json::array();
  for (const OptionInfo& option : kVolumeOptions)
    options.push_back({{"key", option.key},
                       {"default", option.default_value},
                       {"range", mgmt::range_of(option)},
                       {"meaning", option.meaning}});
  return {option_help_text(), {{"options", std::move(options)}}};
}

OptionValues stored_options(const Explained<Reading>& reading, const std::string& name) {
  if (!reading || !reading->state.at("volumes").contains(name)) return {};
  return reading->state.at("volumes").at(name).at("map").value("options", OptionValues());
}

// What the settings would store in a volume without options. Nothing if they are invalid, which the daemon reports.
OptionValues effect_of(const OptionValues& typed) {
  OptionValues stored;
  const mgmt::OptionSettings settings = mgmt::resolve_options(typed).value_or(mgmt::OptionSettings());
  for (const auto& [key, value] : settings.values) mgmt::store_option(stored, key, value);
  return stored;
}

bool concerns_access(const std::string& typed_key) {
  const std::string key = mgmt::resolve_option_key(typed_key).value_or("");
  const mgmt::OptionAlias* alias = mgmt::find_alias(key);
  return mgmt::is_access_option(alias ? alias->option : key);
}

bool is_write_protect(const std::string& typed_key) {
  return mgmt::resolve_option_key(typed_key).value_or("") == kWriteProtectOption.key;
}

bool requires_encryption(const OptionValues& options) {
  return kEncryptionOption.in(options) == EncryptionChoice::kRequired;
}

// The question before encryption is required. Empty if it is required already.
std::string encryption_warning(const Place& place, const std::string& name) {
  const auto reading = read_cluster(place, true, name);
  if (requires_encryption(stored_options(reading, name))) return "";
  std::string warning =
      "Once encryption is required, mounts and bricks running the first 0.1.0 release cannot connect, because they do "
      "not support it.";
  const auto hosts = reading ? mgmt::older_mounts(reading->status->bricks) : std::set<std::string>();
  if (!hosts.empty()) warning += fmt::format(" Such mounts are connected from {}.", fmt::join(hosts, ", "));
  return warning + " Do you want to continue?";
}

// The first use of a newer option raises the format of the cluster's log.
bool locks_out_older_nodes(const Place& place, const std::string& name, const OptionValues& options) {
  uint32_t format = 0;
  for (const auto& [key, value] : effect_of(options)) format = std::max(format, mgmt::format_of_option(key));
  if (format < mgmt::kFormatOfAccess) return false;
  const auto reading = read_cluster(place, false, name);
  return reading && reading->state.value("commands_format", uint32_t{0}) < format && runs_older_programs(place);
}

bool has_newest_map(const Json& volume, const status::Brick& live) {
  return *live.map_version == volume.at("map").at("version");
}

void await_access_options(const Place& place, const std::string& name, Report& report) {
  uint64_t writable = 0;
  for (const auto& [id, live] : await_enforcement(place, name, has_newest_map, report)) {
    if (*live.read_only) writable += *live.pinned_files;
  }
  if (writable != 0)
    add_note(report,
             fmt::format(
                 "Mounts on the servers have files open for writing with passthrough ({} in total). These files stay "
                 "writable until they are closed.",
                 writable));
}

// A brick that cannot be protected is no failure of the command: it serves as before.
void await_write_protection(const Place& place, const std::string& name, Report& report) {
  const status::Bricks bricks = await_enforcement(place, name, has_newest_map, report);
  const auto reading = read_cluster(place, false, name);
  if (!reading || !reading->state.at("volumes").contains(name)) return;
  const Json& map = reading->state.at("volumes").at(name).at("map");
  for (const Json& brick : instances_in(map)) {
    if (const std::string why = missing_protection_text(map, live_in(bricks, brick)); !why.empty())
      add_note(report, host_and_path(brick) + ": " + why);
  }
}

// voldmgmt takes the option of the soft limit only with the value that the quotas have.
Explained<Json> set_with_soft_limit(const Place& place, const std::string& name, const OptionValues& options) {
  const auto set = [&] { return change_cluster(place, mgmt::VolumeSet{name, options}); };
  const OptionValues effect = effect_of(options);
  if (!effect.contains(mgmt::kSoftLimitKey)) return set();
  const auto former = apply_soft_limit(place, name, effect.at(mgmt::kSoftLimitKey));
  if (!former) return explain(former.error());
  auto result = set();
  if (result || !*former || apply_soft_limit(place, name, std::to_string(**former))) return result;
  return explain(result.error() + " However, the new soft limit has been applied to the quotas.");
}

}  // namespace

Explained<Report> set_options(const Place& place, const VerbLine& line) {
  if (line.has("help")) return option_help();
  const std::string name = line["NAME"];
  OptionValues options;
  for (size_t i = 0; i < line.all("KEY").size(); ++i) options[line.all("KEY")[i]] = line.all("VALUE")[i];
  if (!place.script && requires_encryption(effect_of(options))) {
    const std::string warning = encryption_warning(place, name);
    if (!warning.empty() && !confirm(place, warning)) return declined("volume set");
  }
  if (!place.script && ::isatty(STDIN_FILENO) != 0 && locks_out_older_nodes(place, name, options) &&
      !confirm(
          place,
          "After this change, servers running a release that lacks this option cannot join the cluster. Do you want "
          "to continue?"))
    return declined("volume set");
  auto report = changed("set", name, set_with_soft_limit(place, name, options));
  if (report && std::ranges::any_of(options, [](const auto& option) { return concerns_access(option.first); }))
    await_access_options(place, name, *report);
  if (report && std::ranges::any_of(options, [](const auto& option) { return is_write_protect(option.first); }))
    await_write_protection(place, name, *report);
  return report;
}

Explained<Report> reset_options(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"];
  Arguments keys = line.all("KEY");
  if (keys.size() == 1 && ascii_lower(keys[0]) == "all") keys.clear();  // as an older voldmgmt takes it
  const OptionValues all = keys.empty() ? stored_options(read_cluster(place, false, name), name) : OptionValues();
  const bool changes_access = !mgmt::access_rules(all).empty() || std::ranges::any_of(keys, concerns_access);
  const auto is_soft_limit = [](const std::string& key) {
    return mgmt::resolve_option_key(key).value_or("") == mgmt::kSoftLimitKey;
  };
  auto report = changed("reset", name, change_cluster(place, mgmt::VolumeReset{name, keys}));
  if (report && (all.contains(mgmt::kSoftLimitKey) || std::ranges::any_of(keys, is_soft_limit))) {
    const auto applied = apply_soft_limit(place, name, *mgmt::value_in_effect({}, mgmt::kSoftLimitKey));
    if (!applied) {
      add_note(*report, "The default soft limit of the quotas could not be reset. " + applied.error());
      report->exit_code = kExitPartial;
    }
  }
  if (report && changes_access) await_access_options(place, name, *report);
  if (report && (all.contains(kWriteProtectOption.key) || std::ranges::any_of(keys, is_write_protect)))
    await_write_protection(place, name, *report);
  return report;
}

Explained<Report> get_options(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"], key = line["KEY"];
  auto reading = read_cluster(place, false, name);
  if (!reading) return explain(reading.error());
  const OptionValues stored = stored_options(reading, name);
  const auto volumes = take_one_volume(*reading, name);
  if (!volumes) return explain("volume get: " + volumes.error());
  OptionValues in_force = options_with_quotas(volumes->at(name).at("map"));
  in_force[kWriteProtectOption.key] = wants_write_protection(volumes->at(name).at("map")) ? "on" : "off";
  OptionValues shown;
  if (line.has("all") || ascii_lower(key) == "all") {
    shown = stored;
    for (const OptionInfo& option : kVolumeOptions) shown.emplace(option.key, "");
    for (auto& [each, value] : shown) value = *mgmt::value_in_effect(in_force, each);
  } else {
    const std::string resolved = mgmt::resolve_option_key(key).value_or(key);
    const mgmt::ForeignOptions* foreign = mgmt::find_foreign_option(resolved);
    const auto value = mgmt::value_in_effect(in_force, resolved);
    if (!value && !foreign) return explain("volume get: " + mgmt::no_option(key));
    shown[resolved] = value.value_or(foreign && foreign->true_value ? foreign->true_value : "");
  }
  std::string text = "Option                                   Value\n------                                   -----\n";
  for (const auto& [each, value] : shown) text += fmt::format("{:<40} {}\n", each, value);
  Report report = report_of(*reading, text, {{"options", shown}});
  note_options_without_effect(shown, report);
  return report;
}

void note_options_without_effect(const Json& options, Report& report) {
  std::vector<std::string> keys;
  for (const auto& [key, value] : options.items()) {
    const bool shows_quotas = (key.ends_with("quota") || key.ends_with("deem-statfs")) && value == "on";
    if (mgmt::find_foreign_option(key) && !shows_quotas) keys.push_back(key);
  }
  if (keys.empty()) return;
  add_note(report, fmt::format("These options have no effect in voldfs: {}.", fmt::join(keys, ", ")));
  report.json["without_effect"] = std::move(keys);
}

}  // namespace voldfs::ctl
