#include "brick/wire/proof.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <cstdlib>
#include <cstring>
#include <initializer_list>
#include <string>
#include <string_view>

namespace voldfs::wire {

namespace {

constexpr size_t kMarkSize = 6, kMarkAt = sizeof(Nonce) - kMarkSize;

// Over the label, a NUL and the parts.
Proof labelled_hmac(std::span<const uint8_t> secret, std::string_view label,
                    std::initializer_list<std::span<const uint8_t>> parts) {
  std::string text(label);
  text.push_back('\0');
  for (const auto part : parts) text.append(reinterpret_cast<const char*>(part.data()), part.size());

  Proof proof;
  unsigned size = proof.size();
  if (::HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
             reinterpret_cast<const uint8_t*>(text.data()), text.size(), proof.data(), &size) == nullptr) {
    std::abort();  // only for want of memory: a proof that was not made must never be compared
  }
  return proof;
}

Proof mark_of(const Nonce& nonce, std::span<const uint8_t> secret) {
  return labelled_hmac(secret, "voldfs nonce 2", {{nonce.data(), kMarkAt}});
}

Proof transcript_hmac(std::span<const uint8_t> secret, std::string_view label, const HelloBody& hello,
                      ChallengeBody challenge) {
  std::memset(challenge.proof, 0, sizeof challenge.proof);
  return labelled_hmac(secret, label,
                       {{reinterpret_cast<const uint8_t*>(&hello), sizeof hello},
                        {reinterpret_cast<const uint8_t*>(&challenge), sizeof challenge}});
}

}  // namespace

Nonce random_nonce() { return Id::random().bytes; }

Proof make_proof(std::span<const uint8_t> secret, Side side, const ProofParts& parts) {
  return labelled_hmac(
      secret, side == Side::kBrick ? "voldfs brick 1" : "voldfs client 1",
      {parts.client_nonce, parts.brick_nonce, parts.volume.bytes, parts.client.bytes, parts.brick.bytes});
}

Nonce marked_nonce(std::span<const uint8_t> secret) {
  Nonce nonce = random_nonce();
  std::memcpy(&nonce[kMarkAt], mark_of(nonce, secret).data(), kMarkSize);
  return nonce;
}

bool is_marked(const Nonce& nonce, std::span<const uint8_t> secret) {
  return !secret.empty() && ::CRYPTO_memcmp(&nonce[kMarkAt], mark_of(nonce, secret).data(), kMarkSize) == 0;
}

Proof make_sealed_proof(std::span<const uint8_t> secret, const HelloBody& hello, const ChallengeBody& challenge) {
  return transcript_hmac(secret, "voldfs brick 2", hello, challenge);
}

TlsKey make_tls_key(std::span<const uint8_t> secret, const HelloBody& hello, const ChallengeBody& challenge) {
  return transcript_hmac(secret, "voldfs tls 2", hello, challenge);
}

bool same_proof(const Proof& left, const Proof& right) {
  return ::CRYPTO_memcmp(left.data(), right.data(), left.size()) == 0;
}

}  // namespace voldfs::wire
