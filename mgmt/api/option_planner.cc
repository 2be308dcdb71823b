#include "mgmt/api/option_planner.h"

#include <fmt/format.h>

#include <algorithm>

#include "brick/base/text/user_text.h"
#include "mgmt/host/access_status.h"
#include "mgmt/state/option_aliases.h"
#include "mgmt/state/option_input.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {

namespace {

using OptionKeys = std::vector<std::string>;

// This and draft_reset() fill in the plan, and return the keys of its command.
Explained<OptionKeys> draft_set(const Json& request, OptionPlan& plan) {
  auto settings = resolve_options(request.value("options", OptionValues()));
  if (!settings) return explain(settings.error());
  plan.command["options"] = settings->values;
  plan.notes = std::move(settings->notes);
  OptionKeys keys;
  for (const auto& [key, value] : settings->values) keys.push_back(key);
  return keys;
}

Explained<OptionKeys> draft_reset(const Json& request, const OptionValues& stored, OptionPlan& plan) {
  if (!request.contains("keys")) return explain("The command is malformed: the field \"keys\" is missing.");
  auto keys = request.at("keys").get<OptionKeys>();
  if (keys.size() == 1 && ascii_lower(keys.front()) == "all") keys.clear();
  for (std::string& key : keys) {
    if (stored.contains(key)) continue;  // a later release may have set it
    auto resolved = resolve_option_key(key);
    if (!resolved) return explain(resolved.error());
    key = std::move(*resolved);
  }
  plan.command["keys"] = keys;
  return keys;
}

uint32_t format_needed(const OptionKeys& keys, const OptionValues& stored) {
  uint32_t format = 0;
  for (const std::string& key : keys) {
    const bool has_alias = std::ranges::any_of(
        option_aliases(), [&](const OptionAlias& alias) { return alias.option == key && stored.contains(alias.key); });
    format = std::max(format, has_alias ? kFormatOfAccess : format_of_option(key));
  }
  return format;
}

// A brick that does not answer is no obstacle: shutting a client out must not wait for it. voldctl reports it.
Explained<void> check_bricks_heed(const Volume& volume, const OptionValues& after) {
  OptionKeys keys = access_rules(after);
  for (const char* key : {kOwnerUidOption.key, kOwnerGidOption.key}) {
    if (option_value(after, key) != option_value({}, key)) keys.emplace_back(key);
  }
  std::erase_if(keys, [&](const std::string& key) { return after.at(key) == option_value(volume.map.options, key); });
  if (keys.empty()) return {};
  return check_no_older_brick(volume, ask_volume(volume), fmt::format("would ignore {}", fmt::join(keys, ", ")));
}

// Names the changes of access that the keys themselves do not show.
void note_access_changes(const OptionValues& before, const OptionValues& after, const OptionKeys& keys,
                         OptionPlan& plan) {
  const OptionKeys rules = access_rules(after);
  for (const std::string& key : access_rules(before)) {
    if (std::ranges::count(rules, key) == 0 && std::ranges::count(keys, key) == 0)
      plan.notes.push_back(fmt::format("This lifts the access rule {} {}.", key, before.at(key)));
  }
  if (kEncryptionOption.in(after) == EncryptionChoice::kRequired &&
      kEncryptionOption.in(before) != EncryptionChoice::kRequired)
    plan.notes.emplace_back("Encryption is required now, which locks out programs that cannot encrypt.");
}

}  // namespace

Explained<OptionPlan> plan_options(const ClusterState& state, const BrickPlanner& planner, const Json& request) {
  const std::string name = request.value("volume", "");
  const VolumePtr volume = state.volume(name);
  const OptionValues stored = volume ? volume->map.options : OptionValues();
  const bool is_set = request.at("op") == "volume-set";
  OptionPlan plan{request, {}};
  const auto keys = is_set ? draft_set(request, plan) : draft_reset(request, stored, plan);
  if (!keys) return explain(keys.error());

  const uint32_t format = format_needed(*keys, stored);
  if (format != 0) {
    if (!volume) return explain(no_volume(name));
    if (auto known = planner.check_peers_know(state, format); !known) return explain(known.error());
    plan.command["voters"] = state.voter_numbers();
  }
  if (format >= kFormatOfAccess) {
    plan.command["op"] = is_set ? "options-set" : "options-reset";
    plan.command.emplace("volume_id", volume->map.volume.uuid());
  }
  if (!volume) return plan;  // the leader's state may be newer, so the log decides

  const auto after = dry_run(state, plan.command);
  if (!after) return explain(after.error());
  if (auto heeded = check_bricks_heed(*volume, (*after)->map.options); !heeded) return explain(heeded.error());
  note_access_changes(stored, (*after)->map.options, *keys, plan);
  return plan;
}

}  // namespace voldfs::mgmt
