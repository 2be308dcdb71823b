#pragma once

#include <string>

#include "mgmt/state/commands.h"
#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

// What a program needs to know about a refusal. The codes are in mgmt/util/refusals.h.
struct RefusalCause {
  std::string code{};  // empty for most refusals
  std::vector<std::string> snapshots{};
};

// Has the daemon make one change of the cluster. Repeated under the same id when the answer was lost. Without a daemon
// nothing can be changed.
Explained<Json> change_cluster(const Place& place, const std::string& op, Json fields, RefusalCause* cause = nullptr);
template <class Command>
Explained<Json> change_cluster(const Place& place, const Command& command) {
  return change_cluster(place, mgmt::kRequestOp<Command>, status::written(command));
}
inline constexpr const char* kRepeatToLearn = "Run the command again to find out whether the change was made.";
// The same for a change that has a path of its own; under the id that is in it, or a new one. `which`: a sentence that
// tells users how to learn whether the change was made, if they interrupt it or no answer comes.
Explained<Json> change_by(const Place& place, const std::string& path, Json command, int timeout_ms,
                          const char* which = kRepeatToLearn, RefusalCause* cause = nullptr);
// What holds a change up, as far as this node's daemon knows: no leader, peers that do not answer.
std::string what_holds_up(const Place& place);
// For people: that the change is made, or had been made before.
std::string success_text(const Json& result);

// Asks the question on the terminal. True: "y", or script mode. Without a terminal nobody can answer: false.
bool confirm(const Place& place, const std::string& question);
tl::unexpected<std::string> declined(const std::string& verb);

}  // namespace voldfs::ctl
