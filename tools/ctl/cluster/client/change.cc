#include "tools/ctl/cluster/client/change.h"

#include <signal.h>
#include <unistd.h>

#include <chrono>
#include <cstring>
#include <thread>

#include "brick/base/id.h"
#include "brick/base/text/json_input.h"
#include "brick/base/text/user_text.h"
#include "mgmt/host/snapshot_needs.h"
#include "mgmt/net/http.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/refusals.h"
#include "tools/ctl/progress.h"

namespace voldfs::ctl {

namespace {

constexpr int kChangeTimeoutMs = 20'000;
constexpr int kRetries = 5;

// While a change is under way: who presses Ctrl-C is told what that means.
class Interrupted {
 public:
  explicit Interrupted(const char* which) {
    which_ = which;
    struct sigaction action {};
    action.sa_handler = [](int) {
      static constexpr char kText[] =
          "\nvoldctl: Interrupted. The change may still take effect, either on all servers or on none. ";
      static_cast<void>(!::write(STDERR_FILENO, kText, sizeof kText - 1));
      static_cast<void>(!::write(STDERR_FILENO, which_, std::strlen(which_)));
      static_cast<void>(!::write(STDERR_FILENO, "\n", 1));
      ::_exit(kExitInterrupted);
    };
    ::sigaction(SIGINT, &action, &before_);
  }
  ~Interrupted() { ::sigaction(SIGINT, &before_, nullptr); }
  Interrupted(const Interrupted&) = delete;
  Interrupted& operator=(const Interrupted&) = delete;

 private:
  static inline const char* which_ = nullptr;
  struct sigaction before_ {};
};

// voldmgmt before 0.5.0 sends no code. Its sentences cannot change any more, so they stand for one.
RefusalCause cause_in_reply(const Json& reply) {
  if (reply.contains("code")) return {reply.value("code", ""), reply.value("snapshots", std::vector<std::string>())};
  const std::string sentence = reply.value("error", "");
  if (sentence.starts_with("There is no command")) return {mgmt::kUnknownCommand};
  std::vector<std::string> snapshots = mgmt::snapshots_in_refusal(sentence);
  return {snapshots.empty() ? "" : mgmt::kNeededBySnapshots, std::move(snapshots)};
}

}  // namespace

Explained<Json> change_cluster(const Place& place, const std::string& op, Json fields, RefusalCause* cause) {
  const Progress progress(place.quiet(), [&] { return op + ": " + what_holds_up(place); });
  fields["op"] = op;
  return change_by(place, "/v1/commands", std::move(fields), kChangeTimeoutMs, kRepeatToLearn, cause);
}

Explained<Json> change_by(const Place& place, const std::string& path, Json command, int timeout_ms, const char* which,
                          RefusalCause* cause) {
  // Asked first, so that "nothing was changed" can be said for sure.
  if (!daemon_answers(place)) return explain("Nothing was changed: " + daemon_advice(place));
  if (!command.contains("id")) command["id"] = Id::random().uuid();
  const Interrupted interrupted(which);
  for (int i = 0;; ++i) {
    const auto text = request_text(command);
    if (!text) return explain(text.error());
    mgmt::fault_point("ctl.begin");
    const auto reply = call(place, "POST", path, *text, timeout_ms);
    mgmt::fault_point("ctl.answered");
    const Json json = reply ? parse_json_or_null(reply->body, kStateJson) : Json();
    if (json.is_object() && !json.value("in_doubt", false)) {
      if (json.value("ok", false)) return json;
      if (cause != nullptr) *cause = cause_in_reply(json);
      return explain(json.value("error", "voldmgmt refused the change without giving a reason."));
    }
    // In doubt. It may be agreed on yet, and is not done twice; but without a majority that takes until there is one.
    command["again"] = true;
    const bool no_majority = json.is_object() && !json.value("missing", Json::array()).empty();
    // One that has ended is waited for: it is started again. One that hangs is not.
    const bool hangs = !reply && !place.remote && daemon_runs(place) && !daemon_answers(place);
    if (i == kRetries || no_majority || hangs) {
      const std::string trouble =
          json.is_object()
              ? json.value("error", "")
              : "voldmgmt does not respond. " + (reply ? "Its reply was not valid." : reply.error()) +
                    " The change may have been made or may still take effect, either on all servers or on none.";
      return explain(trouble + " " + which);
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(200 << i));
  }
}

std::string what_holds_up(const Place& place) {
  const auto reading = read_cluster(place, true, "");
  if (!reading || reading->from_files) return "waiting for voldmgmt on " + node_text(place);
  const std::string names = joined(reading->status->missing);
  const std::string silent = names.empty() ? "" : "; these servers do not respond: " + names;
  return (reading->quorum ? "waiting for the cluster to respond" : "waiting for the cluster to elect a leader") +
         silent;
}

std::string success_text(const Json& result) {
  return result.value("already", false) ? "success: no change was needed" : "success";
}

bool confirm(const Place& place, const std::string& question) {
  return place.script || ask((place.remote ? place.remote->host + ": " : "") + question);
}

tl::unexpected<std::string> declined(const std::string& verb) {
  return explain(verb + ": nothing was changed. To skip the question, use -y or --mode=script.");
}

}  // namespace voldfs::ctl
