#pragma once

#include <cstdint>

#include "brick/replica/net/link.h"

// The first message of a link in either direction (wire-protocol.md, "Links between replicas").
namespace voldfs::replica {

struct LinkOpening {
  Id from;            // the sender's voter id
  Id to;              // whom it means: a voter id, or an id of the map
  uint64_t features;  // the dialer's; in the answer those that both know
  uint32_t status;    // in the answer: 0, or the errno of a refusal
  LinkKind kind;
  uint8_t reserved[3];
};
static_assert(sizeof(LinkOpening) == 48);

Result<void> send_opening(Link& link, const LinkOpening& opening);
// ETIMEDOUT, EPROTO, or the link's error.
Result<LinkOpening> receive_opening(Link& link, int64_t timeout_ms);

}  // namespace voldfs::replica
