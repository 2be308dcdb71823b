#include "mgmt/api/command_handler.h"

#include <map>

#include "mgmt/api/kept_port.h"
#include "mgmt/api/option_planner.h"
#include "mgmt/api/quota_planner.h"
#include "mgmt/api/replica_planner.h"
#include "mgmt/api/replies.h"
#include "mgmt/api/secret_planner.h"
#include "mgmt/api/task_planner.h"
#include "mgmt/host/brick_questions.h"
#include "mgmt/host/older_programs.h"
#include "mgmt/member/backup.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/webhook_url.h"

namespace voldfs::mgmt {

namespace {

constexpr auto kSlotTimeout = std::chrono::seconds(10);
constexpr uint32_t kAskReleasesMs = 1000;

// Only then does a command's result speak of older releases.
bool runs_older_programs(const ClusterState& state) {
  return has_older_programs(ask_bricks(contacts_of(state, "all"), kAskReleasesMs));
}

}  // namespace

// Returns null for an unknown command, and for those that only nodes may give.
CommandHandler::Executor CommandHandler::find_executor(std::string_view op) {
  static const std::map<std::string_view, Executor> executors = {
      {"volume-create", &CommandHandler::create_volume},
      {"volume-create-replicated", &CommandHandler::create_volume},
      {"volume-add-replicas", &CommandHandler::change_replicas},
      {"volume-remove-replicas", &CommandHandler::change_replicas},
      {"volume-replace-replica", &CommandHandler::change_replicas},
      {"volume-stop-replica", &CommandHandler::change_replicas},
      {"volume-add-brick", &CommandHandler::add_bricks},
      {"volume-set-weight", &CommandHandler::set_weights},
      {"volume-rebalance-start", &CommandHandler::change_task},
      {"volume-rebalance-stop", &CommandHandler::change_task},
      {"volume-remove-brick-start", &CommandHandler::change_task},
      {"volume-remove-brick-force", &CommandHandler::change_task},
      {"volume-remove-brick-stop", &CommandHandler::change_task},
      {"volume-remove-brick-commit", &CommandHandler::change_task},
      {"volume-replace-brick-start", &CommandHandler::change_task},
      {"volume-replace-brick-force", &CommandHandler::change_task},
      {"volume-start", &CommandHandler::commit},
      {"volume-stop", &CommandHandler::commit},
      {"volume-delete", &CommandHandler::commit},
      {"volume-set", &CommandHandler::change_options},
      {"volume-reset", &CommandHandler::change_options},
      {"volume-rotate-secret", &CommandHandler::rotate_secret},
      {"volume-rotate-secret-finish", &CommandHandler::rotate_secret},
      {"volume-quota", &CommandHandler::change_quota},
      {"volume-rename", &CommandHandler::commit},
      {"peer-remove", &CommandHandler::commit},
      {"peer-set-address", &CommandHandler::set_peer_address},
      {"peer-set-role", &CommandHandler::commit},
      {"webhook-add", &CommandHandler::commit},
      {"webhook-remove", &CommandHandler::commit},
  };
  const auto found = executors.find(op);
  return found == executors.end() ? nullptr : found->second;
}

HttpReply CommandHandler::post_command(const ApiRequest& request) {
  Json command = request.body;
  command.erase("again");
  return json_reply(with_retry_doubt(node_, request.body, execute(command)));
}

HttpReply CommandHandler::post_local_commit(const ApiRequest& request) {
  return json_reply(node_.commit_here(request.body));
}

HttpReply CommandHandler::post_local_validate(const ApiRequest& request) const {
  const Json& body = request.body;
  return json_reply(body.contains("returning") ? look_for_bricks(body.at("returning")) : planner_.validate_here(body));
}

Json CommandHandler::execute(const Json& command) {
  const std::string op = command.at("op");
  const Executor executor = find_executor(op);
  if (!executor) return refused_command("There is no command \"" + op + "\".");
  if (op == "webhook-add") {
    if (auto url = parse_webhook_url(command.value("url", "")); !url) return refused_command(url.error());
  }
  if (!slots_.try_acquire_for(kSlotTimeout))
    return refused_command("Too many changes at once on this node. Nothing was changed; try again in a moment.");
  struct Slot {
    decltype(slots_)& slots;
    ~Slot() { slots.release(); }
  } const slot{slots_};
  // A retry of a committed command is not validated again, because its own bricks would be in the way.
  if (auto before = node_.result_of(command.at("id").get<std::string>())) return std::move(*before);
  fault_point("change.begin");
  return (this->*executor)(command);
}

// A command that this node's state refuses passes here. The leader's state may be newer, so the log decides.
Explained<void> CommandHandler::check_limits_after(const Json& command) const {
  ClusterState trial = *node_.state();
  if (!trial.apply(command).value("ok", false)) return {};
  return check_limits(trial, command);
}

Json CommandHandler::commit(const Json& command) {
  if (auto within = check_limits_after(command); !within) return refused_command(within.error());
  return node_.commit(command);
}

Json CommandHandler::create_volume(const Json& command) {
  const auto planned = planner_.plan_volume(command);
  fault_point("create.planned");
  return commit_plan(planned);
}

Json CommandHandler::add_bricks(const Json& command) { return commit_plan(planner_.plan_added_bricks(command)); }

Json CommandHandler::change_replicas(const Json& command) {
  return commit_plan(ReplicaPlanner(node_, planner_).plan(command));
}

// A plan's "notes" for the user and its "wanted_port" are not for the log.
Json CommandHandler::commit_plan(Explained<Json> planned) {
  if (!planned) return refused_command(planned.error());
  Json notes = planned->value("notes", Json::array());
  planned->erase("notes");
  const uint16_t port = planned->value("wanted_port", uint16_t{0});
  planned->erase("wanted_port");
  Json result = port == 0 ? node_.commit(*planned) : commit_keeping_port(node_, *planned, port);
  for (const Json& note : result.value("notes", Json::array())) notes.push_back(note);
  if (result.value("ok", false) && !notes.empty()) result["notes"] = std::move(notes);
  return result;
}

Json CommandHandler::set_weights(const Json& command) {
  const auto planned = planner_.plan_weights(command);
  return planned ? node_.commit(*planned) : refused_command(planned.error());
}

Json CommandHandler::change_task(const Json& command) {
  const auto planned = TaskPlanner(node_, planner_).plan(command);
  return planned ? node_.commit(*planned) : refused_command(planned.error());
}

Json CommandHandler::change_options(const Json& command) {
  auto plan = plan_options(*node_.state(), planner_, command);
  return plan ? commit_with_notes(plan->command, std::move(plan->notes)) : refused_command(plan.error());
}

Json CommandHandler::rotate_secret(const Json& command) {
  const auto planned = plan_secret_rotation(node_, planner_, command);
  return planned ? commit_with_notes(*planned, {}) : refused_command(planned.error());
}

Json CommandHandler::change_quota(const Json& command) {
  const auto planned = plan_quota_change(node_, planner_, command);
  if (!planned) return refused_command(planned.error());
  if (command.at("action") != "enable" || !runs_older_programs(*node_.state())) return commit(*planned);
  return commit_with_notes(*planned, {"From now on, an older voldbrick cannot serve this volume."});
}

Json CommandHandler::commit_with_notes(const Json& command, std::vector<std::string> notes) {
  ClusterState trial = *node_.state();
  const uint32_t format = trial.commands_format;
  trial.apply(command);
  if (trial.commands_format > format && runs_older_programs(*node_.state()))
    notes.emplace_back("From now on, an older voldmgmt cannot join this cluster.");
  Json result = commit(command);
  if (result.value("ok", false) && !notes.empty()) result["notes"] = std::move(notes);
  return result;
}

Json CommandHandler::set_peer_address(const Json& command) {
  if (auto within = check_limits_after(command); !within) return refused_command(within.error());
  return node_.set_peer_address(command);
}

}  // namespace voldfs::mgmt
