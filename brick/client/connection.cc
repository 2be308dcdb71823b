#include "brick/client/connection.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>

#include <algorithm>
#include <cstring>

#include "brick/base/clock.h"
#include "brick/base/release.h"
#include "brick/client/ask_replicas.h"
#include "brick/client/routes.h"
#include "brick/client/secret_source.h"
#include "brick/wire/access.h"
#include "brick/wire/barriers.h"
#include "brick/wire/echo.h"
#include "brick/wire/file_state.h"
#include "brick/wire/frame.h"
#include "brick/wire/hints.h"
#include "brick/wire/proof.h"
#include "brick/wire/view.h"

namespace voldfs::client {

namespace {

void set(int fd, int level, int option, int value) { ::setsockopt(fd, level, option, &value, sizeof value); }

// Does not wait: finish_connect() follows.
Result<unique_fd> begin_connect(unique_fd fd, const sockaddr* address, socklen_t size) {
  ::fcntl(fd.get(), F_SETFL, O_NONBLOCK);
  if (::connect(fd.get(), address, size) != 0 && errno != EINPROGRESS) return fail_errno();
  return fd;
}

// The socket is blocking again afterwards. shutdown(2) ends the wait.
Result<void> finish_connect(int fd, uint32_t timeout_ms) {
  pollfd ready{fd, POLLOUT, 0};
  const int count = ::poll(&ready, 1, static_cast<int>(timeout_ms));
  if (count < 0) return fail_errno();
  if (count == 0) return fail(ETIMEDOUT);
  int error = 0;
  socklen_t error_size = sizeof error;
  if (::getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &error_size) != 0) return fail_errno();
  if (error != 0) return fail(error);
  ::fcntl(fd, F_SETFL, 0);
  return {};
}

Result<unique_fd> connect_unix(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path) return fail(ENAMETOOLONG);
  std::memcpy(address.sun_path, path.c_str(), path.size() + 1);
  unique_fd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!fd) return fail_errno();
  set(fd.get(), SOL_SOCKET, SO_SNDBUF, kUnixSocketBuffer);
  set(fd.get(), SOL_SOCKET, SO_RCVBUF, kUnixSocketBuffer);
  return begin_connect(std::move(fd), reinterpret_cast<const sockaddr*>(&address), sizeof address);
}

// Null: `host` is no address.
std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> socket_address(const std::string& host, uint16_t port) {
  addrinfo hints{};
  hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  if (::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &list) != 0) list = nullptr;
  return {list, ::freeaddrinfo};
}

// `source`: the address to connect from; empty: the kernel chooses.
Result<unique_fd> connect_tcp(const std::string& host, uint16_t port, const std::string& source) {
  const auto address = socket_address(host, port);
  if (!address) return fail(EINVAL);
  unique_fd fd(::socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!fd) return fail_errno();
  set(fd.get(), IPPROTO_TCP, TCP_NODELAY, 1);
  if (!source.empty()) {
    const auto own = socket_address(source, 0);
    if (!own) return fail(EINVAL);
    if (::bind(fd.get(), own->ai_addr, own->ai_addrlen) != 0) return fail_errno();
  }
  return begin_connect(std::move(fd), address->ai_addr, address->ai_addrlen);
}

// Returns what the session has no room for yet.
std::span<const std::byte> give_input(wire::TlsSession& tls, std::span<const std::byte> ciphertext) {
  const auto room = tls.input_room();
  const size_t size = std::min(room.size(), ciphertext.size());
  std::memcpy(room.data(), ciphertext.data(), size);
  tls.received(size);
  return ciphertext.subspan(size);
}

int status_of(const wire::Reply& reply) { return static_cast<int>(reply.header.status); }

}  // namespace

