#pragma once

#include <functional>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "brick/base/result.h"

namespace CLI {
class App;  // its header takes seconds to compile
}

// voldctl: each noun (map, brick, ...) has a file, which adds its verbs to the command line. Parsing a verb only notes
// what to do; main does it when the whole line has been understood.
namespace voldfs::ctl {

inline constexpr int kExitDone = 0;
// The error is a sentence on stderr; with --json also {"error": SENTENCE} on stdout.
inline constexpr int kExitFailed = 1;
inline constexpr int kExitUsage = 2;
// Done, but not completely: no quorum, a node that did not answer, bricks that are not up yet; see stderr.
inline constexpr int kExitPartial = 3;
// By Ctrl-C, while a change was under way; 128 + SIGINT, as the shell has it.
inline constexpr int kExitInterrupted = 130;

// What a verb has to say: for people, and the same for programs.
struct Report {
  std::string text;
  nlohmann::json json;
  std::string note = {};  // why it may be incomplete or outdated; for people, on stderr
  int exit_code = kExitDone;
  bool printed = false;  // the verb has printed by itself, a line at a time
};

// The report of a verb that has found that the words of its line do not fit together.
inline Explained<Report> wrong_line(const std::string& sentence) {
  return Report{.text = "", .json = {{"error", sentence}}, .note = sentence, .exit_code = kExitUsage};
}

using Action = std::function<Explained<Report>()>;

struct Verb;

// Where the verb that was on the command line leaves its action.
struct Chosen {
  Action action;
  std::map<const CLI::App*, std::shared_ptr<const Verb>> verbs;  // all that can be chosen
};

// Asks the question on the terminal. True: "y". Without a terminal nobody can answer: false.
bool ask(const std::string& question);

// Every noun. The options that they fill in live as long as `app`.
void add_map_commands(CLI::App& app, Chosen& chosen);
// `script`: no questions are asked. `quiet`: nor is it shown what is being waited for.
void add_brick_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<const std::string>& conf_dir,
                        const std::shared_ptr<const bool>& script, const std::shared_ptr<const bool>& quiet);
// Those of the management plane: only where mgmt/ is built.
struct Place;
void add_volume_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place);
void add_snapshot_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place);
void add_mirror_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place);
// peer, pool, get-state
void add_peer_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place);
// status, backup, restore, events, webhook, doctor
void add_cluster_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place);

// The whole program: understands the command line, does it, prints, and returns the exit code.
int run(int argc, const char* const* argv);

}  // namespace voldfs::ctl
