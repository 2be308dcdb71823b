#include "brick/replica/tree/ctime_table.h"

#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <bit>

#include "brick/replica/tree/key_map.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {

namespace {

void warn_of_unwritten_note(const InodeKey& key, const Result<void>& written) {
  if (!written) spdlog::warn("ctime_note_unwritten key={}:{} error={}", key.term, key.serial, written.error().code);
}

}  // namespace

CtimeTable::Change::Change(CtimeTable& table, int fd, const InodeKey& key, bool is_new)
    : table_(table),
      fd_(fd),
      key_(key),
      unverified_(is_new ? UnverifiedLevel::kNone : table.assess(fd, key, true)),
      place_(table.in_flight_.add(key)) {}

CtimeTable::Change::~Change() {
  if (!is_finished_) warn_of_unwritten_note(key_, finish(fd_));
  table_.in_flight_.remove(place_);
}

Result<void> CtimeTable::Change::finish(int fd, const std::optional<Timestamp>& primary) {
  is_finished_ = true;
  return fd < 0 ? Result<void>() : table_.renew(fd, key_, primary, {});
}

Timestamp CtimeTable::translate(const InodeKey& key, const Timestamp& own) {
  Slot& slot = slot_of(key);
  const MutexLock lock(slot.mutex);
  const Note noted = load(slot, key);
  const Timestamp primary{noted.primary_seconds, noted.primary_nanoseconds};
  return noted.own == own && primary.is_valid() ? primary : own;
}

Result<void> CtimeTable::forget(const InodeKey& key) {
  Slot& slot = slot_of(key);
  const MutexLock lock(slot.mutex);
  slot.key = key;
  slot.note = {};
  return notes_.erase(key).map([](const KeyTable::Record&) {});
}

bool CtimeTable::is_unmodified(const InodeKey& key, const Timestamp& own) {
  Slot& slot = slot_of(key);
  const MutexLock lock(slot.mutex);
  const Note noted = load(slot, key);
  return noted.unverified == 0 && explains(noted, own);
}

Result<void> CtimeTable::lower_unverified_level(const InodeKey& key, UnverifiedLevel to) {
  Slot& slot = slot_of(key);
  const MutexLock lock(slot.mutex);
  Note noted = load(slot, key);
  noted.unverified = std::min(noted.unverified, static_cast<uint32_t>(to));
  return save(slot, noted);
}

// This cannot race with the replica's own change: a Change leaves InFlight only after it has written its note, and
// writing the note requires the slot's lock.
UnverifiedLevel CtimeTable::assess(int fd, const InodeKey& key, bool notes_out_of_band_change) {
  if (key == store::kDotKey) return UnverifiedLevel::kNone;  // The replica's local files move its ctime.
  Slot& slot = slot_of(key);
  const MutexLock lock(slot.mutex);
  const Note noted = load(slot, key);
  const auto unverified =
      static_cast<UnverifiedLevel>(std::min(noted.unverified, static_cast<uint32_t>(UnverifiedLevel::kAll)));
  struct stat status {};
  if (::fstat(fd, &status) != 0) return unverified;  // The code that uses the inode will get the error.
  const Timestamp own{status.st_ctim.tv_sec, status.st_ctim.tv_nsec};
  if (explains(noted, own) || in_flight_.contains(key)) return unverified;
  if (status.st_nlink == 0 && keys_.is_indexed(key) == false)
    return UnverifiedLevel::kNone;  // An update has removed the inode.
  if (notes_out_of_band_change) {
    const Note out_of_band{own, own.seconds, static_cast<uint32_t>(own.nanoseconds),
                           static_cast<uint32_t>(UnverifiedLevel::kAll)};
    warn_of_unwritten_note(key, save(slot, out_of_band));
  }
  return UnverifiedLevel::kAll;
}

Result<void> CtimeTable::renew(int fd, const InodeKey& key, const std::optional<Timestamp>& primary,
                               UnverifiedLevel unverified) {
  Slot& slot = slot_of(key);
  const MutexLock lock(slot.mutex);
  struct stat status {};
  if (::fstat(fd, &status) != 0) return fail_errno();
  if (status.st_nlink == 0 && keys_.is_indexed(key) == false) return {};
  const Timestamp own{status.st_ctim.tv_sec, status.st_ctim.tv_nsec}, shown = primary.value_or(own);
  Note noted = load(slot, key);
  if (primary || noted.own != own)
    noted = {own, shown.seconds, static_cast<uint32_t>(shown.nanoseconds), noted.unverified};
  noted.unverified = std::max(noted.unverified, static_cast<uint32_t>(unverified));
  return save(slot, noted);
}

// The ctime in the note must not be after watched_from_ either, because the clock may have been set back.
bool CtimeTable::explains(const Note& note, const Timestamp& own) const {
  return note.own == own || std::max(note.own, own) <= watched_from_;
}

CtimeTable::Note CtimeTable::load(Slot& slot, const InodeKey& key) {
  if (std::exchange(slot.key, key) == key) return slot.note;
  const auto record = notes_.get(key);
  if (!record) spdlog::warn("ctime_note_unread key={}:{} error={}", key.term, key.serial, record.error().code);
  slot.note = record ? std::bit_cast<Note>(*record) : Note{};
  return slot.note;
}

Result<void> CtimeTable::save(Slot& slot, const Note& note) {
  if (std::exchange(slot.note, note) == note) return {};
  const auto put = notes_.put(slot.key, std::bit_cast<KeyTable::Record>(note));
  return put || store::is_full(put.error()) ? Result<void>() : put;
}

}  // namespace voldfs::replica
