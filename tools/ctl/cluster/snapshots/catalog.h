#pragma once

#include <optional>
#include <string>
#include <vector>

#include "dht/snapshot/control.h"
#include "mgmt/state/cluster_state.h"
#include "tools/ctl/cluster/client/state_source.h"
#include "tools/ctl/verb.h"

// Finds the snapshots that a command line names. Asks the bricks, and needs no voldmgmt.
namespace voldfs::ctl {

struct VolumeSnapshots {
  mgmt::VolumePtr volume{};
  dht::MergedSnapshotList found{};
  std::vector<Snapshot> chosen{};

  const std::string& name() const { return volume->map.name; }
  Json json_of(const Snapshot& snapshot) const;
};

struct SnapshotCatalog {
  std::vector<VolumeSnapshots> volumes{};
  std::vector<std::string> gaps{};  // a sentence for each volume whose list is missing or may be old
  std::string doubt{};              // why this node may not know which volumes have snapshots

  // All snapshots of one volume, or of all volumes.
  static Explained<SnapshotCatalog> of_volume(const Place& place, const std::optional<std::string>& name);
  // The one volume that has all these snapshots, which are chosen in this order. Each is NAME or VOLUME@NAME.
  static Explained<SnapshotCatalog> of_names(const Place& place, const Arguments& words);
  // By the line's SNAPSHOT or VOLUME. With neither, all snapshots.
  static Explained<SnapshotCatalog> of_line(const Place& place, const VerbLine& line);

  // Refuses if there are gaps, so that a change never hits a snapshot that was not meant.
  Explained<void> check_complete() const;
  // The chosen snapshots in JSON, and the gaps. Has no text.
  Report report() const;
};

std::optional<std::string> volume_in(const VerbLine& line);
bool allows_snapshots(const Json& map);
Explained<void> check_started(const mgmt::Volume& volume);
// Notes why the report is incomplete.
void add_gap(Report& report, const std::string& sentence);

}  // namespace voldfs::ctl
