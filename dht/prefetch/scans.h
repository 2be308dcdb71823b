#pragma once

#include <array>
#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"

namespace voldfs::dht {

// Recognizes a process that has listed a directory and opens its files in order: as listed (tar, grep -r), by name
// (rsync, a shell's *) or by inode number (cp -r). It is a guess, and forgets what it has no room for. Any thread; its
// lock is a leaf.
class Scans {
 public:
  static constexpr size_t kFilesMax = 32'768;  // of all directories
  static constexpr size_t kDirectoriesMax = 32;
  static constexpr size_t kInOrderMin = 3;  // files in a row that make a scan
  static constexpr size_t kAheadStep = 4,
                          kAheadMax = 16;   // files that are predicted for each one in order, and at most
  static constexpr size_t kSkippedMax = 3;  // files between two that still count as in order

  struct File {
    std::string name;
    uint64_t inode = 0;
  };
  // A page of the directory's listing has had these regular files.
  void listed(const Id& dir, bool is_first_page, std::vector<File> files);
  // A file has been opened for reading. Returns the names that are likely to follow, each only once.
  std::vector<std::string> opened(const Id& dir, std::string_view name);

 private:
  enum Order : uint8_t { kAsListed, kByName, kByInode, kOrders };
  struct Cursor {
    std::vector<uint32_t> files;  // indexes in this order; sorted when a file is opened
    std::optional<size_t> last;   // the rank of the file that was opened last
    size_t in_order = 0;          // files in a row
    size_t predicted = 0;         // the rank up to which names have been returned
  };
  struct Directory {
    Id id;
    std::vector<File> files{};
    std::array<Cursor, kOrders> cursors{};

    bool is_before(Order order, uint32_t one, uint32_t other) const;
    void sort_new_files();
    void advance(Order order, uint32_t file, bool is_expected);
  };

  Directory* find(const Id& dir) REQUIRES(mutex_);  // Also moves the directory to the front.

  Mutex<LockLevel::kLeaf> mutex_;
  std::list<Directory> directories_ GUARDED_BY(mutex_);  // the one used last comes first
  size_t files_ GUARDED_BY(mutex_) = 0;
  Order usual_ GUARDED_BY(mutex_) = kOrders;  // of the last scan, which speaks for the next directory
};

}  // namespace voldfs::dht
