#include "fuse/coherence/name_table.h"

#include <xxhash.h>

#include <algorithm>

namespace voldfs::fuse {
namespace {

constexpr int64_t kNameSweepMs = 1'000;  // between two searches for notes that have run out

}  // namespace

NameTable::Key NameTable::key_of(const NameRef& name) const {
  return XXH3_64bits_withSeed(name.name.data(), name.name.size(), key_of(name.dir) ^ seed_) | 1;
}

NameTable::Key NameTable::key_of(const Id& object, Kind kind) {
  if (object.is_none()) return 0;
  return (XXH3_64bits(object.bytes.data(), object.bytes.size()) << 4) | 8 | static_cast<Key>(kind);
}

NameTable::Note* NameTable::find(Key key, int64_t now) {
  const auto found = notes_.find(key);
  return found == notes_.end() || found->second.until <= now ? nullptr : &found->second;
}

NameTable::Note& NameTable::extend(Key key, int64_t until, int64_t told, int64_t now) {
  Note& note = notes_[key];
  if (note.until <= now) note = {};
  note.until = std::max(note.until, until);
  note.told = std::max(note.told, told);
  note.serial = ++serial_;
  return note;
}

NameTable::Note& NameTable::extend(const NameRef& name, int64_t until, int64_t told, int64_t now) {
  extend(key_of(name.dir, Kind::kNamesIn), until, 0, now);
  return extend(key_of(name), until, told, now);
}

bool NameTable::make_room(int64_t now) {
  if (now >= swept_ + kNameSweepMs) {
    std::erase_if(notes_, [now](const auto& entry) { return entry.second.until <= now; });
    swept_ = now;
  }
  return notes_.size() < notes_max_;
}

// Returns until when any name of the node is valid. A directory has one dentry; a file has one for each hard link.
int64_t NameTable::note_name_of(const Target& target, Key name, int64_t until, int64_t now) {
  const Key node = key_of(target.id);
  bool has_others = false;
  if (const Note* before = find(node, now); before != nullptr && before->link != name && !target.is_directory) {
    const Note* other = find(before->link, now);
    has_others = before->link == 0 || (other != nullptr && other->link == node);
  }
  Note& names = extend(node, until, now, now);
  names.link = has_others ? 0 : name;
  return names.until;
}

int64_t NameTable::tell(const NameRef& name, const Target& target, int64_t validity_ms, int64_t now) {
  const Key key = key_of(name);
  const Key node = key_of(target.id);
  const MutexLock lock(mutex_);
  const bool has_room = make_room(now);
  if (Note* note = find(key, now)) note->link = node;
  if (leaving(key).name == key && leaving(key).until > now) return 0;
  if (validity_ms > 0 && has_room && !is_shared(name.dir, Kind::kSharedDirectory, now) &&
      !is_shared(target.id, Kind::kSharedNode, now)) {
    const int64_t until = now + validity_ms + kNameMarginMs;
    const int64_t node_until = node != 0 ? note_name_of(target, key, until, now) : until;
    // Any lookup moves a directory's dentry, and an earlier answer may still make it valid.
    extend(name, target.is_directory ? node_until : until, now, now).link = node;
    return validity_ms;
  }
  if (Note* moved = target.is_directory ? find(node, now) : nullptr; moved != nullptr && moved->link != key) {
    moved->link = key;
    extend(name, moved->until, moved->told, now).link = node;
  }
  return 0;
}

std::optional<NameTable::Note> NameTable::recall(const NameRef& name, int64_t now) {
  const Key key = key_of(name);
  const MutexLock lock(mutex_);
  const Note* note = find(key, now);
  if (note != nullptr || is_shared(name.dir, Kind::kSharedDirectory, now)) share(name.dir, Kind::kSharedDirectory, now);
  return note != nullptr ? std::optional(*note) : std::nullopt;
}

std::optional<NameTable::Note> NameTable::recall_unless(const NameRef& name, const Id& object, int64_t now) {
  {
    const Key key = key_of(name);
    const MutexLock lock(mutex_);
    const Note* note = find(key, now);
    if (note == nullptr || (!object.is_none() && note->link == key_of(object))) return std::nullopt;
  }
  return recall(name, now);
}

std::optional<NameTable::OwnerRecall> NameTable::recall_owner(const Id& node, const NameRef& name, int64_t now) {
  const Key key = key_of(name);
  const MutexLock lock(mutex_);
  const Note* names = find(key_of(node), now);
  if (names == nullptr) return std::nullopt;
  const Note* note = names->link == 0 ? names : find(names->link, now);
  if (note == nullptr || (note != names && note->link != key_of(node))) return std::nullopt;
  share(node, Kind::kSharedNode, now);
  share(name.dir, Kind::kSharedDirectory, now);
  return OwnerRecall{*note, names->link == key};
}

bool NameTable::end(const NameRef& name, const Note& recalled) {
  const Key key = key_of(name);
  const MutexLock lock(mutex_);
  const auto found = notes_.find(key);
  if (found == notes_.end() || found->second.serial != recalled.serial) return false;
  notes_.erase(found);
  return true;
}

void NameTable::note_leaving(Key name, int64_t now) { leaving(name) = {name, now + kNameValidityMaxMs}; }

int64_t NameTable::carry(const NameRef& from, const NameRef& to, int64_t now) {
  const Key key = key_of(from);
  const MutexLock lock(mutex_);
  // Otherwise each name that comes from there would be recalled here.
  if (is_shared(to.dir, Kind::kSharedDirectory, now)) share(from.dir, Kind::kSharedDirectory, now);
  note_leaving(key, now);
  Note* note = find(key, now);
  if (note == nullptr || note->link == 0) return 0;
  note->serial = ++serial_;
  extend(to, note->until, note->told, now);
  return note->until;
}

// `from`: the old name's note as it was before the rename.
int64_t NameTable::move(const Note& from, Key from_key, const NameRef& to, const Id& moved, int64_t now) {
  const Key key = key_of(to);
  const bool is_carried = from.link != 0;
  Note* note = is_carried ? &extend(to, from.until, from.told, now) : find(key, now);
  if (note != nullptr) note->link = key_of(moved);
  if (!is_carried) return 0;
  if (Note* names = find(from.link, now); names != nullptr && names->link == from_key) names->link = key;
  return from.link == key_of(moved) ? 0 : from.until;
}

int64_t NameTable::renamed(const NameRef& from, const NameRef& to, const Id& moved, const std::optional<Id>& swapped,
                           int64_t now) {
  const Key from_key = key_of(from);
  const Key to_key = key_of(to);
  const MutexLock lock(mutex_);
  make_room(now);
  const auto copy_of = [&](Key key) REQUIRES(mutex_) {
    const Note* note = find(key, now);
    return note != nullptr ? *note : Note{};
  };
  const Note source = copy_of(from_key);
  const Note target = copy_of(to_key);
  const int64_t wrong_until = move(source, from_key, to, moved, now);
  if (swapped) return std::max(wrong_until, move(target, to_key, from, *swapped, now));
  note_leaving(from_key, now);
  notes_.erase(from_key);
  return wrong_until;
}

void NameTable::share(const Id& dir, int64_t now) {
  const MutexLock lock(mutex_);
  share(dir, Kind::kSharedDirectory, now);
}

bool NameTable::has_names_in(const Id& dir, int64_t now) {
  const MutexLock lock(mutex_);
  return find(key_of(dir, Kind::kNamesIn), now) != nullptr;
}

size_t NameTable::size() const {
  const MutexLock lock(mutex_);
  return notes_.size();
}

}  // namespace voldfs::fuse
