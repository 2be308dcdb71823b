#pragma once

#include <functional>
#include <map>
#include <optional>

#include "brick/store/past/past.h"
#include "brick/store/past/record_index.h"
#include "brick/store/past/records.h"

namespace voldfs::store::past {

// What the layers from a snapshot on say of the inode that had an id then. It reads only the layers that a question
// needs, and each of them once. Lives within one run of IdLocks::read() for that id.
class History {
 public:
  // A layer in which the inode has changed. Only these have its names and pieces.
  struct Change {
    RecordPaths paths;
    State state;
  };

  // The changes that matter.
  struct Filter {
    std::vector<std::string> paths{};  // those that have one of these records
    uint64_t size = 0;                 // and those of a file with fewer bytes
    bool has_first = false;            // and the first one
  };

  struct End {
    bool has_ended = false;  // the live inode of that id, if there is one, is another
    bool is_gone = false;    // the layer has that record
    uint32_t layer = 0;
  };

  // True: no later change is needed.
  using Visit = std::function<Result<bool>(const Change&)>;

  History(Past& past, uint32_t snapshot, const RecordKey& key)
      : dot_(past.dot), index_(past.layers.index()), snapshot_(snapshot), key_(key), paths_(snapshot, key) {}

  // In the snapshot's own layer.
  const RecordPaths& paths() const { return paths_; }
  // The inode's state at the snapshot. Null: no layer has one.
  Result<const State*> state();
  Result<End> end();
  // Visits at least the changes that pass the filter, the oldest first. Nothing: `visit` has stopped it.
  Result<std::optional<End>> each_change(const Filter& filter, const Visit& visit);
  // The layers that may have the file's handle.
  Result<LayerNumbers> layers_with_handle() const { return index_->layers_with(snapshot_, paths_.handle()); }

 private:
  struct Records {
    std::optional<Change> change{};
    End end{};
  };

  Result<const Records*> read(uint32_t layer);
  Result<LayerNumbers> layers_with(uint32_t first, const std::vector<std::string>& paths) const;
  Result<LayerNumbers> layers_passing(uint32_t first, const Filter& filter) const;

  const int dot_;
  const std::shared_ptr<RecordIndex> index_;
  const uint32_t snapshot_;
  const RecordKey key_;
  const RecordPaths paths_;
  std::map<uint32_t, Records> layers_;
};

}  // namespace voldfs::store::past
