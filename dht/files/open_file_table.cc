#include "dht/files/open_file_table.h"

#include <utility>
#include <vector>

namespace voldfs::dht {

OpenFilePtr OpenFileTable::add(const NodePtr& node, wire::Reply& reply, const wire::EntryBody& entry, uint32_t flags,
                               const Caller& opener) {
  auto file = std::make_shared<OpenFile>(*this, rpc_, node, reply.asked_brick, entry, attr_grant_of(reply, entry.attr),
                                         flags, opener, std::move(reply.descriptor));
  const std::lock_guard lock(mutex_);
  files_[file.get()] = file;
  return file;
}

void OpenFileTable::release(const OpenFilePtr& file, const Caller& caller) {
  locks_.drop_open(*file, caller);
  file->close();
  const OpenFile::Address address = file->address();
  releases_.add(address.brick, address.open);
}

void OpenFileTable::remove(const OpenFile& file) {
  const std::lock_guard lock(mutex_);
  files_.erase(&file);
}

bool OpenFileTable::reclaim(SubvolumeId ordinal, bool lost) {
  std::vector<OpenFilePtr> files;  // they may end here, so outside of the lock
  {
    const std::lock_guard lock(mutex_);
    files.reserve(files_.size());
    for (const auto& [key, weak] : files_)
      if (OpenFilePtr file = weak.lock()) files.push_back(std::move(file));
  }
  if (lost) releases_.forget(ordinal);
  for (const OpenFilePtr& file : files) {
    if (file->brick() != ordinal || file->is_closed()) continue;
    // A file may not come back: it was removed by hand, or its handle has changed with a copied brick. It is opened
    // again when it is used, and the application gets that error.
    if (const auto open = file->reopen(file->opener()); !open && open.error().code == EHOSTDOWN) return false;
    if (!locks_.reclaim(*file, lost)) return false;
  }
  return true;
}

}  // namespace voldfs::dht
