#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/wire/message.h"
#include "brick/wire/op_info.h"

// The seam between the server's machinery (connections, sessions, slots) and what the operations do on the
// disk (brick/server/ops over brick/store).
namespace voldfs::store {
class Store;
}

namespace voldfs::server {

class LockTable;
class Session;
struct ServerState;

// What a slot remembers of an operation before it is carried out, so that a brick that was killed in the
// middle can tell whether it has happened. In a MAP_SHARED file: survives kill -9, costs no system call.
// What each field holds for each operation is in disk-format.md, "Sessions".
struct Intent {
  uint16_t op = 0;  // wire::Op
  uint16_t name_size = 0, name2_size = 0, reserved = 0;
  uint32_t flags = 0;   // of the operation
  uint32_t counts = 0;  // 1: of dir and dir2, the subdirectories are to be counted again if the operation was cut
  Id dir, dir2;         // parents of name and name2
  Id object;            // created, removed or moved
  Id object2;           // replaced
  uint64_t offset = 0;  // an append's place; else the mode or backup of what goes, or a directory's counter
  uint64_t size = 0;    // a write's bytes; else the link count of what goes
  // Of a write: the data's XXH3_64; the file's handle.
  char name[256] = {}, name2[256] = {};
};
inline constexpr uint32_t kAppendsAlone = 1;  // an append's flag: nobody can append without the brick

// Where an operation notes its intent: under its name locks, right before its first change. For operations
// without `once` in the table it does nothing.
class IntentNote {
 public:
  virtual ~IntentNote() = default;
  virtual void write(const Intent& intent) = 0;
  // Notes the answer, when all is done and still under the locks. Once they are released other requests may change the
  // same names, and a restarted brick could not tell any more by looking whether this one has happened.
  virtual void done(wire::ReplyBuilder& reply) = 0;
  // Takes the intent back, because the operation has failed.
  virtual void withdraw() {}
};

// One request on its way through the brick. Lives on the lane's stack.
struct Call {
  const wire::RequestView& request;
  wire::ReplyBuilder& reply;
  store::Store& store;
  LockTable& locks;
  Session* session;  // null on a connection of kind 3
  uint64_t session_id = 0;
  Id client;
  IntentNote& note;
  ServerState* server = nullptr;  // for the operations on the brick itself; null in tests of handlers
  bool is_cacheable = true;       // a handler clears it if the reply must come without a grant
};

// Carries out an operation and puts the answer into call.reply. An error is the status to answer.
using Handler = Result<void> (*)(Call& call);

struct Operation : wire::OpInfo {
  Handler handler;
};

// What became of an operation whose slot has an intent and no result.
enum class Outcome { kHappened, kDidNot, kUnknown };
using IntentRecovery = Outcome (*)(store::Store& store, uint64_t session_id, const Intent& intent,
                                   wire::ReplyBuilder& reply);

}  // namespace voldfs::server
