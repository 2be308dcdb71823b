#include "dht/mirror/control.h"

#include <fmt/format.h>

#include <algorithm>
#include <ctime>

#include "brick/base/status/mirror_note.h"
#include "brick/base/text/user_text.h"
#include "dht/mirror/live_tree.h"
#include "dht/mirror/mirror_state.h"
#include "dht/mirror/round.h"
#include "dht/mirror/source.h"

namespace voldfs::dht {
namespace {

using status::Mirror;

// The whole state has to fit into the list of snapshots.
constexpr size_t kServersTextMax = 1'024;

Mirror without_key(const MirrorState& state) {
  Mirror mirror = *state.mirror;
  mirror.sealed_key = {};
  return mirror;
}

bool is_promoted(const MirrorState& state) { return state.mirror->state == status::MirrorState::kPromoted; }

void set_state(Mirror& mirror, status::MirrorState state) {
  if (mirror.state == state) return;
  mirror.state = state;
  mirror.state_since = std::time(nullptr);
  mirror.error.clear();
  mirror.error_since = 0;
}

auto no_mirror(const Volume& volume) {
  return explain(
      fmt::format("Volume {} is not a mirror. To make it one, run `voldctl mirror create`.", volume.map()->name));
}

// Changes a mirror that has not been promoted. If `edit` sets the writer to the null id, the brick ends the worker,
// and starts another one that reads the new state.
Explained<MirrorState> change_mirror(Volume& volume, const std::function<Explained<void>(Mirror&, Id& writer)>& edit) {
  return change_mirror_state(volume, [&](MirrorState& state) -> Explained<void> {
    if (!state.mirror.held) return no_mirror(volume);
    if (is_promoted(state)) {
      return explain(
          fmt::format("Volume {} has been promoted, and is no longer a mirror. To make it one again, run `voldctl "
                      "mirror create` with force.",
                      volume.map()->name));
    }
    return edit(*state.mirror.held, state.writer);
  });
}

// Returns the newest snapshot that equals one of the source, or null.
const Snapshot* last_complete(const MirrorState& state) {
  const Mirror& mirror = *state.mirror;
  for (auto each = state.list.snapshots.rbegin(); each != state.list.snapshots.rend(); ++each) {
    const bool is_mirrored = each->is_scheduled && mirror.first_snapshot != 0 && each->number >= mirror.first_snapshot;
    if ((is_mirrored || each->id == mirror.snapshot_id) && !state.list.is_broken(each->number)) return &*each;
  }
  return nullptr;
}

Explained<void> check_promotable(const Volume& volume, const MirrorState& state) {
  if (state.mirror->round.has_value() ? last_complete(state) != nullptr : !state.mirror->snapshot.empty()) return {};
  return explain(
      fmt::format("Mirror {0} has no complete copy of its source. To make the volume writable with the files that it "
                  "has, run `voldctl mirror stop {0}` and `voldctl mirror delete {0} force`.",
                  volume.map()->name));
}

// Undoes the incomplete round, as the client `state.writer`.
Explained<void> undo_round(const Volume& volume, const MirrorState& state,
                           const std::function<bool(const RestoreProgress&)>& progress) {
  client::ClientOptions options = volume.client_options();
  options.client = state.writer;
  const auto writer = open_for_snapshots(*volume.map(), std::move(options));
  if (!writer) return explain(writer.error());
  return roll_back_mirror(**writer, *last_complete(state), progress);
}

}  // namespace

Explained<Id> check_source(const SourceAddress& address) {
  if (joined(address.servers).size() > kServersTextMax)
    return explain("The list of servers is too long. A few servers of the source are enough.");
  const auto source = Source::connect(address);
  if (!source) return explain(source.error());
  const auto list = source->check_key().and_then([&] { return source->list(); });
  if (!list) return explain(list.error());
  if (newest_to_mirror(*list) == nullptr && source->period_s() == 0) return explain(source->describe_no_snapshot());
  return source->volume().map()->volume;
}

Explained<bool> is_empty(Volume& volume) {
  const auto listed =
      for_each_live_name(volume, volume.root(), [](const std::vector<std::string>&) { return fail(ENOTEMPTY); });
  if (listed || listed.error().code == ENOTEMPTY) return listed.has_value();
  return explain(fmt::format("Cannot list the files of volume {}: {}. Run `voldctl doctor`.", volume.map()->name,
                             errno_message(listed.error())));
}

Explained<Mirror> create_mirror(Volume& volume, const SourceAddress& source, const Id& source_id) {
  if (source_id == volume.map()->volume) return explain("A volume cannot be a mirror of itself.");
  const auto create = [&](MirrorState& state) -> Explained<void> {
    if (!state.brick_errors.empty()) return explain("All bricks must be online. " + state.brick_errors);
    if (!state.mirror.held || is_promoted(state)) {
      // After a promotion, the last common snapshot may be known to differ from the other site's.
      state.mirror = Mirror{.id = Id::random(),
                            .source = source_id,
                            .created = std::time(nullptr),
                            .needs_repair = state.mirror->needs_repair};
      set_state(*state.mirror.held, status::MirrorState::kStopped);
    }
    Mirror& mirror = *state.mirror.held;
    if (mirror.source != source_id) {
      return explain(fmt::format(
          "Volume {0} is already a mirror of another volume, {1}:/{2}. Run `voldctl mirror delete {0}` first.",
          volume.map()->name, joined(mirror.servers, ","), mirror.volume));
    }
    mirror.servers = source.servers, mirror.map_port = source.map_port, mirror.volume = source.volume;
    mirror.sealed_key = seal_key(source.key, volume.client_options().secret);
    state.writer = {};
    return {};
  };
  return change_mirror_state(volume, create).map(without_key);
}

Explained<status::Mirroring> read_mirroring(Volume& volume) {
  const auto found = list_snapshots(volume);
  if (!found) return explain(found.error());
  if (!found->is_authoritative) return explain(joined(found->brick_errors, " "));
  status::Mirroring records = mirroring_of(found->list);
  if (records.mirror.held) records.mirror.held->sealed_key = {};
  return records;
}

Explained<Mirror> start_mirror(Volume& volume) {
  const auto start = [](Mirror& mirror, Id& writer) {
    // This also ends a promotion that has not finished.
    if (mirror.state != status::MirrorState::kStarted) writer = {};
    set_state(mirror, status::MirrorState::kStarted);
    return Explained<void>();
  };
  return change_mirror(volume, start).map(without_key);
}

Explained<Mirror> stop_mirror(Volume& volume) {
  const auto stop = [](Mirror& mirror, Id& writer) {
    if (mirror.state == status::MirrorState::kStarted) writer = {};
    set_state(mirror, status::MirrorState::kStopped);
    return Explained<void>();
  };
  return change_mirror(volume, stop).map(without_key);
}

Explained<Mirror> limit_mirror(Volume& volume, uint64_t bytes_per_second) {
  const auto limit = [&](Mirror& mirror, Id& writer) {
    if (mirror.bwlimit != bytes_per_second && mirror.state == status::MirrorState::kStarted) writer = {};
    mirror.bwlimit = bytes_per_second;
    return Explained<void>();
  };
  return change_mirror(volume, limit).map(without_key);
}

Explained<Mirror> verify_mirror(Volume& volume) {
  const auto request = [&](Mirror& mirror, Id& writer) -> Explained<void> {
    const std::string name = volume.map()->name;
    if (mirror.state != status::MirrorState::kStarted)
      return explain(fmt::format("Mirror {0} is stopped. Start it first: voldctl mirror start {0}", name));
    if (mirror.snapshot.empty())
      return explain(fmt::format("Mirror {} has not finished its first copy. Try again when it has.", name));
    if (mirror.verification.has_value() && mirror.verification->finished == 0) return {};
    mirror.verification = status::MirrorVerification{.started = std::time(nullptr)};
    // A worker that is in a round finds the request afterwards.
    if (!mirror.round.has_value()) writer = {};
    return {};
  };
  return change_mirror(volume, request).map(without_key);
}

Explained<Mirror> promote_mirror(Volume& volume, const std::function<bool(const RestoreProgress&)>& progress) {
  const Id self = wire::new_mirror_writer();
  const auto stopped = change_mirror_state(volume, [&](MirrorState& state) -> Explained<void> {
    if (!state.mirror.held) return no_mirror(volume);
    if (is_promoted(state)) return {};
    set_state(*state.mirror.held, status::MirrorState::kStopped);
    state.writer = self;
    Mirror& mirror = *state.mirror.held;
    // The worker returns to an older snapshot if the source has deleted the newer ones.
    const Snapshot *const current = find_by_id(state.list, mirror.snapshot_id), *const last = last_complete(state);
    if (!mirror.round.has_value() && current != nullptr && current != last)
      mirror.round = status::MirrorRound{.snapshot = last->name, .goal = last->id, .started = std::time(nullptr)};
    // The files have lost what their snapshot has lost.
    mirror.needs_repair |= std::ranges::any_of(state.list.snapshots, [&](const Snapshot& each) {
      return current == nullptr && each.id == mirror.snapshot_id;
    });
    // If the promotion is not finished, the round must not continue on files that have been partly restored.
    if (std::optional<status::MirrorRound>& round = mirror.round.held) {
      round->phase = status::RoundPhase::kNames;
      round->cursor = {};
    }
    return check_promotable(volume, state);
  });
  if (!stopped || is_promoted(*stopped)) return stopped.map(without_key);
  const bool is_between = stopped->mirror->round.has_value();
  if (auto undone = is_between ? undo_round(volume, *stopped, progress) : Explained<void>(); !undone)
    return explain(undone.error() + " The mirror is stopped and still read-only. Promote it again afterwards.");

  const auto promote = [&](Mirror& mirror, Id& writer) -> Explained<void> {
    if (writer != self) return explain("Another command has changed the mirror in the meantime. Try again.");
    if (const Snapshot* const last = last_complete(*stopped); is_between && last->name != mirror.snapshot) {
      mirror.snapshot = last->name, mirror.snapshot_id = last->id;
      mirror.snapshot_taken = mirror.synced = last->created_s;
    }
    mirror.round = {};
    mirror.sealed_key = {};
    set_state(mirror, status::MirrorState::kPromoted);
    writer = {};
    return {};
  };
  return change_mirror(volume, promote).map(without_key);
}

Explained<void> delete_mirror(Volume& volume, bool force) {
  const auto forget = [&](MirrorState& state) -> Explained<void> {
    const std::string name = volume.map()->name;
    if (!state.mirror.held) return no_mirror(volume);
    if (state.mirror->state == status::MirrorState::kStarted)
      return explain(fmt::format("Mirror {0} is started. Stop it first: voldctl mirror stop {0}", name));
    if (state.mirror->round.has_value() && !force) {
      return explain(fmt::format(
          "Mirror {0} was stopped in the middle of a round, so its files are a mixture of two snapshots. Run `voldctl "
          "mirror promote {0}` to return to the last complete one, or add force to keep the files as they are.",
          name));
    }
    state.mirror = {};
    state.writer = {};
    return {};
  };
  return change_mirror_state(volume, forget).map([](const MirrorState&) {});
}

}  // namespace voldfs::dht
