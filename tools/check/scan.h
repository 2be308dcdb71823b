#pragma once

#include <sys/types.h>

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/view/position.h"
#include "brick/replica/view/view.h"
#include "brick/store/disk/state/identity.h"
#include "brick/store/disk/calls/inode_key.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/entry/mover_files.h"
#include "brick/wire/types.h"
#include "dht/map/volume_map.h"
#include "tools/check/finding.h"

namespace voldfs::check {

struct ScannedDirectory;

// A name in a brick's tree, directories too: what the disk says of it, not yet judged. All entries of the bricks are in
// memory at once, so what few of them have is allocated apart.
struct ScannedEntry {
  const ScannedDirectory* dir = nullptr;  // that it lies in
  std::string name;
  uint32_t mode = 0;
  uint32_t nlink = 0;
  uint64_t inode = 0;
  uint64_t size = 0;
  std::optional<Id> id;  // none: it has none, or one that is not 16 bytes (bad_id)
  bool bad_id = false;
  std::unique_ptr<wire::Link> stub;
  bool bad_stub = false;  // has the attribute, and it cannot be read
  std::unique_ptr<store::Leaving> leaving;
  bool bad_leaving = false;
  const ScannedDirectory* directory = nullptr;  // what it is, if it is one

  bool is_stub() const { return stub || bad_stub; }
  bool is_named_copy() const { return is_stub() && directory; }
  std::string path() const;
};

struct ScannedDirectory {
  const ScannedEntry* entry = nullptr;  // null: the brick's root, or outside of the tree
  Id id;                                // none: see the entry
  std::optional<wire::DirRecord> record;
  bool bad_record = false;
  size_t attributes = 0;  // a hash of what copies have from home: mode, owner, users' attributes
  uint64_t inode = 0;
  store::InodeKey key;      // on a replica, where the index holds keys
  std::string index_text;   // its handle, which the index of a plain brick holds (store::Handles)
  std::string path_in_dot;  // of one in .voldfs/parked or .voldfs/backup: where, from .voldfs
  std::vector<std::unique_ptr<ScannedEntry>> entries;

  std::string path() const { return !path_in_dot.empty() ? "/.voldfs/" + path_in_dot : entry ? entry->path() : "/"; }
  const ScannedEntry* entry_named(const std::string& name) const;
  bool has_role(uint8_t role) const { return record && (record->role & role) != 0; }
};

// Everything that an offline check needs to know of one brick. Holds the brick's lock for as long as it lives, so
// that nobody serves it meanwhile. One thread.
struct BrickScan {
  std::string path;
  unique_fd root, dot, lock;
  store::Identity identity;
  std::vector<uint8_t> key;
  std::optional<dht::VolumeMap> map;                           // the brick's own copy
  std::vector<std::unique_ptr<ScannedDirectory>> directories;  // the root first
  std::unordered_map<Id, std::vector<const ScannedDirectory*>> directories_by_id;
  std::vector<const ScannedEntry*> objects;  // with an id, and no directories: in the order of their ids
  ScannedDirectory parked;  // .voldfs/parked, and of what is in it the files alone; it is in none of the lists
  std::vector<Id> tombs, open, transactions;  // tombs: sorted
  std::vector<Id> in_transactions;            // the objects that those move, link or replace
  std::vector<store::HoldRecord> holds;       // of movers' attempts
  Id committed_attempt;                       // that of the journal; none: there is no journal
  std::vector<Id> committed_moves;            // the files that it moves
  Findings findings;        // of the scan itself: what could not be read
  bool whole = true;        // everything could be read: what is not here is not on the brick
  bool owes_scrub = false;  // its host went down while it served, and no scrub has mended it since
  std::optional<replica::View> view;  // the newest that a replica has stored
  replica::TreeState tree_state;      // of a data replica

  bool is_replica() const { return !identity.replica.is_none(); }
  const ScannedDirectory& root_directory() const { return *directories.front(); }
  const ScannedDirectory* directory(const Id& id) const;
  std::span<const ScannedEntry* const> links(const Id& id) const;  // that an object has in the tree
  const ScannedEntry* object(const Id& id) const;                  // the first of them
  void find(Severity severity, const char* kind, const std::string& where, const std::string& sentence);
  void find_unreadable(const std::string& where, const std::string& sentence);
};

// Fails with a sentence if the directory cannot be checked: it is no brick, or it is being served.
Explained<std::unique_ptr<BrickScan>> scan_brick(const std::string& path);

// Reads the brick once more, under the lock that `scan` holds.
Explained<std::unique_ptr<BrickScan>> rescan_brick(const BrickScan& scan);

// Opens a directory by its path from `root`, one name after the other: a tree may be deeper than a path may be long.
// `make`: what is missing.
Result<unique_fd> open_below(int root, std::string_view path, bool make);

}  // namespace voldfs::check