Result<std::unique_ptr<Connection>> Connection::open(const BrickAddress& address, const ClientOptions& options,
                                                     ConnectionKind kind, uint64_t session,
                                                     const std::stop_token& cut) {
  if (cut.stop_requested() || options.cancel.stop_requested()) return fail(ECANCELED);
  SecretSource* const source = options.secret_source.get();
  if (source == nullptr) return open_with_secret({address, options, kind, session, options.secret, cut});
  std::vector<Secret> refused;
  for (const bool is_second_look : {false, true}) {
    if (is_second_look) source->refresh();
    for (const Secret& secret : source->candidates(address.brick)) {
      if (std::ranges::find(refused, secret) != refused.end()) continue;
      auto connection = open_with_secret({address, options, kind, session, secret, cut});
      if (connection && !(*connection)->has_previous_secret()) source->confirm(address.brick, secret);
      if (connection || connection.error().code != EACCES) return connection;
      refused.push_back(secret);
    }
  }
  return fail(EACCES);
}

Result<std::unique_ptr<Connection>> Connection::open_with_secret(const Attempt& attempt) {
  const BrickAddress& address = attempt.address;
  const ClientOptions& options = attempt.options;
  int64_t left_ms = options.connect_timeout_ms;
  if (options.use_unix_sockets && !address.unix_socket.empty() && ::access(address.unix_socket.c_str(), F_OK) == 0) {
    const int64_t until = boottime_ms() + left_ms;
    auto socket = connect_unix(address.unix_socket);
    auto local = open_one(attempt, std::move(socket), true, options.connect_timeout_ms);
    left_ms = until - boottime_ms();
    // The brick has spoken, or hangs; anything else may be another host's path, or the socket of a brick that has gone.
    if (local || local.error().code == wire::kSessionGone || local.error().code == wire::kNotPrimary) return local;
    if (address.port == 0 || left_ms <= 0) return local;
  }
  const auto timeout_ms = static_cast<uint32_t>(left_ms);
  if (options.routes) return open_routed(attempt, timeout_ms);
  const auto open_from = [&](const std::string& source) {
    return open_one(attempt, connect_tcp(address.host, address.port, source), false, timeout_ms);
  };
  // The kernel would give all nodes on loopback the same source, and no packet filter could tell their links apart.
  if (attempt.kind == wire::ConnectionKind::kPeer && address.host.starts_with("127.") &&
      options.source_address.starts_with("127."))
    return open_from(options.source_address);
  auto remote = open_from({});
  if (remote || remote.error().code != wire::kAddressRefused || options.source_address.empty()) return remote;
  return open_from(options.source_address);
}

Result<std::unique_ptr<Connection>> Connection::open_routed(const Attempt& attempt, uint32_t timeout_ms) {
  std::unique_ptr<Connection> connection;
  Routes::Dial dial;
  dial.begin = [&](const std::string& address) { return connect_tcp(address, attempt.address.port, {}); };
  dial.finish = [&](unique_fd socket) -> Result<void> {
    auto opened = open_one(attempt, std::move(socket), false, timeout_ms);
    if (!opened) return fail(opened.error());
    connection = std::move(*opened);
    return {};
  };
  dial.is_cancelled = [&] { return attempt.cut.stop_requested() || attempt.options.cancel.stop_requested(); };
  const auto connected = attempt.options.routes->connect(attempt.address.host, timeout_ms, dial);
  if (!connected) return fail(connected.error());
  return connection;
}

Result<std::unique_ptr<Connection>> Connection::open_one(const Attempt& attempt, Result<unique_fd> socket, bool local,
                                                         uint32_t timeout_ms) {
  if (!socket) return fail(socket.error());
  std::unique_ptr<Connection> connection(new Connection(std::move(*socket), local));
  connection->on_cut_.emplace(attempt.cut, ShutDown{connection.get()});
  connection->on_cancel_.emplace(attempt.options.cancel, ShutDown{connection.get()});
  if (auto connected = finish_connect(connection->fd(), timeout_ms); !connected) return fail(connected.error());
  connection->set_timeouts(timeout_ms);
  if (auto hands = connection->shake_hands(attempt); !hands) return fail(hands.error());
  connection->prepare_for_service();
  return connection;
}

Connection::Transport Connection::take_over(std::unique_ptr<Connection> connection) {
  connection->on_cut_.reset();
  connection->on_cancel_.reset();
  const auto input = std::span(connection->input_).first(connection->received_);
  return {std::move(connection->socket_), std::move(connection->tls_), {input.begin(), input.end()}};
}

