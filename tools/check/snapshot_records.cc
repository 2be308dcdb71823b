#include "tools/check/snapshot_records.h"

#include <fcntl.h>

#include <system_error>
#include <unordered_set>

#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/past/records.h"

namespace voldfs::check {
namespace {

namespace past = store::past;

// Takes the layers from the newest to the oldest, because a record may rely on those of later layers. Paths are
// relative to `.voldfs`. A method that returns EBADMSG has met a malformed record.
class SnapshotRecordCheck {
 public:
  explicit SnapshotRecordCheck(const BrickScan& scan)
      : scan_(scan), dot_(scan.dot.get()), is_scan_complete_(scan.whole) {}

  Findings run(const past::LayerSet& set) {
    if (set.active().empty()) return {};
    note_files_outside_of_tree();
    for (size_t at = set.all.size(); at-- > 0;) {
      const uint32_t layer = set.all[at]->number;
      if (set.active(layer + 1).empty()) break;
      check_layer(layer);
      // A merge works id by id, so a record that a deleted layer relies on may already have moved.
      if (is_scan_complete_ && !set.list.is_deleted(layer)) report_missing_inodes();
      needs_.clear();
    }
    return std::move(findings_);
  }

 private:
  using Check = std::function<Result<void>(const std::string& path, const std::string& name)>;
  struct Need {
    Id id;
    std::string record;
  };

  void find(Severity severity, const char* kind, const std::string& path, const std::string& sentence) {
    findings_.push_back({severity, kind, scan_.path, "/.voldfs/" + path, sentence, false});
  }

  void report(const std::string& path, const Result<void>& checked) {
    if (checked) return;
    const int code = checked.error().code;
    if (code == EBADMSG || code == ENOTDIR || code == ELOOP)
      return find(Severity::kError, "snapshot-record", path, "is malformed, or does not belong here");
    is_scan_complete_ = false;
    find(Severity::kError, "unreadable", path, "cannot be read: " + std::generic_category().message(code));
  }

  // Fails only if the folder cannot be listed.
  Result<void> check_each(const std::string& folder, const Check& check) {
    return names_in(dot_, folder.c_str()).map([&](const std::vector<std::string>& names) {
      for (const std::string& name : names) {
        const std::string path = std::string(folder).append("/").append(name);
        report(path, check(path, name));
      }
    });
  }

  void note_files_outside_of_tree() {
    const auto note = [this](const WalkedEntry& entry) {
      if (const auto id = past::find_id(entry.dir, entry.name)) retained_.insert(*id);
      else is_scan_complete_ = false;
      return voldfs::Walk::kGoOn;
    };
    for (const char* folder : {"open", "parked", "tmp", "mover"})
      walk_tree(dot_, folder, note, [this](const WalkedEntry&, Error) { is_scan_complete_ = false; });
    const auto note_leftover = [this](const std::string& path, const std::string& name) {
      if (const auto id = past::id_of_record(name)) retained_.insert(*id);
      find(Severity::kPending, "snapshot-tmp", path, "was being saved for a snapshot when the brick stopped");
      return Result<void>();
    };
    report(past::kTmpFolder, past::unless_absent(check_each(past::kTmpFolder, note_leftover)));
  }

  void check_layer(uint32_t layer) {
    const auto record = [&](const std::string& path, const std::string& name) {
      const auto key = past::RecordKey::of_record(name);
      return key ? check_record(key->id, {layer, *key}, path) : fail(EBADMSG);
    };
    const auto bucket = [&](const std::string& path, const std::string&) { return check_each(path, record); };
    report(past::layer_path(layer), check_each(past::layer_path(layer), bucket));
  }

  Result<store::Bytes> value_of(const std::string& path) const {
    return past::read_value(dot_, path).map([](const auto& value) { return value.value_or(store::Bytes()); });
  }

