#include "brick/replica/commands.h"

#include <spdlog/spdlog.h>

#include <nlohmann/json.hpp>

#include "brick/base/json_input.h"

namespace voldfs::replica {

namespace {

// The voter of a replica that is in sync and answers. None: the command has no such field.
Explained<Id> named_voter(const ReplicaParts& parts, Primary& primary, const nlohmann::json& command,
                          const char* field) {
  if (!command.contains(field)) return Id{};
  const auto id = command[field].is_string() ? Id::parse(command[field].get<std::string>()) : std::nullopt;
  if (!id) return explain(std::string("The field \"") + field + "\" must be the id of a replica.");
  if (const Id& self = parts.directory.identity().replica; is_same_replica(*id, self)) return self;
  for (const MemberState& member : primary.membership().members())
    if (member.peer.replica == *id && member.can_succeed()) return member.peer.voter;
  return explain("The replica " + id->uuid() + " is not in sync: wait until it is healed, or name another one.");
}

Explained<void> promote(const ReplicaParts& parts) {
  if (parts.copy == nullptr) return explain("An arbiter has no files: promote a data replica.");
  if (parts.copy->journal().state().condition == Condition::kUnusable)
    return explain("This replica is blank or partly healed: promote another one, or copy its files by hand.");
  if (parts.serves() || parts.roles->secondary().has_link())
    return explain("The set has a primary, and a promotion would split it. Turn the other replicas off first.");
  return parts.voter.force_promote();
}

Explained<void> start_verification(const ReplicaParts& parts, Primary& primary, const nlohmann::json& command) {
  const auto source = named_voter(parts, primary, command, "source");
  if (!source) return explain(source.error());
  if (primary.best_successor().is_none()) return explain("No other replica is in sync: try again when one is healed.");
  if (!primary.verifier().request(*source)) return explain("A verification is running already: wait for its end.");
  return {};
}

Explained<void> hand_over(const ReplicaParts& parts, Primary& primary, const nlohmann::json& command) {
  const auto named = named_voter(parts, primary, command, "to");
  if (!named) return explain(named.error());
  const Id successor = named->is_none() ? primary.best_successor() : *named;
  if (successor.is_none()) return explain("No other replica is in sync: try again when one is healed.");
  if (successor != parts.directory.identity().replica) primary.request_retirement({"it was asked to", successor});
  return {};
}

Explained<void> lower_minimum(Primary& primary, const nlohmann::json& command) {
  const auto value = command.find("value");
  if (value == command.end() || !value->is_number_unsigned() || *value < 1 || *value > kReplicasMax)
    return explain("The field \"value\" must be a number of replicas, 1 or more.");
  primary.membership().lower_minimum(value->get<uint32_t>());
  return {};
}

Explained<void> dispatch_command(const ReplicaParts& parts, std::string_view json) {
  const auto command = parse_json(json, kSmallJson, "The command");
  if (!command) return explain(command.error());
  const auto field = command->find("command");
  if (field == command->end() || !field->is_string()) return explain("The field \"command\" must be a text.");
  const auto name = field->get<std::string>();
  spdlog::info("replica_command command={:?}", name);
  if (name == "promote") return promote(parts);
  const std::shared_ptr<Primary> primary = parts.primary();
  if (!primary) return explain("This replica is not the primary of its set: try again.");
  if (name == "verify") return start_verification(parts, *primary, *command);
  if (name == "hand-over") return hand_over(parts, *primary, *command);
  if (name == "min-in-sync") return lower_minimum(*primary, *command);
  if (name != "heal") return explain("This voldbrick does not know the command \"" + name + "\": update it.");
  primary->membership().retry_heals();
  return {};
}

}  // namespace

std::string run_command(const ReplicaParts& parts, std::string_view json) {
  const Explained<void> done = dispatch_command(parts, json);
  return done ? "{}" : dump_json({{"error", done.error()}});
}

}  // namespace voldfs::replica
