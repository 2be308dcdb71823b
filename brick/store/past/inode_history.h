#pragma once

#include <functional>
#include <map>
#include <optional>

#include "brick/store/past/past.h"
#include "brick/store/past/record_index.h"
#include "brick/store/past/records.h"

namespace voldfs::store::past {

// Reads what has happened to one inode since a snapshot was taken.
//
// Each snapshot has a layer: a directory of records with the old versions of whatever changed before the next snapshot.
// The version of an inode's attributes (its state), of a directory entry or of a data chunk at snapshot N is in the
// oldest layer from N on that has a record of it. If no layer has one, the live version applies (see keeping_disk.h).
// This class performs that search through the layers for one inode, from the oldest to the newest. The search stops at
// the layer in which the inode was removed, because later records with the same id belong to another inode.
//
// SnapshotView creates an InodeHistory on the stack for each query. A volume can have hundreds of layers, so the class
// asks the in-memory RecordIndex which layers may be relevant, and reads the inode's state in each of them at most
// once. The cached results are valid only as long as the inode's records do not change. The object must therefore be
// created and destroyed within one run of the function passed to IdLocks::read() for the inode's id. It is not
// thread-safe.
//
// The methods fail with EBADMSG if a record is malformed, and with EIO if the records on this replica are known to be
// damaged.
class InodeHistory {
 public:
  // A layer in which the inode changed. Only such a layer can have saved entries or data chunks of the inode.
  struct Change {
    RecordPaths paths;  // The paths of the inode's records in that layer.
    InodeState state;   // The inode's attributes when that layer's snapshot was taken.
  };

  // Selects the changes that a caller is interested in. A change passes if it meets any of the three conditions.
  struct Filter {
    // The layer has one of these records. The layer number within each path is ignored.
    std::vector<std::string> paths{};
    // The inode is a regular file, and its saved size is less than this number of bytes.
    uint64_t size = 0;
    // This flag is set, and the change is the first one since the snapshot.
    bool includes_first = false;
  };

  // Says whether and where the inode's history ends.
  struct EndOfLife {
    // True if the inode has been removed, or did not exist yet at the snapshot. If a live inode has the same id, it is
    // a different inode.
    bool has_ended = false;
    // True if the inode was removed from the live tree, and is retained in `layer` at RecordPaths::retained_inode().
    bool is_retained = false;
    // The number of the layer in which the history ends. It is meaningful only if `has_ended` is true.
    uint32_t layer = 0;
  };

  // The callback of each_change(). It returns true to stop, or false to continue with the next change.
  using Visit = std::function<Result<bool>(const Change&)>;

  InodeHistory(Past& past, uint32_t snapshot, const RecordKey& key)
      : dot_(past.dot), index_(past.layers.index()), snapshot_(snapshot), key_(key), paths_(snapshot, key) {}

  // Returns the paths of the inode's records in the snapshot's own layer. The records need not exist.
  const RecordPaths& paths() const { return paths_; }

  // Returns the inode's attributes at the snapshot, or null if no layer has saved them. In that case, end() tells
  // whether the live inode or a retained one has them. The pointer is valid as long as this object.
  Result<const InodeState*> state();

  // Returns whether and in which layer the inode's history ends. If it has not ended, the live inode is the one that
  // the snapshot shows.
  Result<EndOfLife> end();

  // Calls `visit` for each change that passes the filter, the oldest first. Other changes may be visited too. Returns
  // nullopt if `visit` stopped the iteration, and otherwise the same as end().
  Result<std::optional<EndOfLife>> each_change(const Filter& filter, const Visit& visit);

  // Returns the layers that may have a saved file handle of the inode, in ascending order.
  Result<LayerNumbers> layers_with_handle() const { return index_->layers_with(snapshot_, paths_.handle()); }

 private:
  // What one layer says about the inode.
  struct Records {
    std::optional<Change> change{};
    EndOfLife end{};
  };

  Result<const Records*> read(uint32_t layer);
  Result<LayerNumbers> layers_with(uint32_t first, const std::vector<std::string>& paths) const;
  Result<LayerNumbers> layers_passing(uint32_t first, const Filter& filter) const;

  const int dot_;
  const std::shared_ptr<RecordIndex> index_;
  const uint32_t snapshot_;
  const RecordKey key_;
  const RecordPaths paths_;
  std::map<uint32_t, Records> layers_;  // The layers that have been read so far, by number.
};

}  // namespace voldfs::store::past
