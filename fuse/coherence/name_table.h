#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <unordered_map>

#include "brick/base/id.h"
#include "brick/base/mutex.h"
#include "fuse/protocol/limits.h"

namespace voldfs::fuse {

// A name in a directory. Borrows the text.
struct NameRef {
  Id dir;
  std::string_view name;
};

// Records until when the kernel may use each name without asking, whether the name is present or missing
// (docs/design/name-recall.md). It decides what a recall has to do, and does none of it. Times are milliseconds of
// CLOCK_MONOTONIC, by which the kernel counts too. Any thread; the mutex is a leaf.
class NameTable {
 public:
  // Names and nodes are known by 64-bit hashes. 0 is no key.
  using Key = uint64_t;
  struct Note {
    int64_t until = 0;    // the kernel has stopped using the name by then; includes kNameMarginMs
    int64_t told = 0;     // when the kernel was last given a validity for it
    Key link = 0;         // of a name: its node, 0 if it is missing. Of a node: its name, 0 if it has several
    uint32_t serial = 0;  // changes whenever the kernel's dentry may have been made valid, or moved
  };
  // What a name leads to. No id: the name is missing.
  struct Target {
    Id id;
    bool is_directory = false;
  };

  explicit NameTable(size_t notes_max = kNameNotesMax) : notes_max_(notes_max) {}

  // Call for every entry that the kernel is about to get. Returns the validity to give it: `validity_ms`, or 0 if the
  // directory is shared or the table is full.
  int64_t tell(const NameRef& name, const Target& target, int64_t validity_ms, int64_t now);

  // The name's note, if the kernel may still use it. Then its directory becomes shared.
  std::optional<Note> recall(const NameRef& name, int64_t now);
  // As recall(), unless the name leads to `object`.
  std::optional<Note> recall_unless(const NameRef& name, const Id& object, int64_t now);
  struct OwnerRecall {
    Note note;
    bool is_of_name;  // the note is that of `name`; otherwise the node has other names, which have to run out
  };
  // The same for the names of a node whose owner has changed. `name`: the one by which it was found last.
  std::optional<OwnerRecall> recall_owner(const Id& node, const NameRef& name, int64_t now);
  // The kernel has invalidated the name. False: its note has changed or gone since `recalled` was returned.
  bool end(const NameRef& name, const Note& recalled);

  // Call before a rename by this mount, because the kernel moves the dentry with the validity that it has left.
  // Returns when that ends; 0: it has none. The old name gets no validity during the rename and for a while after it.
  int64_t carry(const NameRef& from, const NameRef& to, int64_t now);
  // Call when the rename has succeeded. `moved`, `swapped`: what the brick has moved to `to` and, in an exchange, to
  // `from`. Returns until when the kernel would take either name to lead to something else; 0: it is right.
  int64_t renamed(const NameRef& from, const NameRef& to, const Id& moved, const std::optional<Id>& swapped,
                  int64_t now);

  // The directory's names get no validity for kSharedMs.
  void share(const Id& dir, int64_t now);
  // Stays true until the directory's names would have run out, even if they were all recalled.
  bool has_names_in(const Id& dir, int64_t now);
  size_t size() const;

 private:
  // A name that this mount renames away. An answer for it would make the dentry valid under the new name.
  struct Leaving {
    Key name = 0;
    int64_t until = 0;
  };

  Key key_of(const NameRef& name) const;
  // What a note says of an object. These are the low bits of its key; the keys of names are odd.
  enum class Kind : Key {
    kNode = 0,             // until when any of its names is valid
    kNamesIn = 2,          // until when any name in the directory is valid
    kSharedDirectory = 4,  // until when the names in it get no validity
    kSharedNode = 6,       // until when its own names get none, because its owner was recalled
  };
  static Key key_of(const Id& object, Kind kind = Kind::kNode);
  Note* find(Key key, int64_t now) REQUIRES(mutex_);
  Note& extend(Key key, int64_t until, int64_t told, int64_t now) REQUIRES(mutex_);
  Note& extend(const NameRef& name, int64_t until, int64_t told, int64_t now) REQUIRES(mutex_);
  bool make_room(int64_t now) REQUIRES(mutex_);
  bool is_shared(const Id& object, Kind kind, int64_t now) REQUIRES(mutex_) {
    return find(key_of(object, kind), now) != nullptr;
  }
  void share(const Id& object, Kind kind, int64_t now) REQUIRES(mutex_) {
    extend(key_of(object, kind), now + kSharedMs, 0, now);
  }
  Leaving& leaving(Key name) REQUIRES(mutex_) { return leaving_[name / 2 % leaving_.size()]; }
  void note_leaving(Key name, int64_t now) REQUIRES(mutex_);
  int64_t note_name_of(const Target& target, Key name, int64_t until, int64_t now) REQUIRES(mutex_);
  int64_t move(const Note& from, Key from_key, const NameRef& to, const Id& moved, int64_t now) REQUIRES(mutex_);

  const size_t notes_max_;
  const uint64_t seed_ = IdHash{}(Id::random());  // so that nobody can choose two names with one key
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::unordered_map<Key, Note> notes_ GUARDED_BY(mutex_);  // those that have run out stay until the next sweep
  int64_t swept_ GUARDED_BY(mutex_) = 0;
  uint32_t serial_ GUARDED_BY(mutex_) = 0;
  std::array<Leaving, 1'024> leaving_ GUARDED_BY(mutex_){};  // a later one takes the slot over
};

}  // namespace voldfs::fuse
