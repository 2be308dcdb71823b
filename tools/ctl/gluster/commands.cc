#include "tools/ctl/gluster/commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <iostream>

#include "brick/base/text/json_input.h"
#include "tools/ctl/abbreviation.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/gluster/failure.h"
#include "tools/ctl/gluster/handlers.h"

namespace voldfs::ctl::gluster {
namespace {

struct Command {
  std::string_view name;
  Handler* handler;
  size_t arguments_min, arguments_max;
  std::string_view syntax;

  std::string usage() const { return fmt::format("{}{}{}", name, syntax.empty() ? "" : " ", syntax); }
};

constexpr size_t kAny = SIZE_MAX;
constexpr Command kCommands[] = {
    {"peer detach", peer_detach, 1, 2, "{ <HOSTNAME> | <IP-address> } [force]"},
    {"peer probe", peer_probe, 1, 1, "{ <HOSTNAME> | <IP-address> }"},
    {"peer status", peer_status, 0, 0, ""},
    {"pool list", pool_list, 0, 0, ""},
    {"snapshot activate", snapshot_activate, 1, 2, "<snapname> [force]"},
    {"snapshot clone", snapshot_clone, 2, 2, "<clonename> <snapname>"},
    {"snapshot config", snapshot_config, 0, 5, "[volname] [keep <schedule>]"},
    {"snapshot create", snapshot_create, 2, 6, "<snapname> <volname> [no-timestamp] [description <description>]"},
    {"snapshot deactivate", snapshot_deactivate, 1, 1, "<snapname>"},
    {"snapshot delete", snapshot_delete, 1, 2, "(all | snapname | volume <volname>)"},
    {"snapshot diff", snapshot_diff, 2, 2, "<older snapname> <newer snapname>"},
    {"snapshot info", snapshot_info, 0, 2, "[(snapname | volume <volname>)]"},
    {"snapshot list", snapshot_list, 0, 1, "[volname]"},
    {"snapshot restore", snapshot_restore, 1, 2, "<snapname> [path]"},
    {"snapshot status", snapshot_status, 0, 2, "[(snapname | volume <volname>)]"},
    {"volume add-brick", add_brick, 2, kAny, "<VOLNAME> [replica <COUNT> [arbiter 1]] <NEW-BRICK> ... [force]"},
    {"volume create", volume_create, 2, kAny,
     "<NEW-VOLNAME> [replica <COUNT> [arbiter 1]] [transport tcp] <NEW-BRICK> ... [force]"},
    {"volume delete", volume_delete, 1, 1, "<VOLNAME>"},
    {"volume geo-replication", volume_geo_replication, 1, kAny, "[<VOLNAME> [<SECONDARY-URL>]] status [detail]"},
    {"volume get", volume_get, 2, 2, "<VOLNAME|all> <key|all>"},
    {"volume heal", volume_heal, 1, kAny,
     "<VOLNAME> [enable | full | statistics heal-count | info [summary | split-brain]]"},
    {"volume info", volume_info, 0, 1, "[all|<VOLNAME>]"},
    {"volume inode-quota", volume_inode_quota, 2, 2, "<VOLNAME> enable"},
    {"volume list", volume_list, 0, 0, ""},
    {"volume log", log_rotate, 2, 3, "<VOLNAME> rotate [BRICK]"},
    {"volume profile", volume_profile, 2, 4, "<VOLNAME> {start|info [peek|incremental [peek]|cumulative|clear]|stop}"},
    {"volume quota", volume_quota, 2, kAny,
     "<VOLNAME> {enable|disable|list [<path> ...]| list-objects [<path> ...] | remove <path>| remove-objects <path> | "
     "default-soft-limit <percent>}\n"
     "volume quota <VOLNAME> {limit-usage <path> <size> [<percent>]}\n"
     "volume quota <VOLNAME> {limit-objects <path> <number> [<percent>]}\n"
     "volume quota <VOLNAME> {alert-time|soft-timeout|hard-timeout} {<time>}"},
    {"volume rebalance", volume_rebalance, 2, 3, "<VOLNAME> {{fix-layout start} | {start [force]|stop|status}}"},
    {"volume remove-brick", remove_brick, 3, kAny,
     "<VOLNAME> [replica <COUNT>] <BRICK> ... <start|stop|status|commit|force>"},
    {"volume replace-brick", volume_replace_brick, 1, 5, "<VOLNAME> <SOURCE-BRICK> <NEW-BRICK> {commit force}"},
    {"volume reset", volume_reset, 1, 3, "<VOLNAME> [option] [force]"},
    {"volume reset-brick", volume_reset_brick, 1, 5, "<VOLNAME> <SOURCE-BRICK> {{start} | {<NEW-BRICK> commit}}"},
    {"volume set", volume_set, 1, kAny, "<VOLNAME> <KEY> <VALUE>"},
    {"volume start", volume_start, 1, 2, "<VOLNAME> [force]"},
    {"volume status", volume_status, 0, 3, "[all | <VOLNAME> [<BRICK>]] [detail|clients|tasks]"},
    {"volume stop", volume_stop, 1, 2, "<VOLNAME> [force]"},
    {"volume top", volume_top, 2, kAny,
     "<VOLNAME> {open|read|write|opendir|readdir|read-perf|write-perf} [brick <brick>] [list-cnt <value>]"},
};

// The other commands of GlusterFS.
struct MissingCommand {
  std::string_view name;
  const char* advice;
};

constexpr MissingCommand kMissingCommands[] = {
    {"get-state", "voldfs has its state as JSON: voldctl get-state."},
    {"nfs-ganesha", "voldfs does not manage an NFS server. Export a mount."},
    {"system::", "voldfs has none of glusterd's internal commands."},
    {"volume barrier", "voldfs has no barrier. The option features.read-only stops changes."},
    {"volume bitrot", "voldfs verifies replicas monthly, or at once with `voldctl volume heal NAME verify`."},
    {"volume clear-locks", "In voldfs, locks end with the mount that holds them."},
    {"volume statedump", "voldfs writes no state dumps. See voldctl get-state, and /metrics in voldmgmt(8)."},
    {"volume sync", "voldfs needs no sync: a node that has lost its state gets it back by itself."},
};

// The words that can follow `start`, which is empty or a noun and a space.
std::set<std::string> words_after(const std::string& start) {
  std::set<std::string> words = {"help"};
  const auto offer = [&](std::string_view name) {
    if (!name.starts_with(start)) return;
    name.remove_prefix(start.size());
    words.emplace(name.substr(0, name.find(' ')));
  };
  for (const Command& command : kCommands) offer(command.name);
  for (const MissingCommand& command : kMissingCommands) offer(command.name);
  return words;
}

Answer help_answer(const std::string& start) {
  std::string text;
  for (const Command& command : kCommands) {
    if (command.name.starts_with(start)) text += command.usage() + "\n";
  }
  return plain_answer(text + "\nThese commands administer voldfs. See voldfs-gluster(8).\n", "help", text);
}

Answer unrecognized(const std::string& sentence) {
  return {sentence + "\n" + kGeneralUsage, cli_output(-1, EINVAL, sentence), "", 1, 1};
}

Explained<Answer> call_handler(Context& context, const Command& command, const Arguments& arguments) {
  if (arguments.size() < command.arguments_min || arguments.size() > command.arguments_max) return context.misused();
  try {
    return command.handler(context, arguments);
  } catch (const std::exception& error) {
    return explain("An answer or a file could not be used: " + cause_of(error) + ".");
  }
}

Answer answer_of(Context& context, const Command& command, const Arguments& arguments) {
  auto answer = call_handler(context, command, arguments);
  if (answer) return std::move(*answer);
  if (context.is_misused)
    return {"", cli_output(-1, EINVAL, "Usage: " + command.usage()), "\nUsage:\n" + command.usage() + "\n\n", 1, 1};
  Answer failed = failure(std::string(command.name), arguments, answer.error());
  // GlusterFS exits with 0 when the user says no. If there was nobody to answer, the command has failed.
  if (answer.error().ends_with(declined("").value().substr(2)) && std::cin) failed.exit_code = 0;
  return failed;
}

}  // namespace

Answer run_command(Context& context, Arguments words) {
  std::string start;
  for (int position = 0; !words.empty(); ++position) {
    const std::set<std::string> choices = words_after(start);
    const std::string word = expand_abbreviation(words.front(), choices);
    if (!choices.contains(word))
      return unrecognized(fmt::format("unrecognized word: {} (position {})", word, position));
    if (word == "help") return help_answer(start);
    words.erase(words.begin());
    start += word;
    const auto* const command = std::ranges::find(kCommands, start, &Command::name);
    if (command != std::end(kCommands)) return answer_of(context, *command, words);
    const auto* const missing = std::ranges::find(kMissingCommands, start, &MissingCommand::name);
    if (missing != std::end(kMissingCommands)) return failure(start, words, missing->advice);
    start += ' ';
  }
  return unrecognized("unrecognized command");
}

}  // namespace voldfs::ctl::gluster
