#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>

#include "brick/replica/tree/item.h"
#include "brick/replica/tree/page_reader.h"

namespace voldfs::replica {

class Tree;

// Reads what a change of some items will need, so that the change itself, for which all replies wait, finds it in
// memory: the inodes with their records and notes, the entries, and the pages that are written in part. An error is
// left to the change. Any thread, as root.
class Prefetcher {
 public:
  explicit Prefetcher(const Tree& tree) : tree_(tree) {}

  // Waits for the inodes and entries. The pages come later, and hold `waiter` until then.
  void start(std::span<const Item> items, const std::shared_ptr<void>& waiter);
  // Waits for all.
  void read(std::span<const Item> items);
  uint64_t count() const { return count_.load(); }  // of changes

 private:
  void read_notes(int inode, const InodeKey& key) const;
  void read_entry(int dir, const char* name) const;
  void start_pages(unique_fd file, const Item& item, const std::shared_ptr<void>& waiter);

  const Tree& tree_;
  std::atomic<uint64_t> count_{0};
  PageReader pages_;
};

}  // namespace voldfs::replica
