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

// Numbers of layers, in ascending order and without duplicates.
using LayerNumbers = std::vector<uint32_t>;

LayerNumbers union_of(const LayerNumbers& a, const LayerNumbers& b);

// An in-memory index that tells which layers may contain a given record.
//
// Each snapshot has a layer, a directory of records (small files) with the old versions of whatever changed before the
// next snapshot. A reader of snapshot N needs the oldest layer from N on that has a record of the attributes, directory
// entry or data chunk in question (see keeping_disk.h). Without the index, each read of an old snapshot would have to
// probe hundreds of layers. Like a Bloom filter, the index may name layers that do not have the record, but it never
// omits one that does.
//
// The index covers only the "sealed" layers, which are those that rarely change. The index is built lazily: the first
// query about a path lists the path's parent directory in those layers, and stores the hashes of the names in a table.
// The few records that are added to a sealed layer later are reported through add(). The unsealed layers are the newest
// one and those involved in the merge of a deleted snapshot's layer into the previous one. They change all the time, so
// they are simply part of every answer.
//
// Layers::index() creates the index, and Layers discards it whenever the layers or the list of snapshots change.
// Nothing is stored on disk. Any thread may call any method. Queries may block on the disk, and fail only if
// Disk::vouch() finds that this replica's copy of a directory cannot be trusted. A layer that cannot be read is
// included in the answer, so that the reader encounters the error itself.
class RecordIndex {
 public:
  struct Limits {
    // When the tables would exceed this many bytes, all of them are discarded.
    size_t bytes_max = size_t{64} << 20;
    // One query reads about this many directory entries for a table, and leaves the remaining layers to later queries.
    // If a single directory has more entries, it is not indexed, and its layer is part of every answer about it.
    size_t listed_max = 8'192;
    // The most paths that add() may store, counting both records and their parent directories.
    size_t added_max = 65'536;
  };

  // `dot` is a descriptor of `.voldfs`, which must outlive this object.
  RecordIndex(int dot, LayerNumbers sealed, LayerNumbers unsealed, const Limits& limits)
      : dot_(dot), sealed_(std::move(sealed)), unsealed_(std::move(unsealed)), limits_(limits) {}

  // Returns the layers from `first` on that may contain the record or directory `path`. Here and below, `path` is
  // relative to `.voldfs` and may name any layer, because the layer number in it is ignored.
  Result<LayerNumbers> layers_with(uint32_t first, std::string_view path);

  // Returns the layers from `first` on in which the state record `path` (an inode's saved attributes) may describe a
  // file of fewer than `size` bytes, or may be a marker (an empty record, which says that the inode is newer than the
  // snapshot). A reader needs these layers to notice truncations.
  Result<LayerNumbers> layers_with_size_below(uint32_t first, std::string_view path, uint64_t size);

  // Lists the saved entries of one directory; `path` is its RecordPaths::names(), the folder with one record for each
  // changed entry. Calls `take` for each name that the index has from the layers in the range [first, limit), possibly
  // more than once. Returns the layers from `first` on that the index does not cover, which the caller has to list
  // itself.
  Result<LayerNumbers> each_name(uint32_t first, uint32_t limit, std::string_view path,
                                 const std::function<void(std::string_view)>& take);

  // Reports a new record. Call it after the record has been created, while the id of its inode is still locked. Returns
  // false if the index is full, in which case the caller must discard it.
  bool add(uint32_t layer, std::string_view path);

  // Returns the approximate memory that the tables use, in bytes.
  size_t bytes() const;

 private:
  // A row with this value matches every query. It stands for a layer that could not be indexed, or for a marker.
  static constexpr uint64_t kAlways = 0;

  struct Row {
    uint64_t value = kAlways;  // The hash of a name, or a file's size plus 1.
    uint32_t layer = 0;
    uint32_t name = 0;  // The offset of the name in Table::names.

    auto operator<=>(const Row&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
  };

  // What the sealed layers from `first` on contain at one path. A table is immutable once it has been stored, so
  // queries search it without a lock.
  struct Table {
    uint32_t first = UINT32_MAX;
    std::vector<Row> rows{};  // Sorted.
    // The names themselves, each terminated by NUL. They are stored only for a RecordPaths::names() directory.
    std::string names{};

    size_t bytes() const { return rows.size() * sizeof(Row) + names.size(); }
    // Appends the layer of each row whose value is in [value_min, value_max] and whose layer is at least `from`.
    void add_layers(uint64_t value_min, uint64_t value_max, uint32_t from, LayerNumbers& layers) const;
  };

  // A table indexes either the names in a directory, or the file sizes in a state record.
  enum class Kind : uint8_t { kNames, kSizes };

  struct Query {
    Kind kind = Kind::kNames;
    std::string_view path{};  // The path within a layer, such as "/XX/ID". It is empty for the layer itself.
    uint64_t value_min = 1, value_max = 0;  // The values that match, inclusive. By default, none does.
  };

  struct Answer {
    LayerNumbers layers{};                 // The sealed layers that match, and those that the table does not cover.
    std::shared_ptr<const Table> table{};  // Null if the query needed no table.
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
  // Locked by the hash of a table's path while the table is extended, so that parallel readers list its directories
  // only once.
  IdLocks extending_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::map<std::pair<Kind, std::string>, std::shared_ptr<const Table>> tables_ GUARDED_BY(mutex_);
  size_t bytes_ GUARDED_BY(mutex_) = 0;  // The memory that tables_ uses.
  // The paths that add() has reported. Each row's value is the hash of the path within the layer.
  std::set<Row> added_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::store::past
