#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>

#include "brick/replica/tree/item.h"
#include "brick/replica/tree/page_reader.h"

namespace voldfs::replica {

class Tree;

// Reads into memory what an upcoming change will need: the inodes with their index records and ctime notes, the
// directory entries, and the pages that will be partly overwritten.
//
// All replies of a replica set wait for a change in progress, and a secondary applies changes one at a time, so a
// change that has to read the disk stalls every client. On disks with seek latency, the primary therefore first
// announces the items of a change (the entries, attributes and ranges that it affects), and all replicas prefetch them
// while only that one request waits (docs/design/replication.md, "Prefetching"). The primary calls read(), and a
// secondary calls start().
//
// Errors are ignored, because the change will get them itself. Any thread that runs as root may call any method.
class Prefetcher {
 public:
  explicit Prefetcher(const Tree& tree) : tree_(tree) {}

  // Reads the inodes and entries, and starts to read the pages. Each page holds a reference to `waiter` until it has
  // been read.
  void start(std::span<const Item> items, const std::shared_ptr<void>& waiter);
  // Like start(), but also waits for the pages.
  void read(std::span<const Item> items);
  // Returns the number of changes that have been prefetched.
  uint64_t count() const { return count_.load(); }

 private:
  void read_notes(int inode, const InodeKey& key) const;
  void read_entry(int dir, const char* name) const;
  void start_pages(unique_fd file, const Item& item, const std::shared_ptr<void>& waiter);

  const Tree& tree_;
  std::atomic<uint64_t> count_{0};
  PageReader pages_;
};

}  // namespace voldfs::replica
