#pragma once

#include <functional>
#include <optional>
#include <string>

#include "dht/mirror/mirror_state.h"
#include "dht/mirror/source.h"
#include "dht/mirror/source_link.h"
#include "dht/mirror/transfer.h"

namespace voldfs::dht {

// What the worker lends to a round or a verification.
struct MirrorSites {
  // The mirror, opened as its writer.
  Volume& volume;
  const Source& source;
  SourceLink& link;
  // The source's snapshots, and the mirror's state when the work starts.
  const SnapshotList& theirs;
  const MirrorState& state;
  // Edits the stored state. It fails unless all bricks have the result, and this process is still the writer.
  std::function<Explained<void>(const std::function<void(status::Mirror&)>& edit)> store{};
  // Is called about every ten seconds, with the data that is left. It may run on any thread.
  std::function<void(uint64_t bytes_left)> on_progress{};
};

struct RoundError {
  std::string message{};
  // True if the goal itself may be the cause, because one of its files is unreadable or does not fit. It is false for
  // an outage at either site, and if the round has advanced its cursor before it failed.
  bool is_about_goal = false;
};

// Brings the mirror's files to the snapshot `goal` of the source, and takes the mirror's own snapshot of them
// (docs/design/mirrors.md, "A round"). `round` is either new, in which case the files must equal `base` if there is
// one, or it is the stored state of an interrupted round that is past RoundPhase::kNames.
tl::expected<void, RoundError> run_round(const MirrorSites& sites, status::MirrorRound round, const Snapshot& goal,
                                         const Snapshot* base);

// Continues to compare the mirror's files with the snapshot `current` of the source, and stores the findings. It
// returns early if the source takes a snapshot, so that the next round need not wait.
// REQUIRES: No round is in progress, and the last one has reached `current`.
Explained<void> run_verification(const MirrorSites& sites, status::MirrorVerification verification,
                                 const Snapshot& current);

// Records that the mirror's files equal its snapshot `own`, which is a copy of the source's snapshot `theirs`.
void note_common_snapshot(status::Mirror& mirror, const Snapshot& own, const Snapshot& theirs);

// Returns the newest snapshot in `list` that has this id and is not broken, or null. After a repair, a mirror has two.
const Snapshot* find_by_id(const SnapshotList& list, const Id& id);

}  // namespace voldfs::dht
