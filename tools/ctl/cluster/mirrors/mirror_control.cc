#include <fmt/format.h>

#include <atomic>
#include <chrono>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/config/volume_options.h"
#include "brick/base/text/user_text.h"
#include "dht/mirror/control.h"
#include "mgmt/host/task_status.h"
#include "tools/ctl/amounts.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/client/volume_secrets.h"
#include "tools/ctl/cluster/mirrors/mirror_verbs.h"
#include "tools/ctl/cluster/snapshots/catalog.h"
#include "tools/ctl/cluster/snapshots/watched_restore.h"

namespace voldfs::ctl {
namespace {

constexpr std::chrono::milliseconds kMirrorVerificationPoll{250};
constexpr int64_t kMirrorUnreadableMs = 60'000;  // A verification is still awaited across a failover.

struct OpenMirror {
  std::unique_ptr<dht::Volume> volume{};
  status::Mirror stored{};
};

Explained<OpenMirror> open_mirror(const Place& place, const std::string& name) {
  const Progress progress(place.quiet(), [] { return "mirror: waiting for the bricks"; });
  const auto copy = read_volume_with_secrets(place, name);
  if (!copy) return explain(copy.error());
  const std::string no_mirror = "Volume " + name +
                                " is not a mirror. Run this command at the mirror's site, or see `voldctl mirror "
                                "create --help`.";
  if (!kHasSnapshotsOption.in((*copy)->map.options)) return explain(no_mirror);
  auto volume = check_started(**copy).and_then([&] { return open_as_server(**copy); });
  if (!volume) return explain(volume.error());
  const auto stored = dht::read_mirroring(**volume);
  if (!stored) return explain(stored.error());
  if (!stored->mirror.has_value()) return explain(no_mirror);
  return OpenMirror{std::move(*volume), *stored->mirror};
}

template <class Change>
Explained<Report> change_mirror(const Place& place, const char* verb, const std::string& name, const Change& change) {
  return open_mirror(place, name)
      .and_then([&](const OpenMirror& open) { return change(*open.volume); })
      .map([&](const status::Mirror& mirror) { return mirror_report(verb, name, mirror); });
}

// Returns the mirror as it is when the verification has finished, cannot go on, or is no longer awaited.
Explained<status::Mirror> await_mirror_verification(const Place& place, dht::Volume& volume, status::Mirror mirror,
                                                    const NotedInterrupt& interrupt) {
  std::atomic<uint64_t> compared = 0;
  const Progress progress(place.quiet(), [&] { return fmt::format("mirror verify: compared {}", compared.load()); });
  int64_t answered_ms = boottime_ms();
  while (mirror.verification->finished == 0 && mirror.state == status::MirrorState::kStarted && mirror.error.empty() &&
         !interrupt.has_come()) {
    std::this_thread::sleep_for(kMirrorVerificationPoll);
    const auto stored = dht::read_mirroring(volume);
    if (!stored && boottime_ms() - answered_ms > kMirrorUnreadableMs) return explain(stored.error());
    if (!stored) continue;
    if (!stored->mirror.has_value()) return explain("The mirror has been deleted.");
    answered_ms = boottime_ms();
    mirror = *stored->mirror;
    compared = mirror.verification->objects;
  }
  return mirror;
}

std::string question_of_promotion(const std::string& name, const status::Mirror& mirror) {
  const std::string state =
      mirror.snapshot.empty()
          ? "Its first copy is not complete."
          : fmt::format("It will have the files of snapshot {}, from {} UTC, and lack all later changes at the source.",
                        mgmt::printable(mirror.snapshot), time_text(mirror.snapshot_taken));
  return fmt::format("Volume {} will stop following {}, and become writable. {} Do you want to continue?", name,
                     mirror_source_text(mirror), state);
}

}  // namespace

Explained<Report> start_following(const Place& place, const VerbLine& line) {
  return change_mirror(place, "start", line["COPY"], dht::start_mirror);
}

Explained<Report> stop_following(const Place& place, const VerbLine& line) {
  return change_mirror(place, "stop", line["COPY"], dht::stop_mirror);
}

Explained<Report> configure_mirror(const Place& place, const VerbLine& line) {
  const std::string name = line["COPY"];
  if (line.has("bwlimit")) {
    const auto rate = line.has("off") ? uint64_t{0} : parse_size(line["RATE"]);
    if (!rate)
      return wrong_line("mirror config: " + quote_for_message(line["RATE"]) +
                        " is not a rate. Specify bytes per second, as in 500KB or 10MB, or off.");
    return change_mirror(place, "config", name, [&](dht::Volume& volume) { return dht::limit_mirror(volume, *rate); });
  }
  return open_mirror(place, name).map([&](const OpenMirror& open) {
    Report report = mirror_report("config", name, open.stored);
    report.text = fmt::format("source: {}\nmap-port: {}\nbwlimit: {}\n", mirror_source_text(open.stored),
                              open.stored.map_port, bwlimit_text(open.stored));
    return report;
  });
}

Explained<Report> compare_with_source(const Place& place, const VerbLine& line) {
  const std::string name = line["COPY"];
  const auto open = open_mirror(place, name);
  const auto requested = open ? dht::verify_mirror(*open->volume) : explain(open.error());
  if (!requested) return explain(requested.error());
  const NotedInterrupt interrupt;
  const auto mirror = await_mirror_verification(place, *open->volume, *requested, interrupt);
  if (!mirror) return explain(mirror.error());

  const status::MirrorVerification& result = *mirror->verification;
  Report report = mirror_report("verify", name, *mirror);
  if (result.finished != 0 && result.differences == 0) {
    report.text += fmt::format("Files and directories compared: {}. None differs.\n", result.objects);
    return report;
  }
  report.text = differing_paths_text(result);
  report.exit_code = interrupt.has_come() ? kExitInterrupted : kExitFailed;
  if (result.finished != 0)
    report.note = fmt::format("mirror verify: {}: {} of {} files and directories differ. The next round repairs them.",
                              name, result.differences, result.objects);
  else if (interrupt.has_come())
    report.note = "The verification continues. To see its result, run: voldctl mirror status " + name;
  else if (mirror->state != status::MirrorState::kStarted)
    report.note = "The verification has not finished, because the mirror is " + mirror->state.word + ".";
  else report.note = "The verification continues when this is fixed: " + mgmt::printable(mirror->error);
  report.json["error"] = report.note;
  return report;
}

Explained<Report> promote_to_writable(const Place& place, const VerbLine& line) {
  const std::string name = line["COPY"];
  const auto open = open_mirror(place, name);
  if (!open) return explain(open.error());
  if (open->stored.state != status::MirrorState::kPromoted &&
      !confirm(place, question_of_promotion(name, open->stored)))
    return declined("mirror promote");
  WatchedRestore watch(place, "mirror promote");
  const auto mirror = dht::promote_mirror(*open->volume, watch.watching({}).progress);
  if (!mirror) return watch.failure(mirror.error());
  Report report = mirror_report("promote", name, *mirror);
  if (open->stored.state == status::MirrorState::kPromoted) {
    report.note = "The volume had already been promoted.";
    return report;
  }
  report.text += fmt::format("The volume is writable. Its files {} snapshot {}, from {} UTC.\n",
                             mirror->needs_repair ? "come from" : "equal", mgmt::printable(mirror->snapshot),
                             time_text(mirror->snapshot_taken));
  if (mirror->needs_repair)
    report.text +=
        "Some files may be damaged or missing, because the mirror was waiting for a repair. If the old source follows "
        "this volume later, run `voldctl mirror verify` there.\n";
  report.note =
      "The quotas and options of the source were not copied. The source was not told, so make sure that its clients no "
      "longer write to it.";
  return report;
}

Explained<Report> forget_source(const Place& place, const VerbLine& line) {
  const std::string name = line["COPY"];
  const auto open = open_mirror(place, name);
  const auto deleted = open ? dht::delete_mirror(*open->volume, line.has("force")) : explain(open.error());
  if (!deleted) return explain(deleted.error());
  Report report = mirror_report("delete", name, open->stored);
  report.note = fmt::format(
      "The volume is writable, and keeps its files and snapshots. Revoke its key at the source: voldctl volume key {} "
      "revoke NAME",
      mgmt::printable(open->stored.volume));
  return report;
}

}  // namespace voldfs::ctl
