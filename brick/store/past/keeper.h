#pragma once

#include "brick/store/past/past.h"
#include "brick/store/past/records.h"

namespace voldfs::store::past {

// What the snapshots need of an id's present inode, and where that goes.
struct Need {
  enum class Kind : uint8_t {
    kNothing,   // no snapshot is open, or its inode of that id is gone
    kNew,       // nothing either, and a marker says so
    kAll,       // its state has not been kept yet
    kButState,  // it has
  };
  Kind kind = Kind::kNothing;
  Layer* layer = nullptr;
  RecordPaths paths{0, {}};
  uint64_t size = 0;  // kButState: as kept

  bool is_old() const { return kind >= Kind::kAll; }
  // Whether the removal of this file frees more room than its records take.
  bool is_outgrown_by(const struct stat& file) const {
    return kind == Kind::kButState && file.st_nlink == 1 &&
           static_cast<uint64_t>(file.st_blocks) * S_BLKSIZE >= size + kPieceBytes;
  }
};

// A name that a system call is about to change.
struct Entry {
  int dir = -1;
  const char* name = nullptr;
  Id parent{};  // none: one of the brick's own folders
  wire::Link occupant{};

  static Result<Entry> at(int dir, const char* path);
  Id inode() const { return occupant.brick.is_none() ? occupant.object : Id{}; }  // none for a stub too
  bool is_directory() const { return occupant.type == wire::ObjectType::kDirectory; }
  // Whether it lies among the removed files that are still open, or a mover's copies. No snapshot shows those entries.
  bool is_nameless(int dot) const;
  RecordKey key() const { return {inode(), is_directory()}; }
};

// Holds the locks of some ids, and writes the records that a change of them needs. It does nothing for an id that is
// none. Lives on one thread's stack, whose disk must be Past::disk.
class Keeper {
 public:
  Keeper(Past& past, const IdLocks::Ids& ids)
      : past_(past), pass_(past.keepers), guard_(past.ids, ids), set_(past.layers.now()) {}

  const LayerSet& set() const { return *set_; }
  Result<Need> need(const RecordKey& key) const;

  // For a file without a name that is about to go. Only the snapshots from before it lost its name need it, so this
  // moves its later records to the layer of the last of those, or drops them. After a failure need() is still right.
  Result<Need> need_of_nameless(const Id& id);

  Result<void> note_new(const RecordKey& key);
  // Of `path` in `at`, or of `at`. kStaleHandle: the inode has been removed and kept since its id was read.
  Result<Need> keep_state(const RecordKey& key, int at, const char* path = "");
  Result<void> keep_name(const Entry& entry);
  // For an inode that leaves the entry, and lives on.
  Result<void> keep_track(const Entry& entry);

  // What has come and gone leaves no record. Call after the change.
  void forget_if_absent(const Entry& entry);
  void forget_if_new(const RecordKey& key);

  // A removed file passes through this path, where a start finds it.
  static std::string transit_path(const Id& id, bool is_moved);
  // Takes it from there into its layer, without the data that no snapshot reads, or removes it if none needs it. After
  // a failure it is still there.
  Result<void> bury(const Id& id, bool is_moved);
  // `is_closing`: the file has had no name, and the brick still has its last descriptor.
  Result<void> bury(const Id& id, bool is_moved, const Need& need, bool is_closing = false);

 private:
  Result<void> put(const Need& need, const std::string& path, std::span<const std::byte> value);

  Past& past_;
  const RequestEpochs::Pass pass_;
  const IdLocks::Guard guard_;
  const std::shared_ptr<const LayerSet> set_;
};

}  // namespace voldfs::store::past
