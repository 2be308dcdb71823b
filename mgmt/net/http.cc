#include "mgmt/net/http.h"

#include <arpa/inet.h>
#include <httplib.h>
#include <openssl/err.h>
#include <spdlog/spdlog.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <atomic>
#include <cstring>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/host.h"
#include "brick/base/text/input_file.h"
#include "brick/base/text/json_limits.h"
#include "brick/base/unique_fd.h"
#include "mgmt/net/server_certificate.h"
#include "mgmt/net/strangers.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/secret.h"
#include "mgmt/util/webhook_url.h"

namespace voldfs::mgmt {

namespace {

// A status holds one for most of a second when a peer is silent, and no change is to wait for a hundred of them.
constexpr size_t kThreads = 128;
// On TCP, where strangers may keep so many of them busy. Nodes that ask all at once are no strangers for long, and must
// not be taken for some.
constexpr size_t kHttpStrangersMax = 112;
constexpr time_t kIoTimeoutS = 5;
constexpr size_t kRequestSizeMax = kStateRequestJson.size_max;

constexpr int64_t kPlainWarningMs = 10'000;  // between two warnings of those who speak no TLS

Explained<sockaddr_un> unix_address(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path)
    return explain("The socket path " + path + " is longer than " + std::to_string(sizeof address.sun_path - 1) +
                   " bytes.");
  std::memcpy(address.sun_path, path.c_str(), path.size() + 1);
  return address;
}

// EAGAIN: somebody listens, and has accepted nobody for so long. Of one that is stopped, those who have given up stay
// in the queue, and when that is full connect(2) waits as long as a send may take: without a limit for ever.
Result<unique_fd> connect_unix(const std::string& path, timeval limit) {
  const auto address = unix_address(path);
  if (!address) return fail(ENAMETOOLONG);
  unique_fd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!fd || ::setsockopt(fd.get(), SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) != 0 ||
      ::connect(fd.get(), reinterpret_cast<const sockaddr*>(&*address), sizeof *address) != 0)
    return fail_errno();
  return fd;
}

// cpp-httplib of Debian 12 knows no unix sockets; its accept loop takes any listening one.
class UnixListener : public httplib::Server {
 public:
  Explained<void> bind_unix(const std::string& path) {
    const auto address = unix_address(path);
    if (!address) return explain(address.error());
    const auto other = connect_unix(path, {.tv_sec = 1, .tv_usec = 0});
    if (other || other.error().code == EAGAIN) return explain("Another voldmgmt is already listening on " + path + ".");
    ::unlink(path.c_str());
    unique_fd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    // The file gets the socket's own mode (unix_bind() in the kernel). A umask would be that of all threads.
    if (!fd || ::fchmod(fd.get(), 0600) != 0 ||
        ::bind(fd.get(), reinterpret_cast<const sockaddr*>(&*address), sizeof *address) != 0 ||
        ::listen(fd.get(), 64) != 0)
      return explain("Could not listen on " + path + ": " + std::strerror(errno) + ".");
    svr_sock_ = fd.release();
    return {};
  }
};

// cpp-httplib listens with a backlog of 5. Whoever finds that full tries again a second later, and by then this node
// has been taken for silent.
class TlsListener : public httplib::SSLServer {
 public:
  using SSLServer::SSLServer;
  bool bind_tcp(const std::string& address, uint16_t port) {
    return bind_to_port(address.c_str(), port) && ::listen(svr_sock_, kThreads) == 0;
  }
};

class UnixClient : public httplib::ClientImpl {
 public:
  explicit UnixClient(std::string path) : ClientImpl("localhost", 80), path_(std::move(path)) {}

 protected:
  bool create_and_connect_socket(Socket& socket, httplib::Error& error) override {
    auto fd = connect_unix(path_, {connection_timeout_sec_, connection_timeout_usec_});
    if (!fd) {
      error = fd.error().code == EAGAIN ? httplib::Error::ConnectionTimeout : httplib::Error::Connection;
      return false;
    }
    socket.sock = fd->release();
    return true;
  }

 private:
  const std::string path_;
};

void set_options(int fd) {
  const int yes = 1;
  ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);  // not REUSEPORT: a used port is an error
  ::fcntl(fd, F_SETFD, FD_CLOEXEC);                              // a brick must not keep the port
}