void Connection::set_timeouts(uint32_t milliseconds) {
  const timeval time{milliseconds / 1000, milliseconds % 1000 * 1000};
  ::setsockopt(socket_.get(), SOL_SOCKET, SO_RCVTIMEO, &time, sizeof time);
  ::setsockopt(socket_.get(), SOL_SOCKET, SO_SNDTIMEO, &time, sizeof time);
  has_timeouts_ = milliseconds != 0;
}

// An answer may take as long as it takes; but a host that does not even acknowledge for the time of a lease is down.
void Connection::prepare_for_service() {
  set_timeouts(0);
  if (local_) return;
  const int lease_ms = static_cast<int>(std::max<uint32_t>(welcome_.lease_ms, 4000));
  set(socket_.get(), IPPROTO_TCP, TCP_USER_TIMEOUT, lease_ms);
  set(socket_.get(), SOL_SOCKET, SO_KEEPALIVE, 1);
  set(socket_.get(), IPPROTO_TCP, TCP_KEEPIDLE, lease_ms / 4000);
  set(socket_.get(), IPPROTO_TCP, TCP_KEEPINTVL, lease_ms / 4000);
  set(socket_.get(), IPPROTO_TCP, TCP_KEEPCNT, 3);
}

Result<wire::Reply> Connection::exchange(const wire::Request& request) {
  if (auto sent = send(request); !sent) return fail(sent.error());
  return receive_success(request.header().op);
}

Result<wire::Reply> Connection::receive_success(uint16_t op) {
  wire::Reply reply;
  auto received = receive(reply, {});
  if (!received && received.error().code == EAGAIN) return fail(ETIMEDOUT);
  if (!received) return fail(received.error());
  if (reply.header.op != op) return fail(EPROTO);
  if (status_of(reply) != 0) return fail(status_of(reply));
  return reply;
}

Result<void> Connection::shake_hands(const Attempt& attempt) {
  const auto& [address, options, kind, session, secret, cut] = attempt;
  wire::HelloBody hello{};
  hello.volume = options.volume;
  hello.client = options.client;
  std::memcpy(hello.nonce, wire::marked_nonce(secret).data(), sizeof hello.nonce);
  hello.session = session;
  hello.version_min = hello.version_max = wire::kVersion;
  hello.kind = kind;
  hello.features = wire::kFeatureBarriers | wire::kFeatureEcho | wire::kFeatureFileState |
                   wire::kFeatureMoves | wire::kFeatureDirectories | wire::kFeatureNameRecall | wire::kFeatureReplicas |
                   wire::kFeatureHints | (local_ ? wire::kFeatureDescriptors : 0) |
                   (!local_ && options.offers_tls ? wire::kFeatureTls : 0);
  hello.features |= uint64_t{own_release()} << wire::kHelloReleaseShift;
  auto greeted = exchange(wire::Request(wire::Op::kHello, hello));
  // Nothing is proved yet, and a status such as kSessionGone would make the client give up its locks.
  if (!greeted) return fail(greeted.error().is_errno() ? greeted.error() : Error(EPROTO));
  const auto challenge = greeted->body<wire::ChallengeBody>();
  if (!challenge) return fail(challenge.error());
  if (!address.brick.is_none() && challenge->brick != address.brick) return fail(EXDEV);
  if (challenge->version != wire::kVersion) return fail(EPROTONOSUPPORT);

  passes_descriptors_ = local_ && (challenge->features & wire::kFeatureDescriptors) != 0;
  features_ = challenge->features;

  const auto welcomed = authenticate(attempt, hello, *challenge, greeted->data);
  if (!welcomed) return fail(welcomed.error());
  const auto welcome = welcomed->body<wire::WelcomeBody>();
  if (!welcome) return fail(welcome.error());
  if (kind != ConnectionKind::kAsk && kind != ConnectionKind::kPeer &&
      (welcome->session == 0 || welcome->slots < wire::kSlotsMax || welcome->lease_ms == 0)) {
    return fail(EPROTO);
  }
  welcome_ = *welcome;
  if (kind == ConnectionKind::kControl) record_wait_ms_ = wire::kTlsControlRecordMs;
  return {};
}

