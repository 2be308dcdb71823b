#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "brick/base/config/keyring.h"
#include "brick/base/status/mirror.h"
#include "brick/wire/mirror.h"
#include "dht/restore/restore.h"
#include "dht/snapshot/control.h"

// Reads and changes the state of a mirror, which is stored in its list of snapshots (docs/design/mirrors.md, "The
// state"). Each `volume` must have been opened by open_for_snapshots() with the servers' key. The functions block, and
// their errors are messages for the administrator.
namespace voldfs::dht {

struct MirrorState {
  SnapshotList list{};
  status::Optional<status::Mirror> mirror{};
  // The one client that may change the mirror's files, or the null id.
  Id writer{};
  // Why bricks other than the root's home may not have this state yet. It is empty if all have it.
  std::string brick_errors{};
};

// Also passes the list on to the bricks that have an older one.
Explained<MirrorState> read_mirror_state(Volume& volume);

// Lets `edit` change `mirror` and `writer`, and stores the result. If another process stores a state first, `edit` is
// called again with that one. An error of `edit` is returned, and nothing is stored.
Explained<MirrorState> change_mirror_state(Volume& volume, const std::function<Explained<void>(MirrorState&)>& edit);

// Makes a client's changes to a volume durable, without a sync for each file. One thread at a time may use it.
class WriteBarrier {
 public:
  explicit WriteBarrier(Volume& volume) : volume_(volume) {}

  // Syncs all bricks. Call it once before the first change. It fails if a brick may have lost changes since
  // then, or is still checking its names after a power failure.
  Explained<void> sync();

  // Describes the bricks of the last sync, and tells whether they include all of `earlier`, with their files.
  status::MirrorBricks bricks() const;
  bool has_all(const status::MirrorBricks& earlier) const { return hash_up_to(earlier.last) == earlier.hash; }

 private:
  Id hash_up_to(SubvolumeId last) const;

  Volume& volume_;
  std::map<SubvolumeId, wire::SyncFilesReply> synced_;
  std::optional<uint64_t> data_epoch_;
};

// Restores the whole volume to one of its snapshots, durably and without keeping an undo snapshot. `volume` must be
// the mirror's writer.
Explained<void> roll_back_mirror(Volume& volume, const Snapshot& snapshot,
                                 const std::function<bool(const RestoreProgress&)>& progress = {});

// Every client of a volume can read its list of snapshots, so the source's key is encrypted with the servers' key.
std::string seal_key(const Secret& key, const Secret& servers_key);
// Returns a wrong key if the text is damaged or the servers' key has been replaced.
Secret unseal_key(const std::string& sealed, const Secret& servers_key);

// Converts any bytes to the form in which the state stores them, and back.
std::string to_hex(std::string_view bytes);
std::string from_hex(std::string_view digits);

}  // namespace voldfs::dht
