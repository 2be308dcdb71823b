#pragma once

#include <span>

#include "brick/wire/ops.h"

namespace voldfs::wire {

inline constexpr size_t kOpNumbers = 256;

// What a request may carry beside its body, and whether the reply needs room for a payload.
inline constexpr uint8_t kHasName = 1, kHasName2 = 2, kHasData = 4, kHasReplyData = 8;

// What a second sending does. kAgain: it runs again. kOrAbandon: also, a killed caller need not wait for it. From kOnce
// on, its slot remembers the reply, and the value says how a restart finds out whether it happened (slot_recovery.cc).
enum class Repeat : uint8_t { kAgain, kOrAbandon, kOnce, kCreation, kTmpfile, kUnlink, kRmdir, kRename, kLink, kAppend,
    kRedo, kXattr, kCommit, kStub, kResume };
// Whether a read-only volume refuses it (read_only.cc).
enum class ReadOnly : uint8_t { kAllowed, kRefused, kByOpenFlags, kByUnlinkFlags, kByPhase, kSetattrAtHome, kXattrAtHome
    };
// What it may allocate on a full disk (reserve_policy.cc).
enum class Space : uint8_t { kNone, kUserData, kXattr, kRarely, kNewName, kUpkeep, kFlags, kUnlink, kSetattr };
// What it touches, for movers' holds and write grants (footprint.cc).
enum class Reach : uint8_t { kNone, kDirectory, kName, kNameOfFile, kLink, kRmdir, kRename, kSettle, kNewName, kSetGrow,
    kRecord, kUnite, kRoot, kSetattr, kXattr, kObject, kCopyRange, kOpen };
// Which bytes of a file it changes, for a move (footprint.cc).
enum class Writes : uint8_t { kNone, kRange, kAll, kFallocate, kCopyRange, kFromSize, kIfTruncates };
// Which cached objects it outdates (effects.cc).
enum class Changes : uint8_t { kNone, kBySteps, kCreate, kEntries, kUnmark, kUnlink, kPark, kRmdir, kRename, kLink,
    kUnite, kOpen, kAccessTime, kSetattr, kWriteBack, kFlags, kData, kCopyRange, kFallocate, kXattr, kSettle, kCommit };
// Which names lead elsewhere afterwards (effects.cc).
enum class Renames : uint8_t { kNone, kIfCreated, kAtAuthority, kIfRemoved, kName, kBoth, kIfReplacesStub, kNewName };
// What a client may cache of the reply (lease_effects.cc).
enum class Tells : uint8_t { kNone, kEntry, kNewFile, kNewDirectory, kCopy, kSettle, kObject, kPage, kAcl, kObjects };

// All properties of an operation. The files named above switch over them without a default.
struct OpInfo {
  Op op;
  const char* name;    // in logs and metrics
  uint16_t body_size;  // exactly
  uint8_t parts;
  Repeat repeat;
  ReadOnly read_only;
  Space space;
  Reach reach;
  Writes writes;
  Changes changes;
  Renames renames;
  Tells tells;

  bool has(uint8_t part) const { return (parts & part) != 0; }
  bool once() const { return repeat >= Repeat::kOnce; }
  bool recalls() const { return changes != Changes::kNone && changes != Changes::kAccessTime; }
};

const OpInfo& info_of(Op op);  // of an unknown one: the name "unknown", and no properties
inline const OpInfo* op_info(Op op) { return info_of(op).op == Op{} ? nullptr : &info_of(op); }
inline const char* op_name(Op op) { return info_of(op).name; }
std::span<const OpInfo> all_op_infos();

}  // namespace voldfs::wire
