#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "brick/base/result.h"
#include "brick/store/disk/attributes/entry_marks.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/tables/directories.h"
#include "brick/wire/message.h"
#include "brick/wire/ops.h"

namespace voldfs::store {

class Store;

// What an operation is about to change, so that the brick's next life can tell whether it happened (server::Intent).
struct Change {
  Id object{};        // created, removed or moved
  Id object2{};       // replaced
  uint32_t mode = 0;  // of what goes away
  uint32_t nlink = 0;
  uint16_t backup = 0;  // of a directory that goes away
  bool counts = false;  // names that lead to directories come or go
  Id dir{};             // whose names, if the request does not say
};

// What a slot notes of an operation. Both are called under the operation's locks: begin() right before its first
// change, done() when nothing is left to be done and nobody else has seen it yet. So whatever a kill finds begun and
// not done is on the disk as the operation left it.
class ChangeNote {
 public:
  using Begin = std::function<void(const Change&)>;
  using Say = std::function<void(wire::ReplyBuilder&)>;  // the answer
  ChangeNote(Begin begin, std::function<void(const Say&)> done) : begin_(std::move(begin)), done_(std::move(done)) {}

  void begin(const Change& change) const { begin_(change); }
  void done(const Say& say) const { done_(say); }
  void done() const {
    done_([](wire::ReplyBuilder&) {});
  }
  template <class Body>
  void done_with(const Body& body) const {
    done_([&body](wire::ReplyBuilder& reply) { reply.set_body(body); });
  }

 private:
  const Begin begin_;
  const std::function<void(const Say&)> done_;
};

// A name from the wire, for operations that make or change it: EINVAL, ENAMETOOLONG; EPERM for voldfs's own in the
// root.
Result<void> check_new_name(const Directory& dir, std::string_view name);
// The same for operations that only look a name up or remove it: ENOENT for voldfs's own.
Result<void> check_known_name(const Directory& dir, std::string_view name);

// What read_entry() has seen besides.
struct NameTraces {
  bool exists = false;  // something lies there, even if no name leads to it
  bool marked = false;  // perhaps with a leaving mark, which may be of another name
};
// What a name leads to, as the wire says it. Under the name's lock. An object without an id gets one (adoption,
// disk-format.md rule 3). ENOENT; also for a skeleton, which is nobody's name.
Result<wire::EntryBody> read_entry(Store& store, const Directory& dir, const std::string& name,
                                   NameTraces* traces = nullptr);
// The same without a file's handle, for operations that remove the name: no client will open the file by it.
Result<wire::EntryBody> read_name(Store& store, const Directory& dir, const std::string& name,
                                  NameTraces* traces = nullptr);

// Removes an outdated mark from an object that is about to get the name. A cleanup that was cut after the name had gone
// leaves its mark on the object, and that would count again if the object got the same name once more. Under the name's
// lock.
Result<void> drop_dead_mark(int object, const Directory& to, const std::string& name);
Result<void> drop_dead_mark(int dir, const std::string& entry, const Directory& to, const std::string& name);

inline bool is_directory(const wire::EntryBody& entry) { return entry.type == wire::ObjectType::kDirectory; }
inline bool is_object(const wire::EntryBody& entry) { return entry.kind == wire::EntryKind::kObject; }

// Whether an entry is a directory whose name is on another brick: a copy, or home after a rename to another authority.
// Its path here is a convenience and gives way to any real name.
bool is_mere_copy(const wire::EntryBody& entry);

// Refuses an entry that takes part in a transaction (kLeaving) or is not what the request expects (kOtherId).
Result<void> check_entry(const wire::EntryBody& entry, const Id& expected);

// Takes DIR/NAME out of the tree, into .voldfs/parked (disk-format.md), whatever it is. Handles and index still lead to it.
Result<void> park(Store& store, int dir, const std::string& name, const std::string& parked_name);
// The same before there is a store: `parked` is .voldfs/parked.
Result<void> park(int parked, int dir, const std::string& name, const std::string& parked_name);
// The name of the `number`th of those that are parked under the same name.
std::string parked_link(const std::string& parked_name, int number);
std::string parked_name(const wire::EntryBody& entry, const Id& dir, const std::string& name);

}  // namespace voldfs::store
