#include "brick/store/past/recovery.h"

#include <spdlog/spdlog.h>

#include <unordered_map>

#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/space/reserve.h"
#include "brick/store/past/chunks.h"
#include "brick/store/past/copy_on_write.h"

namespace voldfs::store::past {
namespace {

constexpr char kRootHandlePath[] = "past/root";

struct RemovedFile {
  Id id{};
  bool is_moved = false;
};

// Returns nullopt if this entry of `tmp` is not a removed file.
std::optional<RemovedFile> removed_file_of(const std::string& name) {
  const Id id = id_of_record(name).value_or(Id{});
  for (const bool is_moved : {false, true})
    if (tmp_path(name) == CopyOnWrite::staging_path(id, is_moved)) return RemovedFile{id, is_moved};
  return std::nullopt;
}

// After a power failure, an overwrite may be on the disk although its chunks are not linked into their layer. The
// chunks therefore cannot wait for free space, and may use the brick's reserve.
Result<void> recover_chunks_using_reserve(Past& past, const std::string& name) {
  Reserve reserve(past.dot);
  const auto recovered = recover_chunks(past, name);
  if (recovered != fail(ENOSPC) || !reserve.is_supported()) return recovered;
  reserve.refill();  // This finds out how much the reserve contains.
  const Reserve::Loan loan(reserve, Reserve::Purpose::kUpkeep, Reserve::kFailuresMax);
  return recover_chunks(past, name);
}

Result<void> renew_handles(Past& past) {
  Result<void> done;
  const auto note = [&done](const Result<void>& result) { done = done ? result : done; };
  const auto note_failure = [&](const WalkedEntry&, Error error) { note(fail(error)); };
  std::unordered_multimap<Id, std::string> records;
  const auto collect = [&](const WalkedEntry& entry) {
    const auto id = id_of_record(entry.name);
    if (id && entry.path.ends_with(RecordPaths::kHandleSuffix)) records.emplace(*id, kFolder + entry.path);
    return id ? Walk::kSkipBelow : Walk::kGoOn;
  };
  walk_tree(past.dot, kFolder, collect, note_failure);
  const auto renew = [&](const WalkedEntry& entry) {
    if (records.empty()) return Walk::kStop;
    if (entry.path == "/.voldfs/past" || entry.path == "/.voldfs/replica" || entry.path == "/.voldfs/quarantine")
      return Walk::kSkipBelow;
    const auto id = entry.type == DT_DIR ? Id{} : find_id(entry.dir, entry.name);
    if (!id) note(fail(id.error()));
    while (const auto record = records.extract(id.value_or(Id{}))) {
      const auto handle = past.handles.make_at(entry.dir, entry.name, *id, static_cast<wire::ObjectType>(entry.type));
      note(handle ? past.records.replace(record.mapped(), encode_handle(*handle)) : fail(handle.error()));
    }
    return Walk::kGoOn;
  };
  walk_tree(past.directory->root(), ".", renew, note_failure);
  return done;
}

// Renews the saved handles if they have become invalid. The root's handle changes whenever all others do.
Result<void> check_handles(Past& past, bool may_walk) {
  const auto root = past.handles.make(past.directory->root(), kRootId, wire::ObjectType::kDirectory).map(encode_handle);
  if (!root) return fail(root.error());
  if (read_value(past.dot, kRootHandlePath).value_or(std::nullopt) == *root) return {};
  if (auto renewed = may_walk ? renew_handles(past) : Result<void>(); !renewed) return renewed;
  return past.records.replace(kRootHandlePath, *root);
}

}  // namespace

Result<void> recover(Past& past) {
  const auto names = names_in(past.dot, kTmpFolder);
  if (!names) return unless_absent(fail(names.error()));
  for (const std::string& name : *names) {
    const auto file = removed_file_of(name);
    auto recovered = file ? CopyOnWrite(past, {file->id}).retain_inode(file->id, file->is_moved)
                          : recover_chunks_using_reserve(past, name);
    if (file && !recovered && is_full(recovered.error())) continue;  // finish_removals() tries again later.
    if (!recovered && (is_full(recovered.error()) || is_permanent_error(recovered.error(), past.dot)))
      recovered = past.layers.mark_broken(past.layers.current()->newest(), recovered.error());
    if (!recovered) return recovered;
    if (disk().unlinkat(past.dot, tmp_path(name).c_str(), 0) != 0 && errno != ENOENT)
      spdlog::warn("snapshot_leftover_stays name={:?} error={}", name, errno);
  }
  // Until a later start succeeds, snapshots give EIO for the files that have been renamed since.
  if (const auto checked = check_handles(past, true); !checked)
    spdlog::warn("snapshot_handles_stale error={}", checked.error().code);
  return {};
}

Result<void> finish_removals(Past& past) {
  const DiskScope below(&past.disk);
  const auto names = names_in(past.dot, kTmpFolder);
  if (!names) return unless_absent(fail(names.error()));
  Result<void> all;
  for (const std::string& name : *names) {
    const auto file = removed_file_of(name);
    if (!file) continue;
    CopyOnWrite cow(past, {file->id});
    // A file that still has its own id is being undeleted.
    const auto retained = find_id(past.dot, tmp_path(name).c_str()).and_then([&](const Id& id) {
      return is_kept_id(id) ? cow.retain_inode(file->id, file->is_moved) : Result<void>();
    });
    if (!unless_absent(retained)) all = retained;
  }
  return all;
}

Result<void> prepare_folder(Past& past) {
  const DiskScope below(&past.disk);
  if (auto made = past.layers.make_folder(); !made) return made;
  return past.layers.is_keeping() ? Result<void>() : check_handles(past, false);
}

}  // namespace voldfs::store::past
