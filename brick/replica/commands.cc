#include "brick/replica/commands.h"

#include <system_error>

#include <spdlog/spdlog.h>

#include <nlohmann/json.hpp>

#include "brick/base/text/json_input.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/status.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

namespace {

// Returns the voter id of the replica that `field` names, which must be in sync and respond. Returns none if the
// command has no such field.
Explained<Id> named_voter(const ReplicaParts& parts, Primary& primary, const nlohmann::json& command,
                          const char* field) {
  if (!command.contains(field)) return Id{};
  const auto id = command[field].is_string() ? Id::parse(command[field].get<std::string>()) : std::nullopt;
  if (!id) return explain(std::string("The field \"") + field + "\" must be the id of a replica.");
  if (const Id& self = parts.directory.identity().replica; is_same_replica(*id, self)) return self;
  for (const MemberState& member : primary.membership().members())
    if (member.peer.replica == *id && member.can_take_over()) return member.peer.voter;
  return explain("The replica " + id->uuid() + " is not in sync. Wait until it is healed, or specify another replica.");
}

Explained<void> promote(const ReplicaParts& parts) {
  if (parts.copy == nullptr)
    return explain("An arbiter stores no files and cannot be promoted. Promote a data replica.");
  if (parts.copy->journal().state().condition == Condition::kUnusable)
    return explain(
        "This replica is empty or only partly healed. Promote another replica, or copy the files from this one "
        "manually.");
  if (parts.copy->tree().metadata_watch().is_erased())
    return explain("Files in this replica's .voldfs directory were removed or replaced. Promote another replica.");
  if (parts.serves() || parts.roles->secondary().has_link())
    return explain(
        "The replica set has a primary, so a promotion would cause a split brain. Shut down the other replicas "
        "first.");
  return parts.voter.force_promote();
}

Explained<void> start_verification(const ReplicaParts& parts, Primary& primary, const nlohmann::json& command) {
  const auto source = named_voter(parts, primary, command, "source");
  if (!source) return explain(source.error());
  if (primary.best_successor().is_none())
    return explain("No other replica is in sync. Try again when a replica has been healed.");
  if (!primary.verifier().request(*source))
    return explain("A verification is already running. Wait until it has finished.");
  return {};
}

Explained<void> hand_over(const ReplicaParts& parts, Primary& primary, const nlohmann::json& command) {
  const auto named = named_voter(parts, primary, command, "to");
  if (!named) return explain(named.error());
  const Id successor = named->is_none() ? primary.best_successor() : *named;
  if (successor.is_none()) return explain("No other replica is in sync. Try again when a replica has been healed.");
  if (successor != parts.directory.identity().replica) primary.request_step_down({"it was asked to", successor});
  return {};
}

Explained<void> lower_minimum(Primary& primary, const nlohmann::json& command) {
  const auto value = command.find("value");
  if (value == command.end() || !value->is_number_unsigned() || *value < 1 || *value > kReplicasMax)
    return explain("The field \"value\" must be a number of replicas, 1 or more.");
  primary.membership().lower_minimum(value->get<uint32_t>());
  return {};
}

// Fills in the missing paths. A heal does not look up the path of a file that it saves without a warning.
std::vector<QuarantineEntry> with_paths(const Tree& tree, std::vector<QuarantineEntry> entries) {
  std::vector<InodeKey> keys;
  for (const QuarantineEntry& entry : entries)
    if (entry.path.empty()) keys.push_back(entry.inode);
  const std::vector<std::string> paths = paths_of(tree, keys);
  auto path = paths.begin();
  for (QuarantineEntry& entry : entries)
    if (entry.path.empty()) entry.path = *path++;
  return entries;
}

Explained<nlohmann::json> manage_quarantine(const ReplicaParts& parts, bool discards, const nlohmann::json& command) {
  if (parts.copy == nullptr) return explain("An arbiter stores no files, so it has no quarantine.");
  const auto id = command.value("id", nlohmann::json(""));
  if (!id.is_string()) return explain("The field \"id\" must be a string.");
  const store::RootScope root;
  Quarantine& quarantine = parts.copy->quarantine();
  if (discards) {
    const bool is_forced = command.value("force", nlohmann::json()) == true;
    if (!is_forced && quarantine.may_hold_last_copy(id.get<std::string>()))
      return explain(
          "This entry may contain the only intact copy of the file. Restore the entry and compare it with the file, "
          "and then discard it with `force`.");
    // Discarding an open entry accepts a damaged copy as it is. That is refused during a heal, which relies on it.
    const bool also_open = is_forced && (parts.copy->is_exact() || !parts.roles->secondary().has_link());
    const auto done = quarantine.discard(id.get<std::string>(), also_open);
    if (done) return nlohmann::json::object();
    if (done.error().code == EBUSY)
      return explain(
          "The file has not been repaired on this replica. Wait for the repair. To accept the damaged copy as it "
          "is, discard the entry with `force` while no heal is running.");
    return explain("The entry cannot be discarded: " + std::generic_category().message(done.error().code) + ".");
  }
  nlohmann::json entries = nlohmann::json::array();
  size_t bytes = 0;
  for (const auto& entry : with_paths(parts.copy->tree(), quarantine.list(id.get<std::string>(), kEntriesListedMax))) {
    if (bytes < kEntriesListedBytesMax)
      bytes += dump_json(entries.emplace_back(status::written(describe_entry(entry)))).size();
  }
  return nlohmann::json{{"entries", std::move(entries)}};
}

Explained<void> change_roles(const ReplicaParts& parts, const std::string& name, const nlohmann::json& command) {
  if (name == "promote") return promote(parts);
  const std::shared_ptr<Primary> primary = parts.primary();
  if (!primary) return explain("This replica is not the primary of its replica set. Try again.");
  if (name == "verify") return start_verification(parts, *primary, command);
  if (name == "hand-over") return hand_over(parts, *primary, command);
  if (name == "min-in-sync") return lower_minimum(*primary, command);
  if (name != "heal")
    return explain("This voldbrick does not know the command \"" + name + "\". Upgrade voldfs on its server.");
  primary->membership().retry_heals();
  return {};
}

Explained<nlohmann::json> dispatch_command(const ReplicaParts& parts, std::string_view json) {
  const auto command = parse_json(json, kSmallJson, "The command");
  if (!command) return explain(command.error());
  const auto field = command->find("command");
  if (field == command->end() || !field->is_string()) return explain("The field \"command\" must be a string.");
  const auto name = field->get<std::string>();
  if (name == "list-quarantine") return manage_quarantine(parts, false, *command);
  spdlog::info("replica_command command={:?}", name);
  if (name == "discard") return manage_quarantine(parts, true, *command);
  return change_roles(parts, name, *command).map([] { return nlohmann::json::object(); });
}

}  // namespace

std::string run_command(const ReplicaParts& parts, std::string_view json) {
  const auto answer = dispatch_command(parts, json);
  return dump_json(answer ? *answer : nlohmann::json{{"error", answer.error()}});
}

}  // namespace voldfs::replica
