#include "dht/quota/missed_renames.h"

#include <spdlog/spdlog.h>

#include <map>

#include "dht/names/ancestry.h"
#include "dht/route/pager.h"
#include "dht/util/by_id.h"

namespace voldfs::dht {
namespace {

constexpr size_t kRecordsAskedMax = wire::kDataMax / sizeof(wire::EntryBody);

// Of the directories that the brick has.
Result<std::map<Id, wire::DirRecord>> records_at(const Namespace& ns, SubvolumeId ordinal, std::span<const Id> ids) {
  std::vector<wire::ObjectRef> refs;
  for (const Id& id : ids) refs.push_back({id, {}});
  const auto reply = ns.rpc.call(ordinal, wire::Request(wire::Op::kGetattrMany, std::as_bytes(std::span(refs))), {});
  const auto entries = reply ? wire::parse_array<wire::EntryBody>(reply->data) : fail(reply.error());
  if (!entries) return fail(entries.error());
  std::map<Id, wire::DirRecord> records;
  for (const wire::EntryBody& entry : *entries)
    if (entry.attr.mode != 0) records[entry.object.id] = entry.dir;
  return records;
}

// Without the lock, a copy that a user renames meanwhile would be moved back below its former parent.
Result<void> mend_path_locked(const Namespace& ns, const NodePtr& dir, SubvolumeId ordinal) {
  const Caller caller{};
  TreeLock lock(ns, caller);
  if (auto held = lock.acquire(); !held) return held;
  if (auto mended = ns.directories.mend_path(dir, ordinal, caller); !mended) return mended;
  return lock.check_fresh();
}

Result<void> mend_if_moved(const Namespace& ns, SubvolumeId ordinal, StrayCopies& strays, const wire::DirRecord& copy,
                           bool has_parent) {
  const auto dir = ns.directories.find(copy.id, {});
  const auto home = dir ? ns.directories.home_record(*dir, {}) : fail(dir.error());
  if (home && home->parent == copy.parent && has_parent) return {};
  if (home && !strays.before.contains(*strays.now.emplace(copy.id, home->change).first)) return fail(EAGAIN);
  const auto mended = home ? mend_path_locked(ns, *dir, ordinal) : fail(home.error());
  if (mended) spdlog::info("missed_rename_mended brick={} dir={}", ordinal, copy.id.hex());
  const bool is_lost =
      !mended && (is_gone(mended.error()) || mended.error().code == ENOENT || mended.error().code == ENOLINK);
  if (is_lost) strays.lost.insert(copy.id);
  return is_lost ? Result<void>() : mended;
}

Result<void> mend_copies(const Namespace& ns, SubvolumeId ordinal, StrayCopies& strays, std::span<const Id> ids) {
  const auto copies = records_at(ns, ordinal, ids);
  if (!copies) return fail(copies.error());
  std::map<SubvolumeId, std::vector<Id>> by_home;
  std::vector<Id> parent_ids;
  for (const auto& [id, copy] : *copies) {
    if (id == kRootId || copy.role == wire::kRoleBackup) continue;
    by_home[copy.home].push_back(id);
    parent_ids.push_back(copy.parent);
  }
  const auto parents = records_at(ns, ordinal, parent_ids);
  if (!parents) return fail(parents.error());
  Result<void> result;
  for (const auto& [home, own] : by_home) {
    // A skeleton may name a former home.
    const auto told = ns.topology.is_gone(home) ? std::map<Id, wire::DirRecord>() : records_at(ns, home, own);
    if (!told) result = fail(told.error());
    if (!told) continue;
    for (const Id& id : own) {
      const wire::DirRecord& copy = copies->at(id);
      const bool has_parent = parents->contains(copy.parent) && parents->at(copy.parent).role != wire::kRoleBackup;
      if (has_parent && told->contains(id) && told->at(id).home == home && told->at(id).parent == copy.parent) continue;
      if (auto mended = mend_if_moved(ns, ordinal, strays, copy, has_parent); !mended) result = mended;
    }
  }
  return result;
}

Result<void> mend_in_batches(const Namespace& ns, SubvolumeId ordinal, StrayCopies& strays, std::span<const Id> ids,
                             const std::stop_token& stop) {
  Result<void> result;
  for (size_t first = 0; first < ids.size(); first += kRecordsAskedMax) {
    if (stop.stop_requested()) return fail(ECANCELED);
    const auto batch = ids.subspan(first, std::min(ids.size() - first, kRecordsAskedMax));
    if (auto mended = mend_copies(ns, ordinal, strays, batch); !mended) result = mended;
  }
  return result;
}

}  // namespace

Result<void> mend_missed_renames(const Namespace& ns, SubvolumeId ordinal, StrayCopies& strays, std::span<const Id> ids,
                                 const std::stop_token& stop) {
  strays.before = std::exchange(strays.now, {});
  return mend_in_batches(ns, ordinal, strays, ids, stop);
}

Result<void> mend_missed_renames(const Namespace& ns, SubvolumeId ordinal, StrayCopies& strays,
                                 const std::stop_token& stop) {
  strays.before = std::exchange(strays.now, {});
  Result<void> result;
  Pager<Id> pager(ns.rpc, ordinal, {}, {});
  while (pager.next()) {
    if (auto mended = mend_in_batches(ns, ordinal, strays, pager.page(), stop); !mended) result = mended;
    if (stop.stop_requested()) return fail(ECANCELED);
  }
  return pager.status() ? result : pager.status();
}

}  // namespace voldfs::dht