  Result<void> check_record(const Id& id, const past::RecordPaths& paths, const std::string& path) {
    const auto name = [this](const std::string& record, const std::string&) { return check_name(record); };
    if (path == paths.state()) return check_state(id, path);
    if (path == paths.retained_inode()) return check_retained_inode(id, paths);
    if (path == paths.pending_renames()) return check_each(path, name);
    // A handle only helps to find a file that a name leads to. A merge may leave one of a file that no snapshot has.
    if (path == paths.handle()) return value_of(path).and_then(past::decode_handle).map([](const wire::Handle&) {});
    if (path != paths.names() && path != paths.truncation() && path != paths.chunks() && path != paths.chunk(0))
      return fail(EBADMSG);
    if (value_of(paths.state()) == store::Bytes())
      find(Severity::kError, "snapshot-state", path, "has lost its state record, so snapshots show later changes");
    if (path == paths.names()) return check_each(path, name);
    if (path == paths.truncation()) return past::read_truncation_offset(dot_, paths).map([](uint64_t) {});
    return path == paths.chunks() ? check_chunks(paths) : check_chunk(path);
  }

  // Only the state and the entries of a directory are saved. It has no retained inode.
  Result<void> check_state(const Id& id, const std::string& path) {
    const auto value = value_of(path);
    if (value && value->empty()) return {};
    const auto state = value.and_then(past::InodeState::decode);
    if (!state || S_ISDIR(state->attr.mode)) retained_.insert(id);
    if (!state) return fail(state.error());
    if (S_ISREG(state->attr.mode)) need(id, path);
    if (S_ISDIR(state->attr.mode) && !store::decode_directory(state->directory, id)) return fail(EBADMSG);
    return {};
  }

  // A directory that has been removed and has come back has a marker instead.
  Result<void> check_retained_inode(const Id& id, const past::RecordPaths& paths) {
    retained_.insert(id);
    const auto mark = past::find_id(dot_, paths.retained_inode().c_str());
    if (!mark && mark.error().code != EUCLEAN) return fail(mark.error());
    if (mark && store::is_kept_id(*mark)) return {};
    const auto state = value_of(paths.state()).and_then(past::InodeState::decode);
    if (!state || !S_ISDIR(state->attr.mode))
      find(Severity::kError, "snapshot-inode", paths.retained_inode(),
           "is not marked as a removed file that is retained for snapshots");
    return {};
  }

  Result<void> check_name(const std::string& path) {
    return value_of(path).and_then(past::decode_occupant).map([&](const wire::Link& occupant) {
      if (!occupant.object.is_none() && occupant.brick.is_none()) need(occupant.object, path);
    });
  }

  Result<void> check_chunks(const past::RecordPaths& paths) {
    const auto chunk = [&](const std::string& path, const std::string& name) {
      const auto number = past::parse_number(name);
      return number && path == paths.chunk(*number) ? check_chunk(path) : fail(EBADMSG);
    };
    return check_each(paths.chunks(),
                      [&](const std::string& folder, const std::string&) { return check_each(folder, chunk); });
  }

  Result<void> check_chunk(const std::string& path) {
    struct stat chunk {};
    if (::fstatat(dot_, path.c_str(), &chunk, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
    if (S_ISLNK(chunk.st_mode))
      find(Severity::kNote, "snapshot-piece", path,
           "was unreadable when it was saved for a snapshot, so reading it there fails with EIO");
    else if (!S_ISREG(chunk.st_mode) || static_cast<uint64_t>(chunk.st_size) > past::kSpanBytes) return fail(EBADMSG);
    return {};
  }

  void need(const Id& id, const std::string& record) {
    if (scan_.object(id) == nullptr && scan_.directory(id) == nullptr) needs_.push_back({id, record});
  }

  void report_missing_inodes() {
    for (const Need& each : needs_)
      if (!retained_.contains(each.id))
        find(Severity::kError, "snapshot-dangling", each.record,
             "needs " + each.id.hex() + ", which is neither in the volume nor retained for snapshots");
  }

  const BrickScan& scan_;
  const int dot_;
  bool is_scan_complete_;            // True if an id that was not found certainly does not exist.
  std::unordered_set<Id> retained_;  // The ids found outside of the tree, in this layer, or in a later one.
  std::vector<Need> needs_;          // What this layer's records need that is not in the tree.
  Findings findings_;
};

}  // namespace

Findings check_snapshot_records(const BrickScan& scan, const past::LayerSet& set) {
  return SnapshotRecordCheck(scan).run(set);
}

}  // namespace voldfs::check