// Who speaks plain HTTP to a port of TLS is told so; OpenSSL alone would hang up without a word. Called as handshakes
// end.
void answer_plain(const SSL* ssl) {
  static std::atomic<int64_t> next_ms{0};
  if (const int64_t now = boottime_ms(); now >= next_ms.exchange(now + kPlainWarningMs))
    spdlog::warn(
        "request_refused reason=\"it came without TLS; all nodes need the same version of voldfs, and other programs https://\"");
  const int fd = ::SSL_get_fd(ssl);
  char request[4096];
  while (::recv(fd, request, sizeof request, MSG_DONTWAIT) > 0) {
  }  // what is left unread would take the answer away
  static constexpr std::string_view body =
      "{\"error\":\"This port requires TLS. Use https://, with the CA certificate in /etc/voldfs/authority.pem "
      "on any server.\"}\n";
  const std::string answer =
      "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nConnection: close\r\nContent-Length: " +
      std::to_string(body.size()) + "\r\n\r\n" + std::string(body);
  ::send(fd, answer.data(), answer.size(), MSG_NOSIGNAL | MSG_DONTWAIT);  // best effort
}

// OpenSSL tells of what happens to each connection.
void watch(const SSL* ssl, int where, int result) {
  if (where == SSL_CB_HANDSHAKE_START)
    static_cast<Strangers*>(SSL_CTX_get_app_data(::SSL_get_SSL_CTX(ssl)))->met(const_cast<SSL*>(ssl));
  if (where == SSL_CB_ACCEPT_EXIT && result <= 0 && ERR_GET_REASON(::ERR_peek_last_error()) == SSL_R_HTTP_REQUEST)
    answer_plain(ssl);
}

// OpenSSL tells of each record's header, in which its size is (RFC 8446, 5.1).
void count(int sent, int, int type, const void* header, size_t size, SSL* ssl, void*) {
  const auto* bytes = static_cast<const unsigned char*>(header);
  if (!sent && type == SSL3_RT_HEADER && size == SSL3_RT_HEADER_LENGTH)
    Strangers::received(ssl, size_t{bytes[3]} << 8 | bytes[4]);
}

std::string where_text(const HttpTarget& target) {
  const bool six = target.address.find(':') != std::string::npos;
  return !target.unix_socket.empty()
             ? target.unix_socket
             : (six ? "[" + target.address + "]" : target.address) + ":" + std::to_string(target.port);
}

std::string no_answer(const HttpTarget& target, const Tls::Other& other, httplib::Error error) {
  const std::string where = where_text(target);
  if (other.verdict == Tls::Other::Verdict::kForeign)
    return "The server at " + where + " does not have the cluster's secret.";
  if (other.verdict == Tls::Other::Verdict::kElsewhere)
    return "The server that responds at " + where + " has a certificate for a different address.";
  if (error == httplib::Error::SSLConnection)
    return "The TLS handshake with " + where +
           " failed or timed out. Another program, or a different release of voldmgmt, may be listening on that "
           "port.";
  if (error == httplib::Error::Connection)
    return "Cannot connect to " + where +
           ". Check that voldmgmt is running there, and that the firewall allows its port.";
  if (error == httplib::Error::Canceled)
    return "The reply from voldmgmt at " + where + " is larger than " + size_limit_text(kStateJson.size_max) + ".";
  if (error == httplib::Error::Read)
    return "voldmgmt at " + where + " did not respond in time, or closed the connection.";
  return "No response from voldmgmt at " + where + " (" + httplib::to_string(error) + ").";
}

std::string webhook_failure(httplib::Error error) {
  switch (error) {
    case httplib::Error::Connection: return "its host is unknown or refused the connection";
    case httplib::Error::ConnectionTimeout: return "its host does not respond";
    case httplib::Error::SSLConnection: return "the TLS handshake failed or timed out";
    default: return "it did not send a valid HTTP response in time";
  }
}

httplib::Request json_request(const std::string& method, const std::string& path, const std::string& body) {
  httplib::Request request;
  request.method = method;
  request.path = path;
  if (method == "GET") return request;
  request.body = body;
  request.set_header("Content-Type", "application/json");
  return request;
}

// Of a request that there is no reply to: unless no connection was made, it may have done what it was to do.
bool may_have_arrived(httplib::Error error) {
  switch (error) {
    case httplib::Error::Connection:
    case httplib::Error::ConnectionTimeout:
    case httplib::Error::BindIPAddress:
    case httplib::Error::SSLConnection:
    case httplib::Error::SSLLoadingCerts:
    case httplib::Error::SSLServerVerification: return false;
    default: return true;
  }
}

}  // namespace

struct HttpServer::Impl {
  std::function<Credentials()> credentials;  // null: the unix socket
  Handler handler;
  Tls::Current tls;                    // before the server, which asks it
  Strangers strangers{kHttpStrangersMax};  // as tls
  std::unique_ptr<httplib::Server> server;
  std::thread thread;