// Checks the brick's proof and gives the client's. Returns the welcome.
Result<wire::Reply> Connection::authenticate(const Attempt& attempt, const wire::HelloBody& hello,
                                             const wire::ChallengeBody& challenge,
                                             std::span<const std::byte> tls_flight) {
  const Secret& secret = attempt.secret;
  const wire::ProofParts parts{std::to_array(hello.nonce), std::to_array(challenge.nonce), hello.volume, hello.client,
                               challenge.brick};
  const wire::Proof given = std::to_array(challenge.proof);
  const bool is_sealed = wire::same_proof(given, wire::make_sealed_proof(secret, hello, challenge));
  // Over the unix socket root talks to root, and a tool need not have the secret.
  if (!is_sealed && (!local_ || !secret.empty())) {
    if (!wire::same_proof(given, wire::make_proof(secret, wire::Side::kBrick, parts))) return fail(EACCES);
    if (!local_ && attempt.options.requires_tls && attempt.options.requires_tls()) return fail(wire::kTlsRequired);
  }
  has_previous_secret_ = is_sealed && (challenge.features & wire::kFeaturePreviousSecret) != 0;
  if (is_sealed && (challenge.features & wire::kFeatureTls) != 0) {
    const auto started = start_tls(wire::make_tls_key(secret, hello, challenge), tls_flight);
    if (!started) return fail(started.error().code == EAGAIN ? Error(ETIMEDOUT) : started.error());
    return receive_success(static_cast<uint16_t>(wire::Op::kAuth));
  }
  wire::AuthBody auth{};
  const wire::Proof own = wire::make_proof(secret, wire::Side::kClient, parts);
  std::memcpy(auth.proof, own.data(), own.size());
  return exchange(wire::Request(wire::Op::kAuth, auth));
}

Result<void> Connection::start_tls(const wire::TlsKey& key, std::span<const std::byte> first_flight) {
  auto started = wire::TlsSession::start(wire::Side::kClient, key);
  if (!started) return fail(started.error());
  tls_ = std::move(*started);
  // Bytes that came in the clear behind the challenge must not pass for a reply that was encrypted.
  if (received_ != 0) return fail(EPROTO);
  for (;;) {
    const auto is_done = tls_->shake_hands();
    if (!is_done) return fail(is_done.error());
    if (*is_done) return {};
    if (auto sent = send_to_socket(wire::gather(tls_->take_output())); !sent) return sent;
    if (!first_flight.empty()) first_flight = give_input(*tls_, first_flight);
    else if (auto received = receive_ciphertext(); !received) return received;
  }
}

Result<wire::Reply> Connection::ask_within(const wire::Request& request, uint32_t milliseconds) {
  set_timeouts(milliseconds);
  auto reply = exchange(request);
  set_timeouts(0);
  return reply;
}

Result<void> Connection::send(const wire::Request& request) {
  wire::RequestHeader& header = const_cast<wire::Request&>(request).header();
  header.magic = wire::kRequestMagic;
  header.version = wire::kVersion;
  last_op_ = header.op;
  may_get_descriptor_ = passes_descriptors_ && (header.flags & wire::kRequestFlagTakesDescriptor) != 0;
  wire::Gather message = wire::gather(request);
  if (!tls_) return send_to_socket(message);
  while (message.bytes != 0) {
    if (auto encrypted = tls_->encrypt(message); !encrypted) return encrypted;
    if (auto sent = send_to_socket(wire::gather(tls_->take_output())); !sent) return sent;
  }
  return {};
}

Result<void> Connection::send_to_socket(wire::Gather message) {
  while (message.bytes != 0) {
    msghdr to{};
    to.msg_iov = message.parts.data();
    to.msg_iovlen = message.count;
    const ssize_t sent = ::sendmsg(socket_.get(), &to, MSG_NOSIGNAL);
    if (sent < 0 && errno == EINTR) continue;
    if (sent < 0) return fail_errno();
    message.advance(static_cast<size_t>(sent));
  }
  return {};
}

