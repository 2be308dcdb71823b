#include "tools/ctl/gluster/failure.h"

#include <fmt/format.h>

#include <algorithm>

#include "tools/ctl/gluster/handlers.h"

namespace voldfs::ctl::gluster {
namespace {

constexpr int kErrnoGeneral = 30800, kErrnoNoVolume = 30806, kErrnoNoSnapshot = 30807, kErrnoNotStarted = 30810,
              kErrnoSnapshotExists = 30812;

// In these two tables {0} is the first argument, {1} the last one, and {2} the command.
struct FailureForm {
  std::string_view command;
  const char* prefix = "{2}: failed: ";
  const char* cli_op = nullptr;
  int exit_code = 1, xml_exit_code = 0;
};

constexpr FailureForm kFailureForms[] = {
    {"snapshot config", "Snapshot Config : failed: "},
    {"snapshot info", "Snapshot info : failed: "},
    {"snapshot list", "Snapshot list : failed: "},
    {"snapshot status", "Snapshot Status : failed: "},
    {"volume add-brick", "{2}: failed: ", "volAddBrick"},
    {"volume create", "{2}: {0}: failed: "},
    {"volume delete", "{2}: {0}: failed: "},
    {"volume geo-replication", "{2}: failed: ", nullptr, 1, 2},
    {"volume get", "volume get option: failed: ", "volGetopts", 1, 1},
    {"volume heal", "{2}: failed: ", nullptr, 234, 234},
    {"volume info", ""},
    {"volume log", "volume log-rotate: failed: ", "volLogRotate"},
    {"volume profile", ""},
    {"volume rebalance", "{2}: {0}: failed: ", "volRebalance", 1, 1},
    {"volume remove-brick", "{2} {1}: failed: "},
    {"volume reset", "{2}: failed: ", "volReset"},
    {"volume set", "{2}: failed: ", "volSet"},
    {"volume start", "{2}: {0}: failed: "},
    {"volume status", "", "volStatus"},
    {"volume stop", "{2}: {0}: failed: "},
};

// How a sentence of voldfs begins, and GlusterFS's sentence.
constexpr std::pair<const char*, const char*> kKnownReasons[] = {
    {"Volume {0} does not exist.", "Volume {0} does not exist"},
    {"Volume {0} already exists.", "Volume {0} already exists"},
    {"Volume {0} is already started.", "Volume {0} already started"},
    {"Volume {0} is not started.", "Volume {0} is not in the started state"},
    {"Volume {0} is started: stop it", "Volume {0} has been started.Volume needs to be stopped before deletion."},
    {"A rebalance of volume {0} is in progress.", "Rebalance on {0} is already started"},
    {"{0} is not a peer of this cluster.", "{0} is not part of cluster"},
};

// The same for `snapshot`, where {0} is any argument.
struct SnapshotReason {
  const char *ours, *theirs;
  int op_errno;
};

constexpr SnapshotReason kSnapshotReasons[] = {
    {"Volume {0} does not exist.", "Volume ({0}) does not exist", kErrnoNoVolume},
    {"Volume {0} is not started", "volume {0} is not started", kErrnoNotStarted},
    {"Snapshot {0} does not exist", "Snapshot ({0}) does not exist", kErrnoNoSnapshot},
    {"Snapshot {0} already exists", "Snapshot {0} already exists", kErrnoSnapshotExists},
};

Answer snapshot_failure(const std::string& prefix, const Arguments& arguments, const std::string& reason) {
  std::string sentence = reason;
  int op_errno = kErrnoGeneral;
  for (const SnapshotReason& known : kSnapshotReasons) {
    for (const std::string& word : arguments) {
      if (!reason.starts_with(fmt::format(fmt::runtime(known.ours), word))) continue;
      sentence = fmt::format(fmt::runtime(known.theirs), word);
      op_errno = known.op_errno;
    }
  }
  return {"Snapshot command failed\n", cli_output(-1, op_errno, sentence), prefix + sentence + "\n", 1, 0};
}

}  // namespace

Answer failure(const std::string& command, const Arguments& arguments, const std::string& reason) {
  const std::string first = arguments.empty() ? "" : arguments.front(),
                    last = arguments.empty() ? "" : arguments.back();
  const auto filled = [&](const char* pattern) { return fmt::format(fmt::runtime(pattern), first, last, command); };
  std::string sentence = reason;
  for (const auto& [ours, theirs] : kKnownReasons) {
    if (reason.starts_with(filled(ours))) sentence = filled(theirs);
  }
  const auto* const found = std::ranges::find(kFailureForms, command, &FailureForm::command);
  const FailureForm form = found == std::end(kFailureForms) ? FailureForm{command} : *found;
  if (command.starts_with("snapshot ")) return snapshot_failure(filled(form.prefix), arguments, reason);
  const bool is_info = command == "volume info";
  const int op_errno = is_info && sentence.ends_with("does not exist") ? kErrnoNoVolume : kErrnoGeneral;
  Answer answer{"", cli_output(-1, op_errno, sentence), filled(form.prefix) + sentence + "\n", form.exit_code,
                form.xml_exit_code};
  if (form.cli_op) answer.xml.add("cliOp", form.cli_op).add("output", sentence);
  if (is_info) answer.xml.open("volInfo").open("volumes").add("count", 0);
  if (command == "volume remove-brick") answer.xml.open("volRemoveBrick");
  if (command == "volume profile") {
    XmlElement& element = open_profile(answer.xml, arguments);
    if (arguments[1] == "info") element.add("brickCount", 0);
  }
  return answer;
}

}  // namespace voldfs::ctl::gluster