  bool is_node(const httplib::Request& in) const { return credentials && credentials().tls->knows(in.ssl); }

  bool is_let_in(const httplib::Request& in) const {
    if (!credentials || is_node(in)) return true;
    const std::string token = credentials().token;
    return !token.empty() && same(in.get_header_value("Authorization"), "Bearer " + token);
  }

  // Before the body is read, so that a stranger's costs no memory.
  httplib::Server::HandlerResponse refuse_stranger(const httplib::Request& in, httplib::Response& out) {
    if (is_let_in(in)) {
      if (in.ssl) strangers.known(in.ssl);
      return httplib::Server::HandlerResponse::Unhandled;
    }
    out.status = 401;
    out.set_content(
        "{\"error\":\"Authentication is required. Send the header Authorization: Bearer TOKEN, where TOKEN is "
        "the api_token field of `voldctl peer token --json` on a server. Do not send the token field, which is "
        "the cluster's secret.\"}\n",
        "application/json");
    return httplib::Server::HandlerResponse::Handled;
  }

  // cpp-httplib limits a body only by its Content-Length. A chunked or a compressed one is limited here.
  void read_and_answer(const httplib::Request& in, httplib::Response& out, const httplib::ContentReader& read) {
    std::string body;
    bool too_large = false;
    const auto take = [&](const char* data, size_t size) {
      too_large = size > kRequestSizeMax - body.size();
      if (!too_large) body.append(data, size);
      return !too_large;
    };
    const auto skip_part = [](const httplib::MultipartFormData&) { return false; };
    if (in.is_multipart_form_data() ? read(skip_part, take) : read(take)) return answer(in, std::move(body), out);
    out.status = too_large || out.status == 413 ? 413 : 400;
    const std::string cause = out.status == 413 ? "is larger than " + size_limit_text(kRequestSizeMax) : "is not JSON";
    out.set_content("{\"error\":\"The request's body " + cause + ".\"}\n", "application/json");
  }

  void answer(const httplib::Request& in, std::string body, httplib::Response& out) {
    HttpRequest request{in.method, in.path, std::move(body), {}, !credentials, is_node(in)};
    for (const auto& [key, value] : in.params) request.query[key] = value;
    const HttpReply reply = handler(request);
    out.status = reply.status;
    out.set_content(reply.body, reply.type.c_str());
  }

  void set_up() {
    server->new_task_queue = [] { return new httplib::ThreadPool(kThreads); };
    server->set_payload_max_length(kRequestSizeMax);
    server->set_read_timeout(kIoTimeoutS);
    server->set_write_timeout(kIoTimeoutS);
    server->set_tcp_nodelay(true);
    server->set_keep_alive_max_count(1);  // a connection that waits would hold a thread
    server->set_pre_routing_handler([this](const httplib::Request& in, httplib::Response& out) {
      const auto refused = refuse_stranger(in, out);
      if (refused == httplib::Server::HandlerResponse::Handled || in.method != "PRI") return refused;
      out.status = 400;  // the preface of HTTP/2, whose body cpp-httplib would read without a limit
      return httplib::Server::HandlerResponse::Handled;
    });
    server->Get(".*", [this](const httplib::Request& in, httplib::Response& out) { answer(in, "", out); });
    const httplib::Server::HandlerWithContentReader route =
        [this](const httplib::Request& in, httplib::Response& out, const httplib::ContentReader& read) {
          read_and_answer(in, out, read);
        };
    server->Post(".*", route).Put(".*", route).Patch(".*", route).Delete(".*", route);
  }

  void run() {
    thread = std::thread([this] { server->listen_after_bind(); });
    while (!server->is_running()) std::this_thread::yield();
  }
};

HttpServer::HttpServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

HttpServer::~HttpServer() {
  impl_->server->stop();
  impl_->strangers.send_away();
  impl_->thread.join();
}

Explained<std::unique_ptr<HttpServer>> HttpServer::on_unix_socket(const std::string& path, Handler handler) {
  auto impl = std::make_unique<Impl>();
  impl->handler = std::move(handler);
  auto listener = std::make_unique<UnixListener>();
  if (auto bound = listener->bind_unix(path); !bound) return explain(bound.error());
  impl->server = std::move(listener);
  impl->set_up();
  impl->run();
  return std::unique_ptr<HttpServer>(new HttpServer(std::move(impl)));
}

