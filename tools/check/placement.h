#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>

#include "brick/base/id.h"
#include "brick/wire/types.h"
#include "dht/map/volume_map.h"
#include "tools/check/roster.h"
#include "tools/check/scan.h"

namespace voldfs::check {

// Whether flips and handovers must reach this copy. They leave out skeletons, and a former backup or the root of an
// added brick may be behind too. REQUIRES: it has a record.
bool must_be_current(const ScannedDirectory& copy, uint16_t ordinal);

// Which layout and which home each directory has now. Once a volume has had a task, one copy's record does not tell:
// the highest epoch and the highest generation on the named bricks count. Borrows the map.
class Placement {
 public:
  Placement(const BricksByOrdinal& bricks, const dht::VolumeMap& map);

  // The record with the directory's present epoch, generation, home and backup.
  wire::DirRecord current(wire::DirRecord record) const;
  // False: only copies that may be behind are named, so current() may be too.
  bool is_known(const Id& dir) const;
  // Null: the map does not have it, or the named bricks do not tell which it is.
  const dht::Layout* layout_of(const wire::DirRecord& dir) const;
  // The brick that a name hashes to. 0: the layout is not known.
  uint16_t hashed(const wire::DirRecord& dir, const std::string& name) const;
  // The authority of a name. 0: any brick may have it (epoch 0), or the directory is not understood.
  uint16_t authority_of(const ScannedDirectory& dir, const std::string& name) const;
  // Whether the entry is a stub that a flip has left at a former or future authority. No mount sees it, and what it
  // says may be out of date.
  bool is_shadow(const BrickScan& scan, const ScannedEntry& entry) const;

 private:
  struct Newest {
    uint32_t epoch = 0;
    const wire::DirRecord* record = nullptr;  // of the highest generation, home's if that is named
    bool is_known = false;
  };

  const dht::VolumeMap& map_;
  std::unordered_map<Id, Newest> newest_;  // empty if the volume has had no task
};

}  // namespace voldfs::check
