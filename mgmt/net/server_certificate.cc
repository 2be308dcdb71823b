#include "mgmt/net/server_certificate.h"

#include <openssl/x509v3.h>

#include <utility>

namespace voldfs::mgmt {

ServerCertificateCheck::ServerCertificateCheck(std::string host) : host_(std::move(host)) {
  if (host_.ends_with('.')) host_.pop_back();  // certificates have names without the root's dot
}

void ServerCertificateCheck::apply_to(SSL_CTX* context) {
  ::SSL_CTX_set_default_verify_paths(context);  // if this fails, no authority is known and verify() says so
  ::SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
  ::SSL_CTX_set_cert_verify_callback(context, verify, this);
}

int ServerCertificateCheck::verify(X509_STORE_CTX* chain, void* self) {
  auto& check = *static_cast<ServerCertificateCheck*>(self);
  if (::X509_verify_cert(chain) != 1) {
    check.fault_ = std::string("its certificate is not trusted: ") +
                   ::X509_verify_cert_error_string(::X509_STORE_CTX_get_error(chain));
    return 0;
  }
  X509* const certificate = ::X509_STORE_CTX_get0_cert(chain);
  const char* const host = check.host_.c_str();
  // Certificates that administrators make by hand often have the name or the address only in their subject.
  if (::X509_check_ip_asc(certificate, host, 0) == 1 ||
      ::X509_check_host(certificate, host, 0, X509_CHECK_FLAG_ALWAYS_CHECK_SUBJECT, nullptr) == 1)
    return 1;
  check.fault_ = "its certificate is not valid for " + check.host_;
  ::X509_STORE_CTX_set_error(chain, X509_V_ERR_HOSTNAME_MISMATCH);
  return 0;
}

}  // namespace voldfs::mgmt
