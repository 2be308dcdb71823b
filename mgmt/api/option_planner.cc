#include <fmt/format.h>

#include <algorithm>

#include "brick/base/config/lock_timeout.h"
#include "brick/base/text/user_text.h"
#include "mgmt/api/proposal.h"
#include "mgmt/host/access_status.h"
#include "mgmt/state/foreign_options.h"
#include "mgmt/state/option_aliases.h"
#include "mgmt/state/option_input.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {

namespace {

using OptionKeys = std::vector<std::string>;

auto missing_field(const std::string& key) {
  return explain("The command is malformed: the field \"" + key + "\" is missing.");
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
Explained<void> check_bricks_heed(Proposal& proposal, const OptionValues& after) {
  const Volume& volume = *proposal.volume;
  OptionKeys keys = access_rules(after);
  for (const char* key : {kOwnerUidOption.key, kOwnerGidOption.key}) {
    if (option_value(after, key) != option_value({}, key)) keys.emplace_back(key);
  }
  std::erase_if(keys, [&](const std::string& key) { return after.at(key) == option_value(volume.map.options, key); });
  if (keys.empty()) return {};
  proposal.ask_volume();
  return check_no_older_brick(volume, proposal.live, fmt::format("would ignore {}", fmt::join(keys, ", ")));
}

// Names the changes of access that the keys themselves do not show.
void note_access_changes(const OptionValues& before, const OptionValues& after, const OptionKeys& keys,
                         std::vector<std::string>& notes) {
  const OptionKeys rules = access_rules(after);
  for (const std::string& key : access_rules(before)) {
    if (std::ranges::count(rules, key) == 0 && std::ranges::count(keys, key) == 0)
      notes.push_back(fmt::format("This removes the access rule {} {}.", key, before.at(key)));
  }
  if (kEncryptionOption.in(after) == EncryptionChoice::kRequired &&
      kEncryptionOption.in(before) != EncryptionChoice::kRequired)
    notes.emplace_back("Encryption is required, so old bricks and mounts that do not support TLS cannot connect.");
}

// Several options make the lock timeout, so it may not be what the user expects.
void note_lock_timeout(const OptionValues& before, const OptionValues& after, const OptionKeys& keys,
                       std::vector<std::string>& notes) {
  const std::string own = kLockTimeoutOption.key, seconds = *value_in_effect(after, own);
  const auto is_part = [&](const std::string& key) {
    return key == own || key == kTcpUserTimeoutKey || key.starts_with("server.keepalive-");
  };
  const bool is_plain = std::ranges::count(keys, own) != 0 && option_value(after, own) == seconds;
  if (!is_plain && (std::ranges::any_of(keys, is_part) || seconds != value_in_effect(before, own)))
    notes.push_back(fmt::format("A mount that stops responding keeps its locks for {} s ({}).", seconds, own));
}

// voldctl changes the quotas first, and the option only remembers how the limit was written.
Explained<void> check_soft_limit(const Volume& volume, const OptionValues& changes) {
  const auto limit = changes.find(kSoftLimitKey);
  const QuotaTable& quotas = volume.map.quotas;
  if (limit == changes.end() || !quotas.enabled || parse_soft_limit(limit->second) == quotas.soft_percent) return {};
  return explain(
      fmt::format("Use `voldctl volume quota {} default-soft-limit` to change this option.", volume.map.name));
}

auto snapshots_stay_on() {
  return explain(
      fmt::format("{} cannot be disabled. To remove the overhead of snapshots, delete all of them and reset {}.",
                  kSnapshotsOption, kSnapshotKeepOption));
}

// Only EnableSnapshots turns them on, because it also makes the servers' key.
Explained<void> check_snapshot_options(const Volume& volume, const OptionValues& changes) {
  const std::optional<bool> wanted = kHasSnapshotsOption.stored(changes);
  if (kHasSnapshotsOption.in(volume.map.options)) return wanted == false ? snapshots_stay_on() : Explained<void>();
  if (wanted != true && option_value(changes, kSnapshotKeepOption) == kScheduleOption.default_value) return {};
  return explain(fmt::format(
      "Snapshots are not enabled for this volume. To enable them, run `voldctl snapshot create NAME {0}` or "
      "`voldctl snapshot config {0} keep SCHEDULE`.",
      volume.map.name));
}

// Commits the oldest form of command that can carry `changes`. Fails if a peer does not know that form, or if a running
// brick would ignore a new access rule or owner.
template <class Oldest, class Newer>
Explained<Json> propose_options(Proposal& proposal, const auto& changes, const OptionKeys& keys) {
  if (!proposal.request.volume.has_value()) return missing_field("volume");
  Oldest oldest{*proposal.request.volume, changes};
  const VolumePtr volume = proposal.volume = proposal.state->volume(oldest.volume);
  const uint32_t format = format_needed(keys, volume ? volume->map.options : OptionValues());
  if (format != 0) {
    if (!volume) return explain(no_volume(oldest.volume));
    if (auto known = proposal.check_peers_know(format); !known) return explain(known.error());
    oldest.voters = proposal.state->voter_numbers();
  }
  Json entry = proposal.body;
  entry.update(format < kFormatOfAccess ? proposal.entry(oldest) : proposal.entry(Newer{proposal.change(), changes}));
  if (volume) {  // otherwise the leader's state may be newer, so the log decides
    const auto after = proposal.dry_run(entry);
    if (!after) return explain(after.error());
    if (auto heeded = check_bricks_heed(proposal, (*after)->map.options); !heeded) return explain(heeded.error());
    note_access_changes(volume->map.options, (*after)->map.options, keys, proposal.notes);
    note_lock_timeout(volume->map.options, (*after)->map.options, keys, proposal.notes);
  }
  return proposal.commit_within_limits(entry);
}

}  // namespace

Explained<Json> VolumeSet::propose(Proposal& proposal) {
  auto settings = resolve_options(proposal.request.options.value_or({}));
  if (!settings) return explain(settings.error());
  proposal.notes = std::move(settings->notes);
  if (const VolumePtr target = proposal.state->volume(proposal.request.volume.value_or(""))) {
    if (auto checked = check_soft_limit(*target, settings->values); !checked) return explain(checked.error());
    if (auto checked = check_snapshot_options(*target, settings->values); !checked) return explain(checked.error());
    keep_twins_in_step(settings->values, target->map.options);
  }
  OptionKeys keys;
  for (const auto& [key, value] : settings->values) keys.push_back(key);
  return propose_options<VolumeSet, OptionsSet>(proposal, settings->values, keys);
}

Explained<Json> VolumeReset::propose(Proposal& proposal) {
  if (!proposal.request.keys.has_value()) return missing_field("keys");
  const VolumePtr target = proposal.state->volume(proposal.request.volume.value_or(""));
  OptionKeys named = *proposal.request.keys;
  if (named.size() == 1 && ascii_lower(named.front()) == "all") named.clear();
  for (std::string& key : named) {
    if (target && target->map.options.contains(key)) continue;  // a later release may have set it
    auto resolved = resolve_option_key(key);
    if (!resolved) return explain(resolved.error());
    key = std::move(*resolved);
  }
  if (target && kHasSnapshotsOption.in(target->map.options)) {
    if (std::ranges::count(named, kSnapshotsOption) != 0) return snapshots_stay_on();
    if (named.empty() && option_value(target->map.options, kSnapshotKeepOption) != kScheduleOption.default_value)
      proposal.notes.emplace_back("This disables the snapshot schedule. Existing snapshots are kept.");
  }
  if (target) add_twins(named, target->map.options);
  return propose_options<VolumeReset, OptionsReset>(proposal, named, named);
}

}  // namespace voldfs::mgmt
