#include "dht/files/open_file_table.h"

#include <algorithm>
#include <utility>
#include <vector>
#include <spdlog/spdlog.h>

#include "dht/files/open_names.h"

namespace voldfs::dht {

OpenFilePtr OpenFileTable::add(const NodePtr& node, wire::Reply& reply, const wire::EntryBody& entry, uint32_t flags,
                               const Caller& opener) {
  auto file = std::make_shared<OpenFile>(*this, rpc_, node, reply.asked_brick, entry, attr_grant_of(reply, entry.attr),
                                         flags, opener, std::move(reply.descriptor));
  const MutexLock lock(mutex_);
  files_[file.get()] = file;
  return file;
}

void OpenFileTable::release(const OpenFilePtr& file) {
  file->close();
  const OpenFile::Address address = file->address();
  releases_.add(address.brick, address.open);
}

void OpenFileTable::remove(const OpenFile& file) {
  const MutexLock lock(mutex_);
  files_.erase(&file);
}

// They may end with the result, so outside of the lock.
std::vector<OpenFilePtr> OpenFileTable::all_files() {
  std::vector<OpenFilePtr> files;
  const MutexLock lock(mutex_);
  files.reserve(files_.size());
  for (const auto& [key, weak] : files_)
    if (OpenFilePtr file = weak.lock()) files.push_back(std::move(file));
  return files;
}

bool OpenFileTable::reclaim(SubvolumeId ordinal, bool lost) {
  ++reclaims_;
  constexpr size_t kBatchFiles = 1'024;
  std::vector<OpenFilePtr> files = all_files();
  if (lost) releases_.forget(ordinal);
  const auto is_gone = [ordinal](const OpenFilePtr& file) { return file->brick() != ordinal || file->is_closed(); };
  std::erase_if(files, is_gone);
  // A file may not come back: it was removed by hand, or its handle has changed with a copied brick. It is opened
  // again when it is used, and the application gets that error.
  const auto reopen = [&](const OpenFilePtr& file) {
    return is_gone(file) ? fail(EBADF) : file->reopen(file->opener());
  };
  for (size_t next = 0; next < files.size();) {
    const OpenFilePtr& first = files[next++];
    const auto open = reopen(first);
    if (open == fail(EHOSTDOWN)) return false;
    if (!open) continue;
    const auto others = std::span(files).subspan(next, std::min(files.size() - next, kBatchFiles));
    for (const OpenFilePtr& file : first->reopen_others(others))
      if (reopen(file) == fail(EHOSTDOWN)) return false;
    next += others.size();
  }
  const auto reclaim_locks = [&](const OpenFilePtr& file) { return is_gone(file) || locks_.reclaim(*file, lost); };
  return std::ranges::all_of(files, reclaim_locks) && tell_open_names(rpc_, ordinal, files).has_value();
}

Result<void> OpenFileTable::follow_one(OpenFile& file, SubvolumeId brick, const wire::Handle& handle) {
  // A restart of the new brick before the switch would lose what it has been given, and reclaim() would not know.
  for (uint64_t reclaims = ~reclaims_.load(); std::exchange(reclaims, reclaims_.load()) != reclaims_.load();) {
    const auto copy = file.open_copy(brick, handle);
    if (!copy) return fail(copy.error());
    if (!locks_.reclaim_at(file, *copy, unless_down({}))) return fail(EHOSTDOWN);
    MutexLock lock(mutex_);
    if (file.is_closed()) {  // its release has gone to the original
      lock.unlock();
      releases_.add(copy->brick, copy->open);
      return {};
    }
    file.node()->set_location({brick, handle});
    file.switch_to(*copy);
  }
  return {};
}

Result<void> OpenFileTable::follow_all(const Id& id, SubvolumeId brick, const wire::Handle& handle) {
  const MutexLock following(following_);
  for (const OpenFilePtr& file : all_files()) {
    if (file->node()->id() != id || file->brick() == brick || file->is_closed()) continue;
    const OpenFile::Address original = file->address();
    const auto followed = follow_one(*file, brick, handle);
    if (file->brick() == brick) releases_.add(original.brick, original.open);
    if (!followed) return followed;
  }
  releases_.tell_all();  // the file's other users wait for this
  return {};
}

Result<void> OpenFileTable::follow(const wire::Link& copy, const Caller& caller) {
  // This mount may not have heard of the new brick yet. Fetch each brick's map until one lists it.
  for (const SubvolumeId ordinal : topology_.all_ordinals())
    if (topology_.ordinal_of(copy.brick) == 0) static_cast<void>(topology_.fetch_map(ordinal));
  const SubvolumeId brick = topology_.ordinal_of(copy.brick);
  if (brick == 0) return fail(EIO);
  for (;;) {
    auto followed = follow_all(copy.object, brick, copy.handle);
    if (followed || followed.error().code != EHOSTDOWN) return followed;
    if (const auto back = rpc_.call(brick, wire::Request(wire::Op::kStatus), caller); !back) return fail(back.error());
  }
}

void OpenFileTable::follow_later(const wire::Link& copy) {
  if (const MutexLock lock(mutex_); !to_follow_.insert(copy.object).second) return later_.see_to_thread();
  later_.run({}, [this, copy] {
    Caller quick;
    quick.only_if_up = true;
    if (const auto followed = follow(copy, quick); !followed)
      spdlog::debug("move_not_followed file={} error={}", copy.object.hex(), followed.error().code);
    const MutexLock lock(mutex_);
    to_follow_.erase(copy.object);
  });
}

Result<void> OpenFileTable::find_again(OpenFile& file, const Caller& caller) {
  // A handle changes when its file moves, or when its brick gains or loses replicas.
  const auto map = topology_.map();
  const BrickEntry* brick = map->brick(file.brick());
  if (!map->task && (brick == nullptr || brick->set_version == 0)) return fail(ESTALE);
  if (auto found = relocate_(file.node(), caller); !found) return found;
  const Location location = file.node()->location();
  if (location.brick == file.brick()) return file.reopen(caller);
  return follow({topology_.brick_id(location.brick), file.node()->id(), {}, {}, {}, 0, 0, location.handle}, caller);
}

}  // namespace voldfs::dht
