#include "mgmt/host/left_files.h"

#include <fmt/format.h>

#include <optional>
#include <string>
#include <vector>

#include "brick/base/clock.h"
#include "brick/wire/access.h"
#include "brick/wire/status.h"
#include "dht/util/by_id.h"
#include "dht/util/dirent_view.h"
#include "mgmt/host/brick_session.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {
namespace {

constexpr std::string_view kSearchGoesOn = "Repeat the command within a minute to continue the search.";
constexpr int64_t kSearchResumedWithinMs = 60'000;
constexpr uint32_t kSearchPageBytes = 128U << 10;
constexpr size_t kLeftPathPartsMax = 64;  // in a refusal

struct LeftFile {
  Id dir{};
  std::string name{};
  bool has_id = false;
};

// The empty lost+found of mkfs is nobody's. A directory with an id is searched by itself.
bool would_be_lost(const Id& dir, const dht::DirentView& entry) {
  if (entry.header.kind != wire::EntryKind::kObject) return false;
  if (entry.header.type != wire::ObjectType::kDirectory) return true;
  return entry.header.id.is_none() && (dir != kRootId || entry.name != "lost+found");
}

Result<std::optional<LeftFile>> first_file_in(client::BrickClient& brick, const Id& dir) {
  for (wire::ReaddirBody body{dht::by_id(dir), 0, kSearchPageBytes, wire::kReaddirKeepAtime};;) {
    const auto reply = brick.call({wire::Op::kReaddir, body}, {});
    const int error = reply ? 0 : reply.error().code;
    if (error == wire::kDirAbsent || error == wire::kDirRemoved || error == ENOENT) return std::nullopt;
    const auto page = reply ? reply->body<wire::ReaddirReply>() : fail(reply.error());
    const auto entries = page ? dht::parse_dirents(reply->data, page->count) : fail(page.error());
    if (!entries) return fail(entries.error());
    for (const dht::DirentView& entry : *entries)
      if (would_be_lost(dir, entry)) return LeftFile{dir, std::string(entry.name), !entry.header.id.is_none()};
    if (page->end != 0) return std::nullopt;
    if (std::exchange(body.position, page->position) == page->position) return fail(EPROTO);
  }
}

// Searches the directories above `searched`, and advances that. ETIME: `until_ms` has come.
Result<std::optional<LeftFile>> first_file_on(client::BrickClient& brick, Id& searched, int64_t until_ms) {
  for (;;) {
    const auto reply = brick.call({wire::Op::kDirList, dht::by_id(searched)}, {});
    const auto dirs = reply ? wire::parse_array<Id>(reply->data) : fail(reply.error());
    if (!dirs) return fail(dirs.error());
    if (dirs->empty()) return std::nullopt;
    for (const Id& dir : *dirs) {
      if (dir <= searched) return fail(EPROTO);
      if (auto found = first_file_in(brick, dir); !found || *found) return found;
      searched = dir;
      if (boottime_ms() >= until_ms) return fail(ETIME);
    }
  }
}

// Says where the file lies, and what takes it off the brick.
std::string left_file_refusal(const dht::VolumeMap& map, const dht::BrickEntry& entry, client::BrickClient& brick,
                              const LeftFile& file) {
  std::string path = "/" + file.name;
  bool is_in_volume = file.has_id;
  Id dir = file.dir;
  for (size_t parts = 0; dir != kRootId && parts < kLeftPathPartsMax; ++parts) {
    const auto reply = brick.call({wire::Op::kDirExport, dht::by_id(dir)}, {});
    const auto copy = reply ? reply->body<wire::EntryBody>() : fail(reply.error());
    if (!copy || reply->name.empty()) break;
    if (parts == 0 && (copy->dir.role & (wire::kRoleHome | wire::kRoleMember)) == 0) is_in_volume = false;
    path.insert(0, "/" + reply->name);
    dir = copy->dir.parent;
  }
  if (dir != kRootId) path.insert(0, "<directory " + dir.hex() + ">");
  const std::string found = fmt::format("Nothing was changed: brick {} still contains {}, and possibly other files.",
                                        name_of(entry), printable(path));
  if (!is_in_volume)
    return found +
           " It was created directly in the brick, not through a mount. Copy it elsewhere if you need it, and then "
           "remove it from the brick.";
  return fmt::format(
      "{0} To move it, run the removal again: voldctl volume remove-brick {1} {2} stop, and then voldctl volume "
      "remove-brick {1} {2} start.",
      found, map.name, leaving_names(map));
}

}  // namespace

LeftFileSearch::Position LeftFileSearch::take_position(const Id& task) {
  const MutexLock lock(mutex_);
  std::erase_if(positions_,
                [](const auto& each) { return boottime_ms() - each.second.reached_ms > kSearchResumedWithinMs; });
  const auto taken = positions_.extract(task);
  return taken ? taken.mapped() : Position{};
}

Explained<void> LeftFileSearch::run(const Volume& volume, int64_t slice_ms) {
  if (!volume.map.task) return {};
  const int64_t until_ms = boottime_ms() + slice_ms;
  const Position start = take_position(volume.map.task->id);
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (!is_leaving(brick) || brick.ordinal < start.ordinal) continue;
    Id searched = brick.ordinal == start.ordinal ? start.directory : Id{};
    const auto session = open_brick_session(volume, brick);
    const auto found = session ? first_file_on(**session, searched, until_ms) : fail(session.error());
    if (found && *found) return explain(left_file_refusal(volume.map, brick, **session, **found));
    if (found) continue;
    if (found.error().code != ETIME)
      return explain(fmt::format("Nothing was changed: brick {} cannot be searched for files: {}.", name_of(brick),
                                 wire::connect_error_text(found.error())));
    const MutexLock lock(mutex_);
    positions_[volume.map.task->id] = {brick.ordinal, searched, boottime_ms()};
    // The ids of directories are random.
    return explain(fmt::format("Nothing was changed yet: {} % of brick {} has been searched for files. {}",
                               searched.bytes[0] * 100 / 256, name_of(brick), kSearchGoesOn));
  }
  return {};
}

bool LeftFileSearch::is_unfinished(const Volume& volume) {
  const MutexLock lock(mutex_);
  return volume.map.task && positions_.contains(volume.map.task->id);
}

}  // namespace voldfs::mgmt
