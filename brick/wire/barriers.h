#pragma once

#include <cstdint>

#include "brick/wire/types.h"

// The messages that order the journals of different bricks (docs/design/power-cuts.md).
namespace voldfs::wire {

// The client handles kUnsynced.
inline constexpr uint64_t kFeatureBarriers = 256;

// Nothing was done, because a power cut could still bring another file back to this name. Body: an EntryBody. Have the
// brick `link.brick` sync the file `object.id`, send kVacated with `link.txn`, and ask again.
inline constexpr int kUnsynced = 1027;

// UnlinkBody::flags.
inline constexpr uint32_t kUnlinkLinked = 4;  // with kUnlinkStub: the file has other names
// TxnRecord::flags, in replies: the record was there when the brick started unclean.
inline constexpr uint16_t kTxnRecovered = 2;

struct SyncNamesBody {
  Id file;  // sync only if this file's newest name may not be durable; none: in any case
};
static_assert(sizeof(SyncNamesBody) == 16);

struct SyncNamesReply {
  uint64_t whole_for_ms;  // the brick has lost nothing for so long
  uint64_t owes_scrub;    // 0 or 1
};
static_assert(sizeof(SyncNamesReply) == 16);

struct VacatedBody {
  Id name;
  Id file;
};
static_assert(sizeof(VacatedBody) == 32);

// In a reply: the bricks that the replaced files wait for. In a request: those that have synced since that reply.
struct ReplacedBody {
  uint64_t ticket;
  uint64_t age_max_ms;  // in a request: older files stay; in a reply: of the oldest file that has stayed
  BrickSet bricks;
};
static_assert(sizeof(ReplacedBody) == 144);

}  // namespace voldfs::wire
