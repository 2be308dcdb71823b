#include "brick/wire/tls_session.h"

#include <openssl/err.h>
#include <spdlog/spdlog.h>
#include <sys/auxv.h>

#include <algorithm>
#include <cstring>
#include <string_view>
#include <utility>
#include <vector>

#include "brick/base/openssl.h"

namespace voldfs::wire {
namespace {

constexpr size_t kTlsRecord = SSL3_RT_MAX_PLAIN_LENGTH;
constexpr size_t kTlsRecordOverhead = 128;  // its header and tag, and a KeyUpdate before it
// Holds 128 KiB of payload with its header. A larger message leaves in pieces, so that the peer decrypts one while this
// end encrypts the next, and all of them stay in the CPU's cache.
constexpr size_t kTlsBuffer = 8 * kTlsRecord + 2048;
constexpr size_t kTlsInputFirst = 512, kTlsInputGrowth = 8;
constexpr std::string_view kPskIdentity = "voldfs";

}  // namespace

// The ciphertext of a session, which OpenSSL reads and writes through a BIO. The buffers grow with the messages, for a
// brick has thousands of connections and few of them carry data.
struct Ciphertext {
  size_t input_begin = 0, input_end = 0, output_size = 0;
  bool is_inside_record = false;
  std::vector<std::byte> input = std::vector<std::byte>(kTlsInputFirst), output;
};

namespace {

int read_ciphertext(BIO* bio, char* into, size_t size, size_t* done) {
  auto& text = *static_cast<Ciphertext*>(::BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  *done = std::min(size, text.input_end - text.input_begin);
  if (*done == 0) {
    BIO_set_retry_read(bio);
    return 0;
  }
  std::memcpy(into, text.input.data() + text.input_begin, *done);
  text.input_begin += *done;
  text.is_inside_record = true;
  return 1;
}

int write_ciphertext(BIO* bio, const char* from, size_t size, size_t* done) {
  auto& text = *static_cast<Ciphertext*>(::BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  if (size > kTlsBuffer - text.output_size) return 0;
  text.output.resize(std::max(text.output.size(), text.output_size + size));
  std::memcpy(text.output.data() + text.output_size, from, size);
  text.output_size += * done = size;
  return 1;
}

long control_ciphertext(BIO* /*bio*/, int command, long /*number*/, void* /*pointer*/) {
  return command == BIO_CTRL_FLUSH ? 1 : 0;
}

const BIO_METHOD* make_ciphertext_method() {
  BIO_METHOD* method = ::BIO_meth_new(::BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "voldfs ciphertext");
  if (method == nullptr) return nullptr;
  ::BIO_meth_set_read_ex(method, read_ciphertext);
  ::BIO_meth_set_write_ex(method, write_ciphertext);
  ::BIO_meth_set_ctrl(method, control_ciphertext);
  return method;
}

// OpenSSL takes an external key in the form of a session. Of its cipher only the hash counts. Null: no memory.
SSL_SESSION* psk_session(SSL* ssl) {
  constexpr unsigned char kAes128GcmSha256[] = {0x13, 0x01};
  const auto& key = *static_cast<const TlsKey*>(SSL_get_app_data(ssl));
  OpenSslPtr<SSL_SESSION> session(::SSL_SESSION_new());
  const bool is_made = session && ::SSL_SESSION_set1_master_key(session.get(), key.data(), key.size()) == 1 &&
                       ::SSL_SESSION_set_cipher(session.get(), ::SSL_CIPHER_find(ssl, kAes128GcmSha256)) == 1 &&
                       ::SSL_SESSION_set_protocol_version(session.get(), TLS1_3_VERSION) == 1;
  return is_made ? session.release() : nullptr;
}

int offer_psk(SSL* ssl, const EVP_MD* /*hash*/, const unsigned char** identity, size_t* size, SSL_SESSION** session) {
  *identity = reinterpret_cast<const unsigned char*>(kPskIdentity.data());
  *size = kPskIdentity.size();
  *session = psk_session(ssl);
  return *session != nullptr ? 1 : 0;
}

int find_psk(SSL* ssl, const unsigned char* /*identity*/, size_t /*size*/, SSL_SESSION** session) {
  *session = psk_session(ssl);
  return *session != nullptr ? 1 : 0;
}

bool cpu_has_aes() {
#if defined(__x86_64__)
  return __builtin_cpu_supports("aes") != 0;
#elif defined(__aarch64__)
  return (::getauxval(AT_HWCAP) & HWCAP_AES) != 0;
#else
  return true;
#endif
}

SSL_CTX* make_psk_context() {
  OpenSslPtr<SSL_CTX> context(::SSL_CTX_new(::TLS_method()));
  const char* const suites = cpu_has_aes() ? "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256"
                                           : "TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256";
  if (!context || !restrict_to_tls13(context.get()) || ::SSL_CTX_set_ciphersuites(context.get(), suites) != 1)
    return nullptr;
  // The hosts' own lists may have nothing in common, or begin with P-384, which takes ten times as long. A FIPS module
  // may lack X25519.
  if (SSL_CTX_set1_groups_list(context.get(), "X25519:P-256") != 1 &&
      SSL_CTX_set1_groups_list(context.get(), "P-256") != 1)
    return nullptr;
  // ChaCha20 is chosen if either end prefers it.
  ::SSL_CTX_set_options(context.get(), SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
  ::SSL_CTX_set_mode(context.get(), SSL_MODE_RELEASE_BUFFERS);
  // These three undo what the host's openssl.cnf may have set.
  ::SSL_CTX_clear_options(context.get(), SSL_OP_ENABLE_MIDDLEBOX_COMPAT | SSL_OP_ALLOW_NO_DHE_KEX);
  ::SSL_CTX_set_block_padding(context.get(), 0);
  ::SSL_CTX_set_max_proto_version(context.get(), TLS1_3_VERSION);
  ::SSL_CTX_set_psk_use_session_callback(context.get(), offer_psk);
  ::SSL_CTX_set_psk_find_session_callback(context.get(), find_psk);
  return context.release();
}

// The plaintext of the message's next record. Parts that share a record are joined in `room`.
std::span<const std::byte> next_record(const Gather& message, size_t size, std::vector<std::byte>& room) {
  if (message.parts[0].iov_len >= size) return {static_cast<const std::byte*>(message.parts[0].iov_base), size};
  room.resize(std::max(room.size(), size));
  for (size_t part = 0, filled = 0; filled < size; ++part) {
    const size_t taken = std::min(message.parts[part].iov_len, size - filled);
    std::memcpy(room.data() + filled, message.parts[part].iov_base, taken);
    filled += taken;
  }
  return {room.data(), size};
}

}  // namespace

struct TlsSession::Impl {
  TlsKey key{};
  uint32_t records_per_key = 0;
  uint32_t records = 0;  // sent with the present key
  Ciphertext text;
  std::vector<std::byte> joined;
  OpenSslPtr<SSL> ssl;

  // After a call that has not succeeded: whether it only lacks input.
  bool wants_input(int result) const {
    if (::SSL_get_error(ssl.get(), result) == SSL_ERROR_WANT_READ) return true;
    ::ERR_clear_error();
    return false;
  }
};

TlsSession::TlsSession(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
TlsSession::~TlsSession() = default;

Result<std::unique_ptr<TlsSession>> TlsSession::start(Side side, const TlsKey& key, uint32_t records_per_key) {
  // Constant, and never freed: connections may outlive main().
  static SSL_CTX* const context = make_psk_context();
  static const BIO_METHOD* const method = make_ciphertext_method();

  auto impl = std::make_unique<Impl>();
  impl->key = key;
  impl->records_per_key = records_per_key;
  if (context != nullptr && method != nullptr) impl->ssl.reset(::SSL_new(context));
  SSL* const ssl = impl->ssl.get();
  BIO* const bio = ssl != nullptr && SSL_set_app_data(ssl, &impl->key) == 1 ? ::BIO_new(method) : nullptr;
  if (bio == nullptr) {
    const char* const reason = ::ERR_reason_error_string(::ERR_get_error());
    spdlog::error("tls_unavailable reason=\"{}\"", reason != nullptr ? reason : "see this host's openssl.cnf");
    return fail(ENOPROTOOPT);
  }
  ::BIO_set_data(bio, &impl->text);
  ::BIO_set_init(bio, 1);
  ::SSL_set_bio(ssl, bio, bio);
  if (side == Side::kBrick) {
    ::SSL_set_verify(ssl, SSL_VERIFY_PEER, nullptr);  // without an authority: no certificate is good
    ::SSL_set_connect_state(ssl);
  } else {
    ::SSL_set_accept_state(ssl);
  }
  return std::unique_ptr<TlsSession>(new TlsSession(std::move(impl)));
}

Result<bool> TlsSession::shake_hands() {
  ::ERR_clear_error();
  const int result = ::SSL_do_handshake(impl_->ssl.get());
  if (result != 1 && impl_->wants_input(result)) return false;
  // Only the key authenticates the peer, and OpenSSL reports its use as that of a session.
  if (result != 1 || ::SSL_session_reused(impl_->ssl.get()) != 1) return fail(EBADMSG);
  impl_->text.is_inside_record = false;
  return true;
}

std::span<std::byte> TlsSession::input_room() {
  std::vector<std::byte>& input = impl_->text.input;
  if (impl_->text.input_end == input.size()) input.resize(std::min(input.size() * kTlsInputGrowth, kTlsBuffer));
  return input;
}

void TlsSession::received(size_t size) {
  impl_->text.input_begin = 0;
  impl_->text.input_end = size;
}

bool TlsSession::has_input() const {
  return impl_->text.input_begin != impl_->text.input_end || ::SSL_pending(impl_->ssl.get()) != 0;
}

bool TlsSession::is_inside_record() const { return impl_->text.is_inside_record; }

Result<size_t> TlsSession::decrypt(std::span<std::byte> into) {
  size_t filled = 0;
  while (filled < into.size() && has_input()) {
    if (::ERR_peek_error() != 0) ::ERR_clear_error();  // another user of OpenSSL in this thread has left it
    size_t more = 0;
    if (::SSL_read_ex(impl_->ssl.get(), into.data() + filled, into.size() - filled, &more) != 1) {
      if (impl_->wants_input(0)) continue;
      return fail(EBADMSG);
    }
    impl_->text.is_inside_record = false;  // without read-ahead OpenSSL stops at a record's end
    filled += more;
  }
  return filled;
}

Result<void> TlsSession::encrypt(Gather& message) {
  SSL* const ssl = impl_->ssl.get();
  while (message.bytes != 0) {
    const size_t size = std::min(message.bytes, kTlsRecord);
    if (impl_->text.output_size + size + kTlsRecordOverhead > kTlsBuffer) break;
    impl_->records = (impl_->records + 1) % impl_->records_per_key;
    const bool has_key = impl_->records != 0 || ::SSL_key_update(ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1;
    const auto record = next_record(message, size, impl_->joined);
    size_t written = 0;
    if (!has_key || ::SSL_write_ex(ssl, record.data(), record.size(), &written) != 1) {
      ::ERR_clear_error();
      return fail(EBADMSG);
    }
    message.advance(written);
  }
  return {};
}

std::span<const std::byte> TlsSession::take_output() {
  return {impl_->text.output.data(), std::exchange(impl_->text.output_size, 0)};
}

}  // namespace voldfs::wire
