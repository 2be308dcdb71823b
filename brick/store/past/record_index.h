#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/store/past/id_locks.h"

namespace voldfs::store::past {

using LayerNumbers = std::vector<uint32_t>;  // ascending

LayerNumbers union_of(const LayerNumbers& a, const LayerNumbers& b);

// Tells in which layers a record may be, so that a reader of an old snapshot need not look into all later ones. It may
// name too many layers, and never too few.
//
// It lists the folders of the *sealed* layers when they are first asked about, and is told of the few records that are
// added to them later. The other layers, which changes and merges write to all the time, are in every answer.
//
// Any thread. An error is that of Disk::vouch().
class RecordIndex {
 public:
  struct Limits {
    size_t bytes_max = size_t{64} << 20;  // beyond this, all that has been listed is forgotten
    // A query lists about so many entries, and leaves the other layers to the next ones. A folder that has more by
    // itself stays in every answer.
    size_t listed_max = 8'192;
    size_t added_max = 65'536;  // records and their folders
  };

  // `dot`: a descriptor of `.voldfs`, which outlives this.
  RecordIndex(int dot, LayerNumbers sealed, LayerNumbers unsealed, const Limits& limits)
      : dot_(dot), sealed_(std::move(sealed)), unsealed_(std::move(unsealed)), limits_(limits) {}

  // The layers from `first` on that may have this record or folder. `path` is its path in any layer.
  Result<LayerNumbers> layers_with(uint32_t first, std::string_view path);
  // Those in which this state record may be a marker, or that of a file with fewer bytes than `size`.
  Result<LayerNumbers> layers_with_size_below(uint32_t first, std::string_view path, uint64_t size);

  // For the folder of a directory's names, in the layers from `first` on and below `limit`. Calls `take` for the names
  // that it knows, and returns the layers from `first` on in which the caller has to list the folder itself.
  Result<LayerNumbers> each_name(uint32_t first, uint32_t limit, std::string_view path,
                                 const std::function<void(std::string_view)>& take);

  // Call after a record has been made, while its id's lock is held. False: the index is full, and must not be used
  // again.
  bool add(uint32_t layer, std::string_view path);

  size_t bytes() const;

 private:
  static constexpr uint64_t kAlways = 0;  // a value that matches every query

  struct Row {
    uint64_t value = kAlways;
    uint32_t layer = 0;
    uint32_t name = 0;  // its offset in Table::names

    auto operator<=>(const Row&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
  };

  // What the sealed layers from `first` on have at one path: the hashes of a folder's names, or a state's size plus 1.
  struct Table {
    uint32_t first = UINT32_MAX;
    std::vector<Row> rows{};  // sorted
    std::string names{};      // each ended by NUL; only for the folder of a directory's names

    size_t bytes() const { return rows.size() * sizeof(Row) + names.size(); }
    void add_layers(uint64_t value_min, uint64_t value_max, uint32_t from, LayerNumbers& layers) const;
  };

  enum class Kind : uint8_t { kNames, kSizes };

  struct Query {
    Kind kind = Kind::kNames;
    std::string_view path{};  // within a layer, as "/XX/ID"; empty for the layer itself
    uint64_t value_min = 1, value_max = 0;
  };

  struct Answer {
    LayerNumbers layers{};                 // those that match, and those of which the table does not tell
    std::shared_ptr<const Table> table{};  // may be null
  };

  Result<LayerNumbers> sealed_with(uint32_t first, std::string_view path);
  Result<Answer> look_up(uint32_t first, const Query& query);
  Result<Table> extend(const Table& table, uint32_t first, const Query& query, LayerNumbers& unread) const;
  Result<void> add_names(uint32_t layer, std::string_view folder, Table& table) const;
  void add_size(uint32_t layer, std::string_view state, Table& table) const;
  LayerNumbers with_unlisted(const LayerNumbers& listed, uint32_t first, std::string_view path) const;
  std::shared_ptr<const Table> find(const Query& query) const;
  void store(const Query& query, std::shared_ptr<const Table> table);

  const int dot_;
  const LayerNumbers sealed_, unsealed_;
  const Limits limits_;
  IdLocks extending_;  // by the hash of a table's path, so that parallel reads list its folders only once
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::map<std::pair<Kind, std::string>, std::shared_ptr<const Table>> tables_ GUARDED_BY(mutex_);
  size_t bytes_ GUARDED_BY(mutex_) = 0;     // of tables_
  std::set<Row> added_ GUARDED_BY(mutex_);  // by the hash of the path within the layer
};

}  // namespace voldfs::store::past
