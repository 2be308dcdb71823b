#pragma once

#include <openssl/ssl.h>

#include <string>

namespace voldfs::mgmt {

// Checks the certificate of a server outside the cluster against the system's authorities and the server's name or
// address.
//
// cpp-httplib's own check is not used. In version 0.11 it accepts a certificate of any IP address for any other
// address, and it refuses a host name in another letter case.
class ServerCertificateCheck {
 public:
  explicit ServerCertificateCheck(std::string host);

  // Makes the handshakes of `context` fail with a wrong certificate. This object must outlive them.
  void apply_to(SSL_CTX* context);
  // Why a certificate was refused, as a clause. Empty: none was.
  const std::string& fault() const { return fault_; }

 private:
  static int verify(X509_STORE_CTX* chain, void* self);

  std::string host_;
  std::string fault_;
};

}  // namespace voldfs::mgmt
