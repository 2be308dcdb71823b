#include "brick/server/net/request_channel.h"

namespace voldfs::server {

RequestChannel::RequestChannel(int socket, wire::TlsSession* tls) : transport_(socket) {
  if (tls != nullptr) encrypted_.emplace(transport_, *tls);
}

Result<wire::RequestView> RequestChannel::receive(size_t data_max, int64_t deadline_us) {
  wire::RequestHeader header{};
  if (auto got = receive_exactly(std::as_writable_bytes(std::span(&header, 1)), deadline_us); !got)
    return fail(got.error());
  if (!wire::check_header(header) || header.data_size > data_max) return fail(EPROTO);
  input_.resize(wire::front_size(header) + header.data_size);
  if (auto got = receive_exactly(input_, deadline_us); !got) return fail(got.error());
  wire::RequestView request = wire::view_request(header, input_.data());
  request.data = std::span(input_).last(header.data_size);
  return request;
}

Result<void> RequestChannel::receive_exactly(std::span<std::byte> into, int64_t deadline_us) {
  while (!into.empty()) {
    stream().begin_receive(into);
    const auto more = stream().finish_receive(deadline_us, deadline_us);
    if (!more || *more == 0) return fail(more ? Error(ECONNRESET) : more.error());
    into = into.subspan(*more);
  }
  return {};
}

Result<void> RequestChannel::answer(const wire::RequestHeader& request, const Result<void>& outcome,
                                    wire::ReplyBuilder& reply, int64_t deadline_us) {
  reply.header.magic = wire::kReplyMagic;
  reply.header.version = wire::kVersion;
  reply.header.op = request.op;
  reply.header.status = outcome ? 0 : static_cast<uint32_t>(outcome.error().code);
  reply.header.sequence = request.sequence;
  stream().begin_send(wire::gather(reply), {});
  return stream().finish_send(deadline_us);
}

}  // namespace voldfs::server
