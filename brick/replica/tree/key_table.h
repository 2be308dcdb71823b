#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

using KeyVisitor = std::function<Result<bool>(const InodeKey&)>;

// Holds a record for each key, in a sparse file for each term. The files are not synced, so after a power failure a
// record may be missing or outdated. Any thread.
class KeyTable {
 public:
  using Record = std::array<uint8_t, 32>;  // zeros: there is none

  struct TableSize {
    InodeKey limit;  // one after its last record
    uint64_t records_allocated = 0;
  };

  // The files are named by their term, followed by `suffix`.
  explicit KeyTable(unique_fd folder, std::string suffix = {})
      : folder_(std::move(folder)), suffix_(std::move(suffix)) {}

  Result<Record> get(const InodeKey& key);
  Result<void> put(const InodeKey& key, const Record& record);
  // Returns the old record. A block whose last record goes is given back to the file system.
  Result<Record> erase(const InodeKey& key);

  // Whether a file that is open has lost its name.
  bool has_removed_table();

  // Both ascend.
  Result<std::vector<TableSize>> list_tables() const;
  Result<std::vector<InodeKey>> keys_from(const InodeKey& first, size_t count);
  // Visits the keys in [first, limit). Returns false if `visit` has stopped it by returning false.
  Result<bool> each_key(const InodeKey& first, const InodeKey& limit, const KeyVisitor& visit);

 private:
  using Table = std::shared_ptr<const unique_fd>;  // a thread may still use a table that has left the cache

  std::string name_of(uint64_t term) const { return std::to_string(term) + suffix_; }
  // Null: there is none.
  Result<Table> table_of(const InodeKey& key, bool create);

  const unique_fd folder_;
  const std::string suffix_;
  Mutex<LockLevel::kLeaf> write_mutex_;  // keeps a record from being put into a block that is about to be freed
  Mutex<LockLevel::kLeaf> tables_mutex_;
  std::vector<std::pair<uint64_t, Table>> tables_ GUARDED_BY(tables_mutex_);  // with their terms, the last used first
};

inline constexpr char kTablesFolder[] = "inodes";

// `folder` is `.voldfs/replica`.
Result<unique_fd> open_tables_folder(int folder);

}  // namespace voldfs::replica