Result<void> Connection::receive(wire::Reply& reply, std::span<std::byte> data_into) {
  reply.data = {};
  if (last_op_ == static_cast<uint16_t>(wire::Op::kRead) && !data_into.empty() && received_ == 0 && !tls_) {
    const auto whole = receive_read(reply, data_into);
    if (!whole) return fail(whole.error());
    if (*whole) return {};
  }
  if (auto filled = fill(sizeof reply.header); !filled) return filled;
  std::memcpy(&reply.header, input_.data(), sizeof reply.header);
  if (auto checked = wire::check_header(reply.header); !checked) return checked;
  const size_t before_data = sizeof reply.header + wire::front_size(reply.header);
  if (auto filled = fill(before_data); !filled) return filled;
  wire::take_front(reply, input_.data() + sizeof reply.header);
  unique_fd descriptor = std::move(descriptor_);
  if (reply.header.flags & wire::kReplyFlagDescriptor)
    reply.descriptor = std::move(descriptor);  // perhaps none: this process has too many
  received_ -= before_data;
  std::memmove(input_.data(), input_.data() + before_data, received_);
  return reply.header.data_size != 0 ? receive_data(reply, data_into) : Result<void>{};
}

// A thread asleep in recv(2) on a unix socket is woken twice for an answer: also when the brick takes the request off
// the socket, which makes room to write. One in poll(2) is asked what it waits for. (4 us of a request.)
void Connection::await_answer() {
  if (!local_ || has_timeouts_) return;
  pollfd answer{socket_.get(), POLLIN, 0};
  ::poll(&answer, 1, -1);  // an error or a signal: the call that receives sees it
}

Result<void> Connection::fill(size_t wanted) {
  if (received_ < wanted) await_answer();
  while (received_ < wanted) {
    const auto more = receive_some(std::span(input_).subspan(received_), 0);
    if (!more) return fail(more.error());
    received_ += *more;
  }
  return {};
}

// At least one byte. `flags` of recv(2) are a hint.
Result<size_t> Connection::receive_some(std::span<std::byte> into, int flags) {
  if (tls_) return receive_decrypted(into);
  for (;;) {
    const ssize_t more = may_get_descriptor_ && flags == 0 ? receive_with_descriptor(into)
                                                           : ::recv(socket_.get(), into.data(), into.size(), flags);
    if (more > 0) return static_cast<size_t>(more);
    if (more == 0) return fail(ECONNRESET);
    if (errno != EINTR) return fail_errno();
  }
}

Result<size_t> Connection::receive_decrypted(std::span<std::byte> into) {
  for (;;) {
    const auto plain = tls_->decrypt(into);
    if (!plain) spdlog::warn("tls_record_refused ordinal={}", welcome_.ordinal);
    if (!plain || *plain != 0) return plain;
    if (auto received = receive_ciphertext(); !received) return fail(received.error());
  }
}

Result<void> Connection::receive_ciphertext() {
  const auto room = tls_->input_room();
  const bool is_bounded = tls_->is_inside_record() && !has_timeouts_;
  for (;;) {
    const ssize_t more = ::recv(socket_.get(), room.data(), room.size(), is_bounded ? MSG_DONTWAIT : 0);
    if (more > 0) {
      tls_->received(static_cast<size_t>(more));
      return {};
    }
    if (more == 0) return fail(ECONNRESET);
    if (errno == EINTR) continue;
    if (errno != EAGAIN || !is_bounded) return fail_errno();
    pollfd rest{socket_.get(), POLLIN, 0};
    if (::poll(&rest, 1, record_wait_ms_) == 0) return fail(ETIMEDOUT);
  }
}

// A descriptor for which this process has no room is lost (MSG_CTRUNC): the open is then one without.
ssize_t Connection::receive_with_descriptor(std::span<std::byte> into) {
  iovec part{into.data(), into.size()};
  alignas(cmsghdr) std::array<std::byte, CMSG_SPACE(sizeof(int))> control;
  msghdr from{};
  from.msg_iov = &part;
  from.msg_iovlen = 1;
  from.msg_control = control.data();
  from.msg_controllen = control.size();
  const ssize_t size = ::recvmsg(socket_.get(), &from, MSG_CMSG_CLOEXEC);
  if (size <= 0) return size;
  const cmsghdr* const head = CMSG_FIRSTHDR(&from);
  if (head != nullptr && head->cmsg_level == SOL_SOCKET && head->cmsg_type == SCM_RIGHTS &&
      head->cmsg_len == CMSG_LEN(sizeof(int))) {
    int fd;
    std::memcpy(&fd, CMSG_DATA(head), sizeof fd);
    descriptor_.reset(fd);
  }
  return size;
}

