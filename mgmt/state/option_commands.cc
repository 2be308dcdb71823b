#include "mgmt/state/commands.h"
#include "mgmt/state/option_aliases.h"
#include "mgmt/state/volume_edits.h"

namespace voldfs::mgmt {

namespace {

// volume-set and volume-reset must refuse what earlier releases have refused, because their log entries are replayed
// here. Entries from before kFormatOfGrowth have no `voters`.
Explained<void> check_option_format(ClusterState& state, const Maybe<std::vector<uint64_t>>& voters,
                                    const std::string& key) {
  const uint32_t format = format_of_option(key);
  if (format == 0) return {};
  if (format == kFormatOfGrowth && voters.has_value()) return require_format(state, *voters, format);
  if (!known_option(key)) return explain(no_option(key));
  return explain("There is no option " + key + ". To list the options, run: voldctl volume set help.");
}

Json publish_options(ClusterState& state, Volume changed) {
  // Before that format, a peer may apply this entry without knowing of aliases.
  if (state.commands_format >= kFormatOfAccess) drop_stale_aliases(changed.map.options);
  const VolumePtr before = state.volume(changed.map.name);
  if (before->has_snapshots()) changed.map.options[kSnapshotsOption] = "on";          // no reset ends that
  if (!changed.migration.is_null()) set_stage(changed, stage_of(changed.migration));  // nor the mark of a migration
  const bool already = changed.map.options == before->map.options;
  publish(state, std::move(changed));
  return done(already);
}

}  // namespace

// Every release knows this and VolumeReset. They check their keys, and take none from after kFormatOfGrowth.
Explained<Json> VolumeSet::apply(ClusterState& state) const {
  const auto target = volume_at(state, volume);
  if (!target) return explain(target.error());
  Volume changed = **target;
  if (options.empty()) return explain("No option was specified.");
  for (const auto& [key, value] : options) {
    if (auto known = check_option_format(state, voters, key); !known) return explain(known.error());
    auto canonical = check_option(key, value);
    if (!canonical) return explain(canonical.error());
    changed.map.options[key] = *canonical;
  }
  return publish_options(state, std::move(changed));
}

Explained<Json> VolumeReset::apply(ClusterState& state) const {
  const auto target = volume_at(state, volume);
  if (!target) return explain(target.error());
  Volume changed = **target;
  if (keys.empty()) changed.map.options.clear();
  for (const std::string& name : keys) {
    if (auto known = check_option_format(state, voters, name); !known) return explain(known.error());
    changed.map.options.erase(name);
  }
  return publish_options(state, std::move(changed));
}

// This and OptionsReset take any key and value, because the proposer has checked them (option_input.h).
Explained<Json> OptionsSet::apply(ClusterState& state) const {
  auto target = volume_to_change(state, *this, kFormatOfAccess);
  if (!target) return explain(target.error());
  for (const auto& [key, value] : options) store_option(target->map.options, key, value);
  return publish_options(state, std::move(*target));
}

Explained<Json> OptionsReset::apply(ClusterState& state) const {
  auto target = volume_to_change(state, *this, kFormatOfAccess);
  if (!target) return explain(target.error());
  for (const std::string& key : keys) erase_option(target->map.options, key);
  return publish_options(state, std::move(*target));
}

}  // namespace voldfs::mgmt
