#include "brick/replica/tree/prefetcher.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <future>
#include <utility>

#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/digest_table.h"
#include "brick/replica/tree/limits.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

void Prefetcher::start(std::span<const Item> items, const std::shared_ptr<void>& waiter) {
  ++count_;
  for (const Item& item : items) {
    auto inode = tree_.open_inode(item.inode, item.kind == Item::Kind::kData ? O_RDONLY | O_NOATIME : O_PATH);
    if (!inode) continue;
    read_notes(inode->get(), item.inode);
    if (item.kind == Item::Kind::kEntry && !item.name.empty()) read_entry(inode->get(), item.name.c_str());
    if (item.kind == Item::Kind::kData) start_pages(std::move(*inode), item, waiter);
  }
}

void Prefetcher::read(std::span<const Item> items) {
  const auto done = std::make_shared<std::promise<void>>();
  const std::future<void> all = done->get_future();
  start(items, std::shared_ptr<void>(nullptr, [done](void*) { done->set_value(); }));
  all.wait();
}

void Prefetcher::read_notes(int inode, const InodeKey& key) const { tree_.ctimes().unverified_level(inode, key); }

void Prefetcher::read_entry(int dir, const char* name) const {
  const unique_fd inode(::openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  const auto key = inode ? tree_.key_of(inode.get()) : fail(ENOENT);
  if (!key) return;
  read_notes(inode.get(), *key);
  tree_.digests().get(*key);  // Removing the inode will erase this record.
}

void Prefetcher::start_pages(unique_fd file, const Item& item, const std::shared_ptr<void>& waiter) {
  struct stat status {};
  if (::fstat(file.get(), &status) != 0 || !S_ISREG(status.st_mode)) return;
  const auto size = static_cast<uint64_t>(status.st_size);
  // Even a write of whole pages needs the part of the extent tree that maps them, and SEEK_DATA loads that part.
  if (item.begin < size) ::lseek(file.get(), static_cast<off_t>(item.begin), SEEK_DATA);
  ::posix_fadvise(file.get(), 0, 0, POSIX_FADV_RANDOM);
  const auto shared = std::make_shared<const unique_fd>(std::move(file));
  uint64_t last = UINT64_MAX;
  for (const uint64_t edge : {item.begin, item.end}) {
    const uint64_t page = edge / kPrefetchedPageBytes * kPrefetchedPageBytes;
    if (page != edge && page < size && std::exchange(last, page) != page) pages_.read({shared, page, waiter});
  }
}

}  // namespace voldfs::replica
