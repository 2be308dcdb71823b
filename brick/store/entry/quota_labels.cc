#include "brick/store/entry/quota_labels.h"

#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/kept_ctime.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/tables/store.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

constexpr size_t kQuotaAncestorsMax = 4096;  // copies that have missed renames can form a ring

bool is_not_here(Error error) { return error.code == wire::kDirAbsent || error.code == wire::kDirRemoved; }

// Read it under the entry's lock. A scan that follows a change of this label then corrects the entry.
Result<uint32_t> label_within(const QuotaLedger& ledger, const Directory& dir) {
  return read_quota_label(dir.fd()).map([&](uint32_t label) { return ledger.tree().meaning_of(label); });
}

// A parked subdirectory is not among its parent's entries. The last scan of a quota labels those.
bool may_have_children(const Store& store, const Directory& dir) {
  bool has_any = false;
  if (!each_entry(dir.fd(), ".", [&](const dirent&) { return !(has_any = true); }) || has_any) return true;
  const auto is_no_directory = [&](const dirent& entry) {
    has_any = entry.d_type == DT_DIR || entry.d_type == DT_UNKNOWN;
    return !has_any;
  };
  return !each_entry(store.parked(), ".", is_no_directory) || has_any;
}

// A directory whose parent is not on this brick keeps its label.
Result<void> inherit_label(Store& store, const Directory& dir, const Id& parent_id, bool is_new) {
  QuotaLedger& ledger = store.quotas();
  const auto parent = store.directories().find_in_tree(parent_id);
  if (!parent && !is_not_here(parent.error())) return fail(parent.error());
  CountedInode inode(&ledger, dir.fd());
  if (!inode || inode.status().st_nlink == 0) return {};
  const uint32_t own = ledger.tree().number_of(dir.id()), former = inode.label();
  const auto around = parent ? label_within(ledger, **parent) : former;
  if (!around) return fail(around.error());
  if (own != kWholeVolume && parent) ledger.tree().nest(own, *around);
  const uint32_t label = own != kWholeVolume || dir.is_root() ? own : *around;
  if (label == former) return {};
  if (!is_new) keep_ctime(dir.fd());
  if (auto set = inode.set_label(label); !set) return set;
  if (!is_new && may_have_children(store, dir)) ledger.scans().queue({dir.id(), label, former});
  return {};
}

// `relabel` gets what is no directory, and the label of `dir`.
void label_name(Store& store, const Directory& dir, const std::string& name, const auto& relabel) {
  QuotaLedger& ledger = store.quotas();
  const auto label_file = [&]() -> Result<void> {
    CountedInode inode(&ledger, dir.fd(), name.c_str());
    if (!inode) return {};
    if (S_ISDIR(inode.status().st_mode)) return fail(EISDIR);
    return label_within(ledger, dir).and_then([&](uint32_t quota) { return relabel(inode, quota); });
  };
  auto done = label_file();
  if (!done && done.error().code == EISDIR)
    done = get_id_at(dir.fd(), name.c_str()).map([&](const Id& id) { label_directory(store, id); });
  // A directory without an id is labelled when it is adopted.
  if (!done && done.error().code != ENODATA && done.error().code != ENOENT)
    ledger.recount().note_failure(done.error(), name);
}

}  // namespace

NewInode::NewInode(Store& store, const Directory& dir) : ledger_(store.quotas()), dir_(dir) {}

Result<void> NewInode::admit(const wire::QuotaUsage& usage) {
  if (!ledger_.is_on()) return {};
  return label_within(ledger_, dir_).and_then([&](uint32_t label) {
    return ledger_.enforcer().reserve({label, usage}, room_);
  });
}

Result<void> NewInode::identify(int at, const char* name, const Id& id) {
  CountedInode inode(&ledger_, at, name);
  inode.use(room_);
  if (auto set = set_id_at(at, name, id); !set || !inode) return set;
  return label_within(ledger_, dir_).and_then([&](uint32_t label) { return inode.set_label(label); });
}

void label_entry(Store& store, const Directory& dir, const std::string& name, const QuotaScan* scan) {
  label_name(store, dir, name,
             [&](CountedInode& file, uint32_t quota) { return relabel_met(store.quotas(), file, quota, scan); });
}

void label_link(Store& store, const Directory& dir, const std::string& name) {
  label_name(store, dir, name, [&](CountedInode& file, uint32_t quota) {
    return relabel_for(store.quotas(), file, {std::nullopt, quota});
  });
}

void label_renamed(Store& store, const Directory* from, const Directory& dir, const std::string& name) {
  label_name(store, dir, name, [&](CountedInode& file, uint32_t quota) {
    const bool matters = from != nullptr && file.status().st_nlink > 1;
    const auto former = matters ? label_within(store.quotas(), *from) : kUncounted;
    return former.and_then([&](uint32_t left) { return relabel_for(store.quotas(), file, {left, quota}); });
  });
}

void label_directory(Store& store, const Id& id, bool is_new) {
  if (!store.quotas().is_on()) return;
  const auto dir = store.directories().find_in_tree(id);
  Result<void> done = dir.map([](const DirectoryPtr&) {});
  for (Id parent; done && parent != (*dir)->record().parent;) {  // once more if it was renamed meanwhile
    parent = (*dir)->record().parent;
    done = inherit_label(store, **dir, parent, is_new);
  }
  if (!done && !is_not_here(done.error()) && !(dir && (*dir)->removed()))
    store.quotas().recount().note_failure(done.error(), id.hex());
}

void label_orphan(Store& store, int dir, const std::string& name) {
  CountedInode inode(&store.quotas(), dir, name.c_str());
  if (!inode || inode.status().st_nlink != 1) return;
  if (const auto set = inode.set_label(kUncounted); !set) store.quotas().recount().note_failure(set.error(), name);
}

Result<uint32_t> quota_of_directory(Store& store, const Id& id) {
  Id at = id;
  for (size_t depth = 0; depth < kQuotaAncestorsMax; ++depth) {
    if (const uint32_t number = store.quotas().tree().number_of(at); number != kWholeVolume || at == kRootId)
      return number;
    const auto dir = store.directories().find_in_tree(at);
    if (!dir) break;
    at = (*dir)->record().parent;
  }
  return store.directories().find_in_tree(id).and_then(
      [&](const DirectoryPtr& dir) { return label_within(store.quotas(), *dir); });
}

}  // namespace voldfs::store
