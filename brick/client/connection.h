#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <vector>

#include "brick/base/config/keyring.h"
#include "brick/base/unique_fd.h"
#include "brick/client/brick_client.h"
#include "brick/client/limits.h"
#include "brick/wire/tls_session.h"

namespace voldfs::client {

using wire::ConnectionKind;

// One connection that a brick has let in: a blocking socket. One thread at a time; shut_down(): any thread, as long
// as the connection is not destroyed meanwhile.
class Connection {
 public:
  // Over the unix socket if there is one and its brick is the right one, over TCP otherwise. `session` 0: a new one.
  // ETIMEDOUT, ECONNREFUSED and what else connect(2) says; EACCES: other secret; ENODEV: other volume; EXDEV: another
  // brick lives there; EPROTONOSUPPORT: no common version; EUSERS: too many sessions or connections; kSessionGone;
  // kAddressRefused, kTlsRequired (wire/access.h); EBADMSG: the TLS handshake has failed; kNotPrimary.
  // `address.replicas` is not looked at. `cut` acts as shut_down(), from the connect(2) on.
  static Result<std::unique_ptr<Connection>> open(const BrickAddress& address, const ClientOptions& options,
                                                  ConnectionKind kind, uint64_t session,
                                                  const std::stop_token& cut = {});

  // What a link between replicas goes on with after the handshake.
  struct Transport {
    unique_fd socket;                       // blocking, without timeouts
    std::unique_ptr<wire::TlsSession> tls;  // null: in the clear
    std::vector<std::byte> input;           // plain bytes that came behind the welcome
  };
  static Transport take_over(std::unique_ptr<Connection> connection);

  const wire::WelcomeBody& welcome() const { return welcome_; }
  int fd() const { return socket_.get(); }
  bool passes_descriptors() const { return passes_descriptors_; }
  bool has_feature(uint64_t feature) const { return (features_ & feature) != 0; }  // wire::kFeature*
  // Of a further message, besides what the socket holds.
  bool has_input() const { return received_ != 0 || (tls_ && tls_->has_input()); }
  bool is_local() const { return local_; }  // over the unix socket
  bool is_encrypted() const { return tls_ != nullptr; }
  bool has_previous_secret() const { return has_previous_secret_; }  // which will expire

  // Everything at once, in one system call where the socket takes it.
  Result<void> send(const wire::Request& request);
  // The next message; its payload goes into `data_into` if it fits there, else into Reply::owned_data. ECONNRESET: the
  // brick has closed. EPROTO: what came is no reply. EBADMSG: it was changed on its way. After an error the connection
  // is of no use.
  Result<void> receive(wire::Reply& reply, std::span<std::byte> data_into);
  // A small request and its answer, with status 0. ETIMEDOUT: none in time.
  Result<wire::Reply> ask_within(const wire::Request& request, uint32_t milliseconds);
  // Limits each wait of send() and receive(); 0: no limit. Setting SO_RCVTIMEO on fd() is not enough.
  void set_timeouts(uint32_t milliseconds);
  void shut_down();

 private:
  struct ShutDown {
    Connection* connection;
    void operator()() const { connection->shut_down(); }
  };
  Connection(unique_fd socket, bool local) : socket_(std::move(socket)), local_(local) {}
  struct Attempt {
    const BrickAddress& address;
    const ClientOptions& options;
    ConnectionKind kind;
    uint64_t session;
    const Secret& secret;
    const std::stop_token& cut;
  };
  static Result<std::unique_ptr<Connection>> open_with_secret(const Attempt& attempt);
  static Result<std::unique_ptr<Connection>> open_routed(const Attempt& attempt, uint32_t timeout_ms);
  static Result<std::unique_ptr<Connection>> open_one(const Attempt& attempt, Result<unique_fd> socket, bool local,
                                                      uint32_t timeout_ms);
  Result<void> shake_hands(const Attempt& attempt);
  Result<wire::Reply> authenticate(const Attempt& attempt, const wire::HelloBody& hello,
                                   const wire::ChallengeBody& challenge, std::span<const std::byte> tls_flight);
  Result<void> start_tls(const wire::TlsKey& key, std::span<const std::byte> first_flight);
  Result<wire::Reply> exchange(const wire::Request& request);
  Result<wire::Reply> receive_success(uint16_t op);
  void prepare_for_service();

  Result<void> send_to_socket(wire::Gather message);
  Result<void> receive_ciphertext();
  Result<size_t> receive_decrypted(std::span<std::byte> into);
  Result<size_t> receive_some(std::span<std::byte> into, int flags);
  void await_answer();
  Result<void> fill(size_t wanted);
  ssize_t receive_with_descriptor(std::span<std::byte> into);
  Result<bool> receive_read(wire::Reply& reply, std::span<std::byte> data_into);
  Result<void> receive_data(wire::Reply& reply, std::span<std::byte> data_into);
  Result<void> receive_rest(std::span<std::byte> into);

  unique_fd socket_;
  std::optional<std::stop_callback<ShutDown>> on_cut_, on_cancel_;  // end before the socket
  const bool local_;  // the unix socket: root at both ends
  std::unique_ptr<wire::TlsSession> tls_;  // null: in the clear
  int record_wait_ms_ = wire::kTlsRecordMs;
  bool has_previous_secret_ = false;
  wire::WelcomeBody welcome_{};
  bool has_timeouts_ = true;  // of the socket's calls
  bool passes_descriptors_ = false;
  uint64_t features_ = 0;
  uint16_t last_op_ = 0;
  bool may_get_descriptor_ = false;  // with the reply to the last request
  unique_fd descriptor_;             // that came with the message being received
  std::array<std::byte, kInput> input_;
  size_t received_ = 0;  // bytes in input_
};

// Asks a brick without a session: `op` is kMapGet, kStatus, or kMapPut or kReplicaCommand with `data`. With an unknown
// brick or volume id (none in `address`, `options`) whoever answers there is taken. Gives up after connect_timeout_ms.
// An address with replicas is asked as ask_set() says.
Result<std::vector<std::byte>> ask(const BrickAddress& address, const ClientOptions& options, wire::Op op,
                                   std::span<const std::byte> data = {});
// As ask(), but returns the whole reply, and does not look at `address.replicas`.
Result<wire::Reply> ask_endpoint(const BrickAddress& address, const ClientOptions& options,
                                 const wire::Request& request, const std::stop_token& cut = {});

// Whether the error says only that nobody has answered.
bool is_unreachable(Error error);

}  // namespace voldfs::client
