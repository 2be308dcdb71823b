#pragma once

#include <nlohmann/json.hpp>

#include "brick/wire/access.h"
#include "brick/wire/proof.h"
#include "tests/unit/brick/server/relay.h"
#include "tests/unit/brick/server/running_brick.h"
#include "tests/unit/brick/server/server_requests.h"

namespace voldfs::server {

// A brick whose options a test changes, and clients of this release and of the first.
class AccessFixture : public testing::Test {
 protected:
  using Kind = wire::ConnectionKind;

  explicit AccessFixture(Backend backend = Backend::kRing) : brick_(backend) {}

  static int error_of(const auto& result) { return result ? 0 : result.error().code; }
  nlohmann::json status() const { return nlohmann::json::parse(brick_.server->status()); }
  int try_open(const client::ClientOptions& options, Kind kind = Kind::kControl, bool unix_socket = false) const {
    return error_of(client::Connection::open(brick_.address(unix_socket), options, kind, 0));
  }

  void set_in_map(const std::string& pointer, const std::string& value) const {
    auto map = nlohmann::json::parse(brick_.server->map());
    map[nlohmann::json::json_pointer(pointer)] = value;
    map["version"] = brick_.server->map_version() + 1;
    const std::string text = map.dump();
    ASSERT_TRUE(client::ask(brick_.address(true), {}, wire::Op::kMapPut, std::as_bytes(std::span(text))));
  }
  void set_option(const std::string& key, const std::string& value) const { set_in_map("/options/" + key, value); }

  template <class Value>
  static Value receive_raw(const unique_fd& socket) {
    Value value{};
    EXPECT_EQ(ssize_t{sizeof value}, ::recv(socket.get(), &value, sizeof value, MSG_WAITALL));
    return value;
  }

  // The handshake of a mount that is older than TLS. Returns its error.
  int greet_as_older_mount(const unique_fd& socket, const Secret& secret = Secret(32, 0xaa)) const {
    wire::ProofParts parts{wire::random_nonce(), {}, brick_.volume, Id::random(), brick_.brick};
    wire::HelloBody hello{parts.volume, parts.client, {}, 0, 0, wire::kVersion, wire::kVersion, Kind::kControl, {}};
    std::ranges::copy(parts.client_nonce, hello.nonce);
    send_bytes(socket.get(), bytes_of(whole({wire::Op::kHello, hello})));
    EXPECT_EQ(0U, receive_raw<wire::ReplyHeader>(socket).data_size);
    const auto challenge = receive_raw<wire::ChallengeBody>(socket);
    EXPECT_EQ(0U, challenge.features);
    parts.brick_nonce = std::to_array(challenge.nonce);
    if (std::to_array(challenge.proof) != wire::make_proof(secret, wire::Side::kBrick, parts)) return EACCES;
    send_bytes(socket.get(), bytes_of(whole({wire::Op::kAuth, wire::make_proof(secret, wire::Side::kClient, parts)})));
    return static_cast<int>(receive_raw<wire::ReplyHeader>(socket).status);
  }
  unique_fd raw_socket() const { return connect_to_loopback(brick_.options.port); }

  RunningBrick brick_;
};

}  // namespace voldfs::server
