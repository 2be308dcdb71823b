#include "mgmt/state/cluster_commands.h"
#include "mgmt/state/option_aliases.h"
#include "mgmt/state/volume_edits.h"

namespace voldfs::mgmt {

namespace {

// volume-set and volume-reset must refuse what earlier releases have refused, because their log entries are replayed
// here. Entries from before kFormatOfGrowth have no "voters".
Explained<void> check_option_format(ClusterState& state, const Json& command, const std::string& key) {
  const uint32_t format = format_of_option(key);
  if (format == 0) return {};
  if (format == kFormatOfGrowth && command.contains("voters")) return require_format(state, command, format);
  if (!known_option(key)) return explain(no_option(key));
  return explain("There is no option " + key + ". `voldctl volume set help` lists them.");
}

Json publish_options(ClusterState& state, Volume changed) {
  // Before that format, a peer may apply this entry without knowing of aliases.
  if (state.commands_format >= kFormatOfAccess) drop_stale_aliases(changed.map.options);
  const bool already = changed.map.options == state.volume(changed.map.name)->map.options;
  publish(state, std::move(changed));
  return done(already);
}

}  // namespace

// {volume, voters?, options: {KEY: VALUE}}: all of them or none.
Explained<Json> OptionCommands::volume_set(ClusterState& state, const Json& command) {
  const auto volume = volume_at(state, command);
  if (!volume) return explain(volume.error());
  Volume changed = **volume;
  const Json& options = command.at("options");
  if (!options.is_object() || options.empty()) return explain("No option was given.");
  for (const auto& [key, value] : options.items()) {
    if (auto known = check_option_format(state, command, key); !known) return explain(known.error());
    auto canonical = check_option(key, value.get<std::string>());
    if (!canonical) return explain(canonical.error());
    changed.map.options[key] = *canonical;
  }
  return publish_options(state, std::move(changed));
}

// {volume, voters?, keys: [KEY]}: empty: all of them.
Explained<Json> OptionCommands::volume_reset(ClusterState& state, const Json& command) {
  const auto volume = volume_at(state, command);
  if (!volume) return explain(volume.error());
  Volume changed = **volume;
  const Json& keys = command.at("keys");
  if (keys.empty()) changed.map.options.clear();
  for (const Json& key : keys) {
    const auto name = key.get<std::string>();
    if (auto known = check_option_format(state, command, name); !known) return explain(known.error());
    changed.map.options.erase(name);
  }
  return publish_options(state, std::move(changed));
}

// {volume, volume_id, voters, options: {KEY: VALUE}}
Explained<Json> OptionCommands::options_set(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command, kFormatOfAccess);
  if (!volume) return explain(volume.error());
  for (const auto& [key, value] : command.at("options").get<OptionValues>())
    store_option(volume->map.options, key, value);
  return publish_options(state, std::move(*volume));
}

// {volume, volume_id, voters, keys: [KEY]}
Explained<Json> OptionCommands::options_reset(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command, kFormatOfAccess);
  if (!volume) return explain(volume.error());
  for (const Json& key : command.at("keys")) erase_option(volume->map.options, key.get<std::string>());
  return publish_options(state, std::move(*volume));
}

}  // namespace voldfs::mgmt
