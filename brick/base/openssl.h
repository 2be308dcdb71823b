#pragma once

#include <openssl/ssl.h>

#include <memory>

// What the TLS of bricks and that of the management plane share. Its users link libssl.
namespace voldfs {

struct FreeOpenSsl {
  void operator()(SSL_CTX* context) const { ::SSL_CTX_free(context); }
  void operator()(SSL* ssl) const { ::SSL_free(ssl); }
  void operator()(SSL_SESSION* session) const { ::SSL_SESSION_free(session); }
  void operator()(X509* certificate) const { ::X509_free(certificate); }
  void operator()(EVP_PKEY* key) const { ::EVP_PKEY_free(key); }
};
template <class T>
using OpenSslPtr = std::unique_ptr<T, FreeOpenSsl>;

// Allows only TLS 1.3, and no resumption: a resumed session would not be checked against a secret that has changed.
// False: OpenSSL refuses.
inline bool restrict_to_tls13(SSL_CTX* context) {
  ::SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  return ::SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 && ::SSL_CTX_set_num_tickets(context, 0) == 1;
}

}  // namespace voldfs
