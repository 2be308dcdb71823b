#include "brick/replica/net/link_opening.h"

#include <cstring>

namespace voldfs::replica {
namespace {

constexpr uint16_t kLinkOpeningType = 0;

}  // namespace

Result<void> send_opening(Link& link, const LinkOpening& opening) {
  return link.send(kLinkOpeningType, {std::as_bytes(std::span(&opening, 1))});
}

Result<LinkOpening> receive_opening(Link& link, int64_t timeout_ms) {
  const auto message = link.receive(timeout_ms);
  if (!message) return fail(message.error().code == EAGAIN ? Error(ETIMEDOUT) : message.error());
  LinkOpening opening{};
  if (message->type != kLinkOpeningType || message->payload.size() != sizeof opening) return fail(EPROTO);
  std::memcpy(&opening, message->payload.data(), sizeof opening);
  if (opening.status >= Error::kProtocolFirst) return fail(EPROTO);
  return opening;
}

}  // namespace voldfs::replica
