#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// A file handle of name_to_handle_at(2). It includes the inode's generation, so it never fits a later inode.
struct KernelHandle {
  uint8_t size = 0;  // 0: none
  uint8_t type = 0;
  std::array<uint8_t, 28> bytes{};

  bool operator==(const KernelHandle&) const = default;
};

struct IndexRecord {
  KernelHandle handle;
  uint16_t file_type = 0;  // the S_IFMT bits
};
static_assert(sizeof(IndexRecord) == 32);

// The tables `replica/inodes/TERM`, which lead from keys to handles. They are not synced, so after a power failure a
// record may be missing or outdated. Any thread.
class InodeIndex {
 public:
  struct TableSize {
    InodeKey limit;  // one after its last record
    uint64_t records_allocated = 0;
  };

  explicit InodeIndex(unique_fd folder) : folder_(std::move(folder)) {}

  // A record that is absent has no handle.
  Result<IndexRecord> get(const InodeKey& key);
  Result<void> put(const InodeKey& key, const IndexRecord& record);
  // Returns the old record. A block whose last record goes is given back to the file system.
  Result<IndexRecord> erase(const InodeKey& key);

  // Both ascend.
  Result<std::vector<TableSize>> list_tables() const;
  Result<std::vector<InodeKey>> keys_from(const InodeKey& first, size_t count);

 private:
  using Table = std::shared_ptr<const unique_fd>;  // a thread may still use a table that has left the cache

  // Null: there is none.
  Result<Table> table_of(const InodeKey& key, bool create);

  const unique_fd folder_;
  std::mutex write_mutex_;   // keeps a record from being put into a block that is about to be freed; a leaf
  std::mutex tables_mutex_;  // a leaf
  std::vector<std::pair<uint64_t, Table>> tables_;  // guarded by tables_mutex_; with their terms, the last used first
};

}  // namespace voldfs::replica