Explained<std::unique_ptr<HttpServer>> HttpServer::on_tcp(const std::string& address, uint16_t port,
                                                          std::function<Credentials()> credentials, Handler handler) {
  auto impl = std::make_unique<Impl>();
  impl->handler = std::move(handler);
  impl->credentials = std::move(credentials);
  impl->tls = [made = impl.get()] { return made->credentials().tls; };
  auto listener = std::make_unique<TlsListener>([&](SSL_CTX& context) {
    Tls::listening(&context, impl->tls);
    SSL_CTX_set_app_data(&context, &impl->strangers);
    ::SSL_CTX_set_info_callback(&context, watch);
    ::SSL_CTX_set_msg_callback(&context, count);
    return true;
  });
  TlsListener& server = *listener;
  impl->server = std::move(listener);
  impl->set_up();
  server.set_socket_options(set_options);
  if (!server.bind_tcp(address, port))
    return explain("Could not listen on " + endpoint_text(address, port) +
                   ": the address does not belong to this server, or another program is using the port.");
  impl->run();
  return std::unique_ptr<HttpServer>(new HttpServer(std::move(impl)));
}

Explained<HttpReply> http_call(const HttpTarget& target, const std::string& method, const std::string& path,
                               const std::string& body, int timeout_ms) {
  if (target.unix_socket.empty() && cut_off(target.address))
    return explain("No response from voldmgmt at " + target.address + " (a test has blocked the connection).");
  Tls::Other other{target.address};  // outlives the client
  std::unique_ptr<httplib::ClientImpl> client;
  if (!target.unix_socket.empty()) {
    client = std::make_unique<UnixClient>(target.unix_socket);
  } else {
    auto secured = std::make_unique<httplib::SSLClient>(target.address, target.port);
    secured->enable_server_certificate_verification(false);  // httplib's own; that of the context is in its place
    Tls::connecting(secured->ssl_context(), other, target.tls);
    client = std::move(secured);
  }
  const time_t seconds = timeout_ms / 1000, rest_us = timeout_ms % 1000 * 1000;
  client->set_connection_timeout(std::min<time_t>(seconds, 1), seconds >= 1 ? 0 : rest_us);
  client->set_read_timeout(seconds, rest_us);
  client->set_write_timeout(seconds, rest_us);
  client->set_socket_options(set_options);
  client->set_tcp_nodelay(true);
  httplib::Request request = json_request(method, path, body);
  std::string answer;
  request.content_receiver = [&](const char* data, size_t size, uint64_t, uint64_t) {
    if (size > kStateJson.size_max - answer.size()) return false;
    answer.append(data, size);
    return true;
  };
  const auto result = client->send(request);
  if (target.verdict) *target.verdict = other.verdict;
  if (target.sent) *target.sent = may_have_arrived(result.error());
  if (!result || (target.tls && other.verdict != Tls::Other::Verdict::kTrusted))
    return explain(no_answer(target, other, result.error()));
  return HttpReply{result->status, std::move(answer), result->get_header_value("Content-Type")};
}

Explained<void> http_post_url(const std::string& url, const std::string& body, int timeout_ms) {
  const auto parsed = parse_webhook_url(url);
  if (!parsed) return explain(parsed.error());
  ServerCertificateCheck certificate(parsed->host);  // outlives the client
  std::unique_ptr<httplib::ClientImpl> client;
  if (parsed->is_https) {
    auto secured = std::make_unique<httplib::SSLClient>(parsed->host, parsed->port);
    secured->enable_server_certificate_verification(false);  // httplib's own; `certificate` is in its place
    certificate.apply_to(secured->ssl_context());
    client = std::move(secured);
  } else {
    client = std::make_unique<httplib::ClientImpl>(parsed->host, parsed->port);
  }
  client->set_connection_timeout(timeout_ms / 1000, timeout_ms % 1000 * 1000);
  client->set_read_timeout(timeout_ms / 1000, timeout_ms % 1000 * 1000);
  client->set_write_timeout(timeout_ms / 1000, timeout_ms % 1000 * 1000);
  client->set_socket_options(set_options);
  client->set_url_encode(false);  // it is encoded already
  httplib::Request request = json_request("POST", parsed->target, body);
  request.set_header("Host", parsed->authority);
  if (parsed->user) request.headers.insert(httplib::make_basic_authentication_header(*parsed->user, parsed->password));
  int status = 0;
  request.response_handler = [&](const httplib::Response& response) {
    status = response.status;
    return false;  // the body is of no use, and may have no end
  };
  const auto result = client->send(request);
  if (result) status = result->status;
  if (!certificate.fault().empty()) return explain(certificate.fault());
  if (status == 0) return explain(webhook_failure(result.error()));
  if (status / 100 == 3)
    return explain("it responded with HTTP status " + std::to_string(status) + "; redirects are not followed");
  if (status / 100 != 2) return explain("it responded with HTTP status " + std::to_string(status));
  return {};
}

}  // namespace voldfs::mgmt
