#include "brick/replica/tree/descriptor_cache.h"

#include <fcntl.h>

#include <algorithm>

#include "brick/replica/tree/inode_state.h"

namespace voldfs::replica {

DescriptorCache::Entry* DescriptorCache::find(const InodeKey& key) {
  for (Entry& entry : entries_) {
    if (entry.key != key) continue;
    entry.last_use = ++uses_;
    return &entry;
  }
  return nullptr;
}

Result<int> DescriptorCache::get(const InodeKey& key) {
  if (const Entry* entry = find(key)) return entry->fd.get();
  return tree_.open_inode(key, O_RDONLY).map([&](unique_fd fd) { return put(key, std::move(fd), false); });
}

Result<int> DescriptorCache::get_writable(const InodeKey& key) {
  if (const Entry* entry = find(key); entry != nullptr && entry->is_writable) return entry->fd.get();
  unique_fd file;
  const auto open = [&] {
    return tree_.open_inode(key, O_RDWR, S_IFREG).map([&](unique_fd fd) { file = std::move(fd); });
  };
  Result<void> opened = open();
  if (!opened && opened.error().code == EPERM)
    opened = get(key).and_then([&](int fd) { return while_unprotected(fd, open); });
  return opened.map([&] { return put(key, std::move(file), true); });
}

int DescriptorCache::peek(const InodeKey& key) {
  const Entry* const entry = find(key);
  return entry != nullptr ? entry->fd.get() : -1;
}

int DescriptorCache::put(const InodeKey& key, unique_fd fd, bool is_writable) {
  Entry* entry = find(key);
  if (entry == nullptr) entry = &*std::ranges::min_element(entries_, {}, &Entry::last_use);
  *entry = {key, std::move(fd), is_writable, ++uses_};
  return entry->fd.get();
}

void DescriptorCache::drop(const InodeKey& key) {
  if (Entry* entry = find(key)) *entry = {};
}

}  // namespace voldfs::replica
