#pragma once

#include <cstdint>

#include "brick/replica/net/link.h"

// The first message in each direction of a link between two replicas (docs/reference/wire-protocol.md, "Links between
// replicas"). After authentication, the replica that has connected sends an opening, and the other replica answers with
// its own. This exchange verifies that the intended replica was reached, states the link's purpose, and negotiates the
// features.
namespace voldfs::replica {

// The structure is sent as it is in memory, so its layout must not change.
struct LinkOpening {
  Id from;            // The sender's voter id, which is its id in elections and changes with each initialization.
  Id to;              // The intended receiver, by its voter id or its id in the volume map.
  uint64_t features;  // The sender's feature bits. The answer has those that both ends support.
  uint32_t status;    // In the answer, 0 if the link is accepted, and otherwise an errno.
  LinkKind kind;
  uint8_t reserved[3];
};
static_assert(sizeof(LinkOpening) == 48);

Result<void> send_opening(Link& link, const LinkOpening& opening);

// Fails with ETIMEDOUT if no message arrives in time, with EPROTO if it is not a valid opening, or with the link's
// error.
Result<LinkOpening> receive_opening(Link& link, int64_t timeout_ms);

}  // namespace voldfs::replica
