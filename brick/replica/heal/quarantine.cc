#include "brick/replica/heal/quarantine.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <nlohmann/json.hpp>

#include "brick/base/disk/listing.h"
#include "brick/base/system_call.h"
#include "brick/base/text/json_input.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/util/checksummed_file.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {
namespace {

// The kind is a part of the name, so that it survives a description that a power loss has torn. Disputed entries sort
// first.
constexpr std::string_view kDisputedPrefix = "disputed-", kUnexplainedPrefix = "unexplained-";
constexpr std::string_view kDescriptionSuffix = ".json";
// Releases before 0.5.0 store no flags, and search the reason for exactly these sentences.
constexpr std::string_view kMayBeLastCopy = " What is kept may be the only sound copy.",
                           kRemoved = " The heal removed this file.";

Result<void> write_description(int folder, const QuarantineEntry& entry) {
  const std::string text = nlohmann::json{{"path", entry.path},
                                          {"reason", entry.reason.text},
                                          {"last_copy", entry.reason.may_be_last_copy},
                                          {"removal", entry.reason.is_removal},
                                          {"foreign", entry.reason.is_foreign},
                                          {"dropped", entry.reason.is_dropped},
                                          {"time", entry.time},
                                          {"key", {entry.inode.term, entry.inode.serial}},
                                          {"name", entry.name},
                                          {"open", entry.is_open},
                                          {"mark", static_cast<int>(entry.mark)},
                                          {"whole", entry.content == QuarantineEntry::Content::kWhole}}
                               .dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  const std::string name = entry.id + std::string(kDescriptionSuffix), partial = ".new-" + name;
  const unique_fd file(::openat(folder, partial.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!file) return fail_errno();
  auto written = pwrite_fully(file.get(), std::as_bytes(std::span(text)), 0).and_then([&] {
    return call_result(::renameat(folder, partial.c_str(), folder, name.c_str()));
  });
  if (!written) ::unlinkat(folder, partial.c_str(), 0);
  return written;
}

void measure_content(int folder, QuarantineEntry& entry) {
  using enum status::EntryContent;
  struct stat content {};
  const bool has_content = ::fstatat(folder, entry.id.c_str(), &content, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT;
  entry.content = !has_content ? kNone : S_ISDIR(content.st_mode) ? kTree : entry.content == kWhole ? kWhole : kRanges;
  entry.bytes = entry.content == kTree ? 0 : static_cast<uint64_t>(content.st_blocks) * S_BLKSIZE;
  if (entry.time == 0) entry.time = content.st_ctime;
}

Result<QuarantineEntry> read_quarantine_entry(int folder, const std::string& id) {
  QuarantineEntry entry{.id = id, .is_disputed = id.starts_with(kDisputedPrefix)};
  const auto text = store::read_small_file(folder, (id + std::string(kDescriptionSuffix)).c_str());
  // The unreadable description of a disputed entry may withhold a file, so it must not be ignored.
  if (!text && text.error().code != ENOENT && entry.is_disputed) return fail(text.error());
  const nlohmann::json about = parse_json_or_null(text.value_or(""), kSmallJson);
  try {
    about.at("path").get_to(entry.path);
    const std::string& reason = about.at("reason").get_to(entry.reason.text);
    entry.reason.may_be_last_copy = about.value("last_copy", reason.find(kMayBeLastCopy) != std::string::npos);
    entry.reason.is_removal = about.value("removal", reason.ends_with(kRemoved));
    entry.reason.is_foreign = about.value("foreign", false);
    entry.reason.is_dropped = about.value("dropped", false);
    about.at("time").get_to(entry.time);
    entry.inode = {about.at("key").at(0).get<uint64_t>(), about.at("key").at(1).get<uint64_t>()};
    about.at("name").get_to(entry.name);
    entry.is_open = entry.is_disputed && about.at("open").get<bool>();
    entry.mark = std::clamp(static_cast<Mark>(about.at("mark").get<uint8_t>()), Mark::kTied, Mark::kWithheld);
    if (about.at("whole").get<bool>()) entry.content = QuarantineEntry::Content::kWhole;
  } catch (const nlohmann::json::exception&) {
    entry.reason = "The description of this entry cannot be read.";
  }
  measure_content(folder, entry);
  return entry;
}

// Removes a file or a directory tree, even if the file is immutable.
Result<void> unlink_if_present(int folder, const std::string& name) {
  const unique_fd file(::openat(folder, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
  if (!file) return errno == ENOENT ? Result<void>() : fail_errno();
  return while_unprotected(file.get(), [&] {
    return ::unlinkat(folder, name.c_str(), 0) == 0 ? Result<void>()
           : errno == EISDIR                        ? remove_tree(folder, name)
                                                    : fail_errno();
  });
}

}  // namespace

Reason as_last_copy(Reason reason) {
  if (!std::exchange(reason.may_be_last_copy, true)) reason.text += kMayBeLastCopy;
  return reason;
}

Reason as_removal(Reason reason) {
  if (!std::exchange(reason.is_removal, true)) reason.text += kRemoved;
  return reason;
}

Result<std::unique_ptr<Quarantine>> Quarantine::open(int dot) {
  const auto size = disk_bytes(dot);
  if (!size) return fail(size.error());
  std::unique_ptr<Quarantine> quarantine(new Quarantine(dot, *size));
  if (const auto loaded = quarantine->load(); !loaded) return fail(loaded.error());
  return quarantine;
}

Result<void> Quarantine::load() {
  const unique_fd folder(::openat(dot_, kQuarantineFolder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!folder) return errno == ENOENT ? Result<void>() : fail_errno();
  return names_in(folder.get()).and_then([&](const std::vector<std::string>& names) -> Result<void> {
    for (std::string id : names) {
      if (id.ends_with(kDescriptionSuffix)) id.resize(id.size() - kDescriptionSuffix.size());
      if (!id.starts_with(kDisputedPrefix) && !id.starts_with(kUnexplainedPrefix)) continue;
      const auto entry = read_quarantine_entry(folder.get(), id);
      if (!entry) return fail(entry.error());
      const MutexLock lock(mutex_);
      remember(*entry);
    }
    return {};
  });
}

Result<unique_fd> Quarantine::open_folder() const {
  if (::mkdirat(dot_, kQuarantineFolder, 0700) != 0 && errno != EEXIST) return fail_errno();
  return open_result(::openat(dot_, kQuarantineFolder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
}

Result<void> Quarantine::save(QuarantineEntry& entry) {
  {
    const MutexLock lock(mutex_);
    const std::chrono::nanoseconds now = std::chrono::system_clock::now().time_since_epoch();
    if (entry.time == 0) entry.time = now / std::chrono::seconds(1);
    for (bool needs_id = entry.id.empty(); needs_id; needs_id = entries_.contains(entry.id)) {
      last_number_ = std::max<uint64_t>(last_number_ + 1, now.count());
      entry.id = fmt::format("{}{:016x}", entry.is_disputed ? kDisputedPrefix : kUnexplainedPrefix, last_number_);
    }
    remember(entry);
  }
  return open_folder().and_then([&](const unique_fd& folder) { return write_description(folder.get(), entry); });
}

Result<void> Quarantine::discard(const std::string& id, bool also_open) {
  {
    const MutexLock lock(mutex_);
    const auto found = entries_.find(id);
    if (found == entries_.end()) return fail(ENOENT);
    if (found->second.is_open && !also_open) return fail(EBUSY);
  }
  const store::RootScope root;
  const std::string path = fmt::format("{}/{}", kQuarantineFolder, id);
  return unlink_if_present(dot_, path)
      .and_then([&] { return unlink_if_present(dot_, path + std::string(kDescriptionSuffix)); })
      .map([&] {
        const MutexLock lock(mutex_);
        forget(id);
      });
}

Result<void> Quarantine::close_entries(const std::function<bool(const QuarantineEntry&)>& is_settled) {
  std::vector<QuarantineEntry> unrepaired;
  {
    const MutexLock lock(mutex_);
    for (const auto& [inode, id] : std::multimap(open_)) {
      QuarantineEntry entry = entries_.at(id);
      if (!is_settled(entry)) continue;
      entry.is_open = false;
      if (entry.is_disputed) unrepaired.push_back(std::move(entry));
      else remember(entry);  // An unexplained entry counts as closed on the disk anyway.
    }
  }
  Result<void> closed;
  for (QuarantineEntry& entry : unrepaired)
    if (auto saved = save(entry); !saved) closed = saved;
  return closed;
}

Result<void> Quarantine::keep_foreign(const std::string& path,
                                      const std::function<Result<void>(int dir, const char* name)>& move) {
  QuarantineEntry entry{.is_disputed = true, .path = path, .content = QuarantineEntry::Content::kWhole};
  entry.reason = "Another program put this directly into the brick's directory. It is not part of the volume.";
  entry.reason.is_foreign = true;
  const auto folder = summary().disputed.entries < kDisputedEntriesMax ? open_folder() : fail(EDQUOT);
  if (!folder) return fail(folder.error());
  const auto kept = save(entry).and_then([&] { return move(folder->get(), entry.id.c_str()); });
  if (!kept) return discard(entry.id).and_then([&] { return kept; });
  spdlog::warn("foreign_entry_kept path={:?} id={}", path, entry.id);
  measure_content(folder->get(), entry);
  const MutexLock lock(mutex_);
  remember(entry);
  return {};
}

// If the disk is full, the entry exists only in memory, until the process ends.
void Quarantine::note_dropped(const std::string& path) {
  if (summary().dropped) return;
  QuarantineEntry entry{.path = path.empty() ? "?" : path};
  entry.reason =
      "A heal replaced this copy after a crash, and there is no space to keep it. Other replaced copies may have been dropped too.";
  entry.reason.is_dropped = true;
  spdlog::warn("quarantine_copies_dropped first={:?}", entry.path);
  if (const auto saved = save(entry); !saved) spdlog::warn("quarantine_entry_unwritten error={}", saved.error().code);
}

void Quarantine::trim() {
  if (summary().unexplained.entries == 0) return;
  for (const QuarantineEntry& entry : list(std::string(kUnexplainedPrefix), kTrimmedAtOnceMax)) {
    // Stop when as much again would fit, which leaves half of the space to the next heal.
    if (has_space(false, summary().unexplained)) return;
    if (entry.reason.is_dropped || entry.is_open) continue;
    note_dropped(entry.path);
    const auto discarded = discard(entry.id);
    if (discarded || discarded.error().code == EBUSY || discarded.error().code == ENOENT) continue;
    spdlog::warn("quarantine_entry_stays id={} error={}", entry.id, discarded.error().code);
    const MutexLock lock(mutex_);
    forget(entry.id);  // The entry is ignored until the next start, so that it does not block the others.
  }
}

bool Quarantine::may_hold_last_copy(const std::string& id) const {
  const MutexLock lock(mutex_);
  const auto found = entries_.find(id);
  return found != entries_.end() && found->second.may_be_last_copy();
}

std::optional<QuarantineEntry> Quarantine::find_open(const InodeKey& inode,
                                                     const std::optional<std::string>& name) const {
  const MutexLock lock(mutex_);
  std::optional<QuarantineEntry> found;
  for (auto [each, end] = open_.equal_range(inode); each != end && !inode.is_none(); ++each) {
    const QuarantineEntry& entry = entries_.at(each->second);
    if ((!name || entry.name == *name) && !(found && found->is_disputed)) found = entry;
  }
  return found;
}

std::vector<QuarantineEntry> Quarantine::unrepaired_entries() const {
  const MutexLock lock(mutex_);
  std::vector<QuarantineEntry> unrepaired;
  for (const auto& [inode, id] : open_)
    if (id.starts_with(kDisputedPrefix)) unrepaired.push_back(entries_.at(id));
  return unrepaired;
}

Mark Quarantine::mark_of(const InodeKey& inode) const {
  const auto entry = has_unrepaired() ? find_open(inode) : std::nullopt;
  return entry && entry->is_disputed ? entry->mark : Mark::kNone;
}

bool Quarantine::needs_fsck(const InodeKey& inode) const {
  const auto entry = has_unrepaired() ? find_open(inode) : std::nullopt;
  return entry && entry->needs_fsck;
}

Result<void> Quarantine::raise(QuarantineEntry wanted) {
  const MutexLock raising(raising_mutex_);
  // The root and .voldfs are never withheld, because no brick server starts without them.
  if (wanted.inode <= store::kDotKey) wanted.mark = std::min(wanted.mark, Mark::kDamaged);
  wanted.is_disputed = wanted.is_open = true;
  if (auto known = find_open(wanted.inode, wanted.name); known && known->is_disputed) {
    const bool is_more_severe = wanted.mark > known->mark || (wanted.needs_fsck && !known->needs_fsck);
    const bool finds_path = !known->path.starts_with('/') && wanted.path.starts_with('/');
    if (!is_more_severe && !finds_path) return {};
    if (is_more_severe && !known->needs_fsck)
      known->reason = known->may_be_last_copy() ? as_last_copy(wanted.reason) : wanted.reason;
    if (finds_path) known->path = wanted.path;
    known->mark = std::max(known->mark, wanted.mark);
    known->needs_fsck |= wanted.needs_fsck;
    wanted = std::move(*known);
  } else if (unrepaired_.load() >= kDisputedEntriesMax) {
    return fail(EDQUOT);
  }
  spdlog::warn("copy_damaged path={:?} reason={:?}", wanted.path, wanted.reason.text);
  return save(wanted);
}

void Quarantine::raise_or_log(QuarantineEntry wanted) {
  if (const auto raised = raise(std::move(wanted)); !raised)
    spdlog::warn("dispute_unwritten error={}", raised.error().code);
}

bool Quarantine::is_disk_short() const {
  struct statvfs disk {};
  return ::fstatvfs(dot_, &disk) != 0 || disk.f_bavail < disk.f_blocks / 100 * kUnexplainedFreePercentMin ||
         disk.f_favail < disk.f_files / 100 * kUnexplainedFreePercentMin;
}

bool Quarantine::has_space(bool is_disputed, Usage more, uint64_t own_bytes) const {
  MutexLock lock(mutex_);
  const Usage now = is_disputed ? disputed_ : unexplained_;
  lock.unlock();
  if (is_disputed) {
    return (more.entries == 0 || now.entries + more.entries <= kDisputedEntriesMax) &&
           (now.bytes == own_bytes || now.bytes + more.bytes <= disk_bytes_ / 100 * kDisputedPercentMax);
  }
  return now.entries + more.entries <= kUnexplainedEntriesMax &&
         now.bytes + more.bytes <= disk_bytes_ / 100 * kUnexplainedPercentMax && !is_disk_short();
}

std::vector<QuarantineEntry> Quarantine::list(const std::string& after, size_t count) const {
  const MutexLock lock(mutex_);
  std::vector<QuarantineEntry> listed;
  for (auto each = entries_.upper_bound(after); each != entries_.end() && listed.size() < count; ++each)
    listed.push_back(each->second);
  return listed;
}

Quarantine::Summary Quarantine::summary() const {
  const MutexLock lock(mutex_);
  Summary summary{disputed_, unexplained_, unrepaired_.load(), disk_bytes_ / 100 * kDisputedPercentMax,
                  {},        {},           dropped_,           last_copies_};
  std::string_view newest;
  for (const auto& [inode, id] : open_)
    if (id.starts_with(kDisputedPrefix)) newest = std::max<std::string_view>(newest, id);
  if (!newest.empty()) summary.newest_unrepaired = entries_.at(std::string(newest));
  if (disputed_.entries != 0)
    summary.newest_disputed = std::prev(entries_.lower_bound(std::string(kUnexplainedPrefix)))->second;
  return summary;
}

void Quarantine::remember(const QuarantineEntry& entry) {
  // The count rises first, so that has_unrepaired() is never false while an entry is being replaced.
  if (entry.is_open && entry.is_disputed) ++unrepaired_;
  forget(entry.id);
  entries_.emplace(entry.id, entry);
  if (entry.is_open) open_.emplace(entry.inode, entry.id);
  Usage& usage = entry.is_disputed ? disputed_ : unexplained_;
  if (entry.may_be_last_copy()) ++last_copies_;
  if (entry.reason.is_dropped) dropped_ = entry;
  ++usage.entries;
  usage.bytes += entry.bytes;
}

void Quarantine::forget(const std::string& id) {
  const auto node = entries_.extract(id);
  if (!node) return;
  const QuarantineEntry& entry = node.mapped();
  const auto [first, end] = open_.equal_range(entry.inode);
  const auto listed = std::find_if(first, end, [&](const auto& each) { return each.second == entry.id; });
  if (listed != end) open_.erase(listed);
  if (entry.is_open && entry.is_disputed) --unrepaired_;
  Usage& usage = entry.is_disputed ? disputed_ : unexplained_;
  if (entry.may_be_last_copy()) --last_copies_;
  if (entry.reason.is_dropped) dropped_.reset();
  --usage.entries;
  usage.bytes -= entry.bytes;
}

}  // namespace voldfs::replica
