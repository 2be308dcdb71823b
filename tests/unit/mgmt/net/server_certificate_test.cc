#include <gmock/gmock.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/socket.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <future>
#include <memory>
#include <string>

#include "mgmt/net/http.h"
#include "tests/lib/loopback.h"
#include "tests/lib/private_directory.h"

// Webhooks with https, against a server on 127.0.0.1.
namespace voldfs::mgmt {
namespace {

using testing::HasSubstr;

// NOLINTBEGIN(concurrency-mt-unsafe): the environment changes while there is one thread.
class HttpsWebhook : public testing::Test {
 protected:
  void TearDown() override { ::unsetenv("SSL_CERT_FILE"); }

  // Gives the server a self-signed certificate, and makes that the system's authority.
  void use_certificate(const std::string& common_name, const char* other_names) {
    const std::unique_ptr<EVP_PKEY, decltype(&::EVP_PKEY_free)> key(EVP_EC_gen("P-256"), ::EVP_PKEY_free);
    const std::unique_ptr<X509, decltype(&::X509_free)> owner(::X509_new(), ::X509_free);
    X509* const certificate = owner.get();
    ::X509_set_version(certificate, X509_VERSION_3);
    ::X509_gmtime_adj(::X509_getm_notBefore(certificate), -3600);
    ::X509_gmtime_adj(::X509_getm_notAfter(certificate), 3600);
    X509_NAME* const subject = ::X509_get_subject_name(certificate);
    ::X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC,
                                 reinterpret_cast<const unsigned char*>(common_name.c_str()), -1, -1, 0);
    ::X509_set_issuer_name(certificate, subject);
    ::X509_set_pubkey(certificate, key.get());
    if (other_names != nullptr) {
      X509_EXTENSION* const names = ::X509V3_EXT_conf_nid(nullptr, nullptr, NID_subject_alt_name, other_names);
      ::X509_add_ext(certificate, names, -1);
      ::X509_EXTENSION_free(names);
    }
    ASSERT_GT(::X509_sign(certificate, key.get(), ::EVP_sha256()), 0);
    context_.reset(::SSL_CTX_new(::TLS_server_method()));
    ASSERT_EQ(::SSL_CTX_use_cert_and_key(context_.get(), certificate, key.get(), nullptr, 1), 1);
    const std::string path = directory_ / "authority.pem";
    const std::unique_ptr<BIO, decltype(&::BIO_free)> file(::BIO_new_file(path.c_str(), "w"), ::BIO_free);
    ASSERT_EQ(::PEM_write_bio_X509(file.get(), certificate), 1);
    ::setenv("SSL_CERT_FILE", path.c_str(), 1);
  }

  // Returns what the server has received, and then the client's error if there is one.
  std::string post(const std::string& host, const std::string& status = "204 No Content") {
    static_cast<void>(std::signal(SIGPIPE, SIG_IGN));  // as in voldmgmt
    const test::Loopback listener = test::bind_loopback();
    EXPECT_EQ(::listen(listener.socket.get(), 1), 0);
    auto received = std::async(std::launch::async, [&] { return serve(listener.socket.get(), status); });
    const auto posted =
        http_post_url("https://me:pw@" + host + ":" + std::to_string(listener.port) + "/hook", "{}", 20'000);
    ::shutdown(listener.socket.get(), SHUT_RDWR);  // in case the client has never come
    return received.get() + (posted ? "" : posted.error());
  }

 private:
  std::string serve(int listener, const std::string& status) const {
    const unique_fd client(::accept4(listener, nullptr, nullptr, SOCK_CLOEXEC));
    const std::unique_ptr<SSL, decltype(&::SSL_free)> tls(::SSL_new(context_.get()), ::SSL_free);
    if (!client || ::SSL_set_fd(tls.get(), client.get()) != 1 || ::SSL_accept(tls.get()) != 1) return "";
    std::string request;
    std::array<char, 1024> buffer{};
    for (size_t size = 0;
         !request.ends_with("{}") && ::SSL_read_ex(tls.get(), buffer.data(), buffer.size(), &size) == 1;)
      request.append(buffer.data(), size);
    const std::string answer = "HTTP/1.1 " + status + "\r\nContent-Length: 0\r\n\r\n";
    ::SSL_write(tls.get(), answer.data(), static_cast<int>(answer.size()));
    return request;
  }

  test::PrivateDirectory directory_;
  std::unique_ptr<SSL_CTX, decltype(&::SSL_CTX_free)> context_{nullptr, ::SSL_CTX_free};
};

TEST_F(HttpsWebhook, CertificateOfTheHost_GetsThePost) {
  const auto whole_post = testing::AllOf(HasSubstr("Authorization: Basic bWU6cHc="), testing::EndsWith("\r\n\r\n{}"));
  ASSERT_NO_FATAL_FAILURE(use_certificate("monitor", "DNS:localhost,IP:127.0.0.1"));
  for (const char* host : {"localhost", "LocalHost", "127.0.0.1"}) EXPECT_THAT(post(host), whole_post) << host;
  for (const char* host : {"localhost", "127.0.0.1"}) {
    ASSERT_NO_FATAL_FAILURE(use_certificate(host, nullptr));
    EXPECT_THAT(post(host), whole_post) << host;
  }
}

TEST_F(HttpsWebhook, CertificateOfAnotherHost_GetsNoPassword) {
  ASSERT_NO_FATAL_FAILURE(use_certificate("monitor", "DNS:monitor.example,IP:192.0.2.1"));
  EXPECT_EQ(post("127.0.0.1"), "its certificate is not valid for 127.0.0.1");
  EXPECT_EQ(post("localhost"), "its certificate is not valid for localhost");
}

TEST_F(HttpsWebhook, CertificateOfAnUnknownAuthority_GetsNoPassword) {
  ASSERT_NO_FATAL_FAILURE(use_certificate("localhost", "DNS:localhost"));
  ::setenv("SSL_CERT_FILE", "/dev/null", 1);
  EXPECT_THAT(post("localhost"), testing::StartsWith("its certificate is not trusted: "));
}

TEST_F(HttpsWebhook, Redirection_IsAFailureThatSaysSo) {
  ASSERT_NO_FATAL_FAILURE(use_certificate("localhost", "DNS:localhost"));
  EXPECT_THAT(post("localhost", "308 Permanent Redirect"), testing::EndsWith("redirects are not followed"));
}
// NOLINTEND(concurrency-mt-unsafe)

}  // namespace
}  // namespace voldfs::mgmt
