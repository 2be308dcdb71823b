#include "brick/wire/tls_session.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <vector>

#include "brick/base/config/secret_text.h"

namespace voldfs::wire {
namespace {

// Both ends of a connection, without a socket.
struct TlsPair {
  using Bytes = std::vector<std::byte>;

  explicit TlsPair(uint32_t records_per_key = kTlsRecordsPerKey, const TlsKey& client_key = {1})
      : brick(TlsSession::start(Side::kBrick, {1}, records_per_key).value()),
        client(TlsSession::start(Side::kClient, client_key, records_per_key).value()) {}

  // Returns the rest.
  static std::span<const std::byte> give(TlsSession& to, std::span<const std::byte> ciphertext,
                                         size_t most = SIZE_MAX) {
    const auto room = to.input_room();
    const size_t size = std::min({most, room.size(), ciphertext.size()});
    std::ranges::copy(ciphertext.first(size), room.begin());
    to.received(size);
    return ciphertext.subspan(size);
  }
  // With three flights, and no more.
  Result<bool> shake_hands() const {
    Result<bool> is_done = brick->shake_hands();
    for (TlsSession* from : {brick.get(), client.get(), brick.get()}) {
      TlsSession& to = from == brick.get() ? *client : *brick;
      for (auto rest = from->take_output(); is_done && !rest.empty(); is_done = to.shake_hands()) rest = give(to, rest);
    }
    return is_done;
  }
  // What the brick reads if the ciphertext arrives in pieces of that size.
  Bytes carry(Gather message, size_t piece) {
    Bytes plain, room(5000);
    while (message.bytes != 0 && client->encrypt(message)) {
      ++sends;
      auto rest = client->take_output();
      ciphertext_bytes += rest.size();
      while (!rest.empty()) {
        rest = give(*brick, rest, piece);
        while (const size_t more = brick->decrypt(room).value())
          plain.insert(plain.end(), room.data(), room.data() + more);
      }
    }
    return plain;
  }
  static Bytes sample(size_t size) {
    Bytes bytes(size);
    for (size_t i = 0; i < size; ++i) bytes[i] = static_cast<std::byte>(i % 251);
    return bytes;
  }

  std::unique_ptr<TlsSession> brick, client;
  size_t sends = 0, ciphertext_bytes = 0;
};

TEST(TlsSession, Message_OfAnySizeInAnyPieces_ArrivesWhole) {
  TlsPair ends;
  ASSERT_TRUE(ends.shake_hands().value());
  for (const size_t size : {72UL, 16'383UL, 16'384UL, 16'385UL, 131'072UL, 133'000UL, 1'048'736UL}) {
    const auto bytes = TlsPair::sample(size);
    Gather message = gather(std::span(bytes).first(72));
    message.add(bytes.data() + 72, size - 72);
    for (const size_t piece : {size < 20'000 ? 1UL : 1448UL, SIZE_MAX}) {
      EXPECT_TRUE(bytes == ends.carry(message, piece)) << size << ' ' << piece;
      EXPECT_FALSE(ends.brick->has_input() || ends.brick->is_inside_record());
    }
  }
}

TEST(TlsSession, Write_Of128KiB_IsOneSendOfNineRecords) {
  TlsPair ends;
  ASSERT_TRUE(ends.shake_hands().value());
  const auto data = TlsPair::sample(131'072);
  const Request request(Op::kWrite, IoBody{}, {}, {}, data);
  const size_t size = ends.carry(gather(request), SIZE_MAX).size();
  EXPECT_EQ(1U, ends.sends);
  EXPECT_EQ(size + 9UL * 22, ends.ciphertext_bytes);
}

TEST(TlsSession, Key_AtItsLimit_IsUpdated) {
  TlsPair ends(4);
  ASSERT_TRUE(ends.shake_hands().value());
  const auto bytes = TlsPair::sample(64UL * 16'384);
  EXPECT_TRUE(bytes == ends.carry(gather(bytes), SIZE_MAX));
  EXPECT_EQ(bytes.size() + 64UL * 22 + 16UL * 27, ends.ciphertext_bytes);  // a KeyUpdate has 27 bytes
}

TEST(TlsSession, Handshake_WithAnotherKey_Fails) {
  EXPECT_EQ(Result<bool>(fail(EBADMSG)), TlsPair(kTlsRecordsPerKey, {2}).shake_hands());
}

TEST(TlsSession, Record_Replayed_IsRefused) {
  const TlsPair ends;
  ASSERT_TRUE(ends.shake_hands().value());
  auto bytes = TlsPair::sample(100);
  Gather message = gather(bytes);
  ASSERT_TRUE(ends.client->encrypt(message));
  const auto record = ends.client->take_output();
  TlsPair::give(*ends.brick, record);
  EXPECT_EQ(100U, ends.brick->decrypt(bytes).value());
  TlsPair::give(*ends.brick, record);
  EXPECT_EQ(Result<size_t>(fail(EBADMSG)), ends.brick->decrypt(bytes));
}

// The values were computed with Python's hmac from the description in wire-protocol.md.
TEST(SealedHandshake, MarkProofAndKey_AreFrozen) {
  const std::vector<uint8_t> secret(32, 0xaa), other(32, 0xbb);
  HelloBody hello{};
  ChallengeBody challenge{};
  std::memset(static_cast<void*>(&hello), 1, sizeof hello);
  std::memset(static_cast<void*>(&challenge), 2, sizeof challenge);
  const auto digits = [](const Proof& proof) { return secret_digits({proof.begin(), proof.end()}); };
  EXPECT_EQ("0dcb07f816d8fdd59f6b6c6b30b83751e426c0a74eac480128cf89dd017d7c14",
            digits(make_sealed_proof(secret, hello, challenge)));
  EXPECT_EQ("960cf5f5fd1038c20ea1c47ef76b9685bc3e7c65c406133b9278bab432683e30",
            digits(make_tls_key(secret, hello, challenge)));
  EXPECT_TRUE(is_marked({0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 0x9e, 0xb3, 0xd, 0xd0, 0xda, 0x63}, secret));
  EXPECT_TRUE(is_marked(marked_nonce(secret), secret));
  EXPECT_FALSE(is_marked(marked_nonce(secret), other));
  EXPECT_FALSE(is_marked(marked_nonce({}), {}));
}

}  // namespace
}  // namespace voldfs::wire
