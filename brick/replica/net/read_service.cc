#include "brick/replica/net/read_service.h"

#include <utility>

#include "brick/server/state/limits.h"

namespace voldfs::replica {

ReadService::ReadService(const CopyReader& read, const server::Peer& peer, server::ConnectionInfo info)
    : read_(read), is_offered_(read && peer.same_host && !peer.ask_only), info_(std::move(info)) {
  // The client is checked as a mount, because the address lists do not apply to monitoring connections.
  info_.role = server::ConnectionInfo::Role::kMount;
}

Result<void> ReadService::answer(const wire::RequestView& request, const server::AccessPolicy& policy,
                                 wire::ReplyBuilder& reply) {
  if (!is_offered_) return fail(EPERM);
  if (!policy.keeps(info_)) return fail(EACCES);
  const auto body = request.as<wire::CopyReadBody>();
  if (!body) return fail(body.error());
  if (body->size > wire::kDataMax) return fail(EINVAL);
  cpu_.follow(body->size < server::kSpreadTransfer ? request.header.cpu : 0);
  if (buffer_.size() < body->size) buffer_.resize(body->size);
  reply.data_room = std::span(buffer_).first(body->size);
  return read_(*body, reply.data_room).map([&](size_t size) { reply.header.data_size = static_cast<uint32_t>(size); });
}

}  // namespace voldfs::replica
