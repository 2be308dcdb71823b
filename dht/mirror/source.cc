#include "dht/mirror/source.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <thread>

#include "brick/base/config/snapshot_schedule.h"
#include "brick/base/encoding.h"
#include "brick/base/text/user_text.h"
#include "brick/client/routes.h"
#include "dht/mirror/source_link.h"
#include "dht/snapshot/control_calls.h"
#include "dht/subvolume/ask_servers.h"

namespace voldfs::dht {
namespace {

// A handshake takes several round trips, and may wait behind a full window of data.
constexpr uint32_t kSourceConnectMs = 8'000;
constexpr int kReportTriesMax = 25;
constexpr std::chrono::milliseconds kReportPause{100};
constexpr size_t kSourceTextMax = 400;
constexpr char kLinkAdvice[] = "Check the network between the sites, and run `voldctl status` at the source.";

std::string source_name(const SourceAddress& address) {
  return fmt::format("the source {}:/{}", joined(address.servers, ","), address.volume);
}

// Makes a message safe to store and to show, although parts of it come from the source.
std::string sanitized(std::string text) {
  text.resize(std::min(text.size(), kSourceTextMax));
  std::ranges::replace_if(
      text, [](char letter) { return letter < ' ' || letter > '~'; }, '?');
  while (text.ends_with(';') || text.ends_with('.')) text.pop_back();
  return text;
}

std::string new_key_advice(const std::string& volume) {
  return fmt::format(
      "Create a key at the source with `voldctl volume key {} add NAME snapshots`, and pass it to `voldctl mirror "
      "create`.",
      volume);
}

}  // namespace

Explained<Source> Source::connect(const SourceAddress& address) {
  bool met_others = false;
  auto map = ask_servers(address.servers, address.volume, address.map_port, address.key, met_others);
  if (!map && met_others) {
    return explain(fmt::format("The key is not valid for {}. It may have been revoked, or belong to another volume. {}",
                               source_name(address), new_key_advice(address.volume)));
  }
  client::ClientOptions options;
  options.secret = address.key;
  options.connections_max = SourceLink::kWindow;
  options.connect_timeout_ms = kSourceConnectMs;
  // The source's map could name any socket of this server.
  options.use_unix_sockets = false;
  options.requires_tls = [] { return true; };
  options.routes = std::make_shared<client::Routes>(address.servers);
  auto volume = map ? open_for_snapshots(std::move(*map), std::move(options)) : explain(map.error());
  if (!volume)
    return explain(
        fmt::format("Cannot connect to {}: {}. {}", source_name(address), sanitized(volume.error()), kLinkAdvice));
  return Source(std::move(*volume), address);
}

Source::Source(std::unique_ptr<Volume> volume, const SourceAddress& address)
    : volume_(std::move(volume)), name_(source_name(address)), volume_name_(address.volume) {}

Explained<SnapshotList> Source::list() const {
  const ControlCalls calls(*volume_);
  const std::vector<Answer> answers = calls.fetch_lists();
  for (const Answer& answer : answers)
    if (!calls.parse_list(answer)) return explain(describe_outage(answer.ordinal));
  SnapshotList list = calls.merge_lists(answers).list;
  std::erase_if(list.snapshots, [&](const Snapshot& each) { return list.is_broken(each.number) || each.id.is_none(); });
  return list;
}

Explained<uint32_t> Source::next_number() const {
  const ControlCalls calls(*volume_);
  const wire::SnapshotReadBody body{.query = wire::SnapshotQuery::kNextNumber};
  const std::vector<Answer> answers = calls.ask({calls.root_home()}, wire::Request(wire::Op::kSnapshotRead, body));
  const Answer& answer = answers.front();
  const auto next = answer.status ? answer.reply.body<wire::SnapshotNumber>() : fail(answer.status.error());
  if (!next) return explain(describe_outage(answer.ordinal));
  return next->number;
}

int64_t Source::period_s() const {
  const auto schedule = SnapshotSchedule::of(volume_->map()->options);
  return schedule && !schedule->is_off() ? schedule->rules.front().period_s : 0;
}

Explained<void> Source::report(const wire::FollowReport& report, const std::string& error) const {
  std::vector<std::byte> data;
  encoding::put(data, report);
  encoding::put_text(data, std::string_view(error).substr(0, wire::kFollowErrorMax));
  return follow(data);
}

Explained<void> Source::follow(std::span<const std::byte> data) const {
  const ControlCalls calls(*volume_);
  const auto send = [&] { return calls.send_step_to(calls.root_home(), {.step = wire::SnapshotStep::kFollow}, data); };
  Answer answer = send();
  // The source stores only one report a second.
  for (int tries = 1; answer.status == fail(EBUSY) && tries < kReportTriesMax; ++tries) {
    std::this_thread::sleep_for(kReportPause);
    answer = send();
  }
  if (answer.status) return {};
  if (!ControlCalls::has_replied(answer)) return explain(describe_outage(answer.ordinal));
  if (answer.status == fail(EUSERS)) {
    return explain(fmt::format(
        "There are already {} mirrors of {}. Revoke the key of one there: voldctl volume key {} revoke NAME",
        wire::kFollowersMax, name_, volume_name_));
  }
  if (!volume_->map()->options.contains(kSnapshotsOption)) return explain(describe_no_snapshot());
  if (answer.status == fail(EPERM))
    return explain("A mirror needs a key that can only read snapshots, but this one can also change the files of " +
                   name_ + ". " + new_key_advice(volume_name_));
  return explain(fmt::format("Cannot report to {}: {}. Run `voldctl doctor` at the source.", name_,
                             sanitized(calls.describe_error(answer))));
}

std::string Source::describe_outage(SubvolumeId brick) const {
  const auto map = volume_->map();
  const BrickEntry* const entry = map->brick(brick);
  return fmt::format("There is no reply from brick {} of {}, or the key has been revoked. {}",
                     entry != nullptr ? sanitized(entry->node + ":" + entry->path) : std::to_string(brick), name_,
                     kLinkAdvice);
}

std::string Source::describe_no_snapshot() const {
  return fmt::format(
      "A mirror copies snapshots, but {} has none. Set a schedule there, for example: voldctl snapshot config {} keep "
      "24x1h,30x1d",
      name_, volume_name_);
}

const Snapshot* newest_to_mirror(const SnapshotList& list) {
  for (auto each = list.snapshots.rbegin(); each != list.snapshots.rend(); ++each)
    if (!each->name.starts_with(kUndoSnapshotName)) return &*each;
  return nullptr;
}

}  // namespace voldfs::dht