// The usual answer to a read is a header and the data: received with one call, the data where the caller wants it.
// True: that is what it was. False: something else, now in input_.
Result<bool> Connection::receive_read(wire::Reply& reply, std::span<std::byte> data_into) {
  iovec parts[2] = {{&reply.header, sizeof reply.header}, {data_into.data(), data_into.size()}};
  msghdr from{};
  from.msg_iov = parts;
  from.msg_iovlen = 2;
  ssize_t count;
  await_answer();
  do {
    count = ::recvmsg(socket_.get(), &from, 0);
  } while (count < 0 && errno == EINTR);
  if (count < 0) return fail_errno();
  if (count == 0) return fail(ECONNRESET);
  const auto size = static_cast<size_t>(count);
  const size_t in_header = std::min(size, sizeof reply.header);
  const size_t in_data = size - in_header;
  const wire::ReplyHeader& header = reply.header;
  const bool usual = in_header == sizeof header && wire::check_header(header) && wire::front_size(header) == 0 &&
                     header.data_size <= data_into.size() && in_data <= header.data_size;
  if (usual) {
    reply.data = data_into.first(header.data_size);
    if (auto rest = receive_rest(reply.data.subspan(in_data)); !rest) return fail(rest.error());
    return true;
  }
  if (size > input_.size()) return fail(EPROTO);
  std::memcpy(input_.data(), &reply.header, in_header);
  std::memcpy(input_.data() + in_header, data_into.data(), in_data);
  received_ = size;
  return false;
}

Result<void> Connection::receive_data(wire::Reply& reply, std::span<std::byte> data_into) {
  if (reply.header.data_size <= data_into.size()) {
    reply.data = data_into.first(reply.header.data_size);
  } else {
    reply.owned_data.resize(reply.header.data_size);
    reply.data = reply.owned_data;
  }
  const size_t here = std::min(received_, reply.data.size());
  std::memcpy(reply.data.data(), input_.data(), here);
  received_ -= here;
  std::memmove(input_.data(), input_.data() + here, received_);
  return receive_rest(reply.data.subspan(here));
}

Result<void> Connection::receive_rest(std::span<std::byte> into) {
  while (!into.empty()) {
    const auto more = receive_some(into, MSG_WAITALL);
    if (!more) return fail(more.error());
    into = into.subspan(*more);
  }
  return {};
}

void Connection::shut_down() { ::shutdown(socket_.get(), SHUT_RDWR); }

Result<std::vector<std::byte>> ask(const BrickAddress& address, const ClientOptions& options, wire::Op op,
                                   std::span<const std::byte> data) {
  if (!address.replicas.empty()) return ask_set(address, options, op, data);
  auto reply = ask_endpoint(address, options, wire::Request(op, data));
  if (!reply) return fail(reply.error());
  return std::move(reply->owned_data);
}

Result<wire::Reply> ask_endpoint(const BrickAddress& address, const ClientOptions& options,
                                 const wire::Request& request, const std::stop_token& cut) {
  const int64_t until = boottime_ms() + options.connect_timeout_ms;
  auto connection = Connection::open(address, options, ConnectionKind::kAsk, 0, cut);
  if (!connection) return fail(connection.error());
  const int64_t left_ms = until - boottime_ms();
  if (left_ms <= 0) return fail(ETIMEDOUT);
  return (*connection)->ask_within(request, static_cast<uint32_t>(left_ms));
}

bool is_unreachable(Error error) {
  constexpr std::array kCodes{ETIMEDOUT, ECONNREFUSED, ECONNRESET, EPIPE, EHOSTUNREACH, EHOSTDOWN, ENETUNREACH, ENETDOWN};
  return std::ranges::find(kCodes, error.code) != kCodes.end();
}

}  // namespace voldfs::client
