#pragma once

#include <pthread.h>

#include <array>
#include <atomic>
#include <memory>
#include <vector>

#include "brick/server/net/handshake.h"
#include "brick/server/net/lane_cpu.h"
#include "brick/server/state/limits.h"
#include "brick/server/state/server_state.h"
#include "brick/server/net/stream_factory.h"
#include "brick/server/net/tls_stream.h"

namespace voldfs::server {

// One connection and the thread that serves it, from the handshake to its end: receives a request, carries it out,
// sends the reply, all itself. A system call that is slow holds up this connection and no other.
class Lane {
 public:
  Lane(ServerState& server, StreamFactory& streams, Incoming incoming)
      : server_(server),
        streams_(streams),
        socket_(std::move(incoming.socket)),
        peer_(std::move(incoming.peer)),
        let_in_(incoming.client.has_value()),
        client_(std::move(incoming.client)) {}
  ~Lane();  // REQUIRES: started and finished(), or never started
  Lane(const Lane&) = delete;
  Lane& operator=(const Lane&) = delete;

  Result<void> start();
  // Any thread.
  void cut();             // the connection is gone; the thread ends when its request has
  void stop_receiving();  // the running request is still answered, then the thread ends
  bool finished() const { return finished_.load(std::memory_order_acquire); }
  // Whether the peer has not proved yet that it may connect, and came over TCP, where anybody can.
  bool is_stranger() const {
    return !peer_.trusted && !sent_away_.load() && !let_in_.load(std::memory_order_relaxed) && !finished();
  }
  void send_away() {  // cut(), and no stranger any more
    sent_away_.store(true);
    cut();
  }
  uint64_t session_id() const { return session_id_.load(std::memory_order_acquire); }  // 0: none
  uint32_t key_number() const { return key_number_.load(); }  // The named key that the peer has proved, or 0.
  // Whether the brick's access policy lets the connection go on. REQUIRES: the lane's thread, or session_id() != 0
  bool is_still_admitted();
  // Whether it is one for requests, and none has come since then (monotonic_us()) nor is under way.
  bool is_silent_since(int64_t then_us) const {
    return !sent_away_.load() && silent_since_us_.load(std::memory_order_relaxed) <= then_us;
  }

 private:
  // Everything below belongs to the lane's thread.
  static void* thread_main(void* lane);
  void serve();
  void authenticate();
  bool welcome(const Authenticated& client, bool has_room);
  void serve_admitted(Authenticated& client);
  void serve_requests(Stream& stream);

  enum class Received { kRequest, kClosed, kBroken };
  Received receive_header(Stream& stream, int64_t deadline_us);
  Received receive_front(Stream& stream, int64_t deadline_us);
  bool receive_data(Stream& stream, std::span<std::byte> into);
  size_t await_bytes(Stream& stream, int64_t deadline_us);
  bool fill(Stream& stream, size_t wanted, int64_t deadline_us);
  void drop_request();
  size_t transfer_size() const;
  bool is_one_of_many_transfers() const;
  bool borrow_payloads(const Operation* operation);
  void give_back_payloads(wire::ReplyBuilder& reply);

  // Of a small reply. Aligned for O_DIRECT; pages are used only once touched.
  alignas(4096) std::array<std::byte, kSmallRead> small_data_;

  ServerState& server_;
  StreamFactory& streams_;
  const unique_fd socket_;
  const Peer peer_;
  pthread_t thread_{};
  bool started_ = false;
  std::atomic<bool> finished_{false}, let_in_{false}, sent_away_{false};
  std::atomic<uint64_t> session_id_{0};
  std::atomic<uint32_t> key_number_{0};
  std::atomic<int64_t> silent_since_us_{INT64_MAX};  // INT64_MAX: it is not

  ConnectionInfo info_;                           // constant after the handshake
  std::atomic<uint64_t> admitted_generation_{0};  // of the access policy that has last been asked

  std::optional<Authenticated> client_;
  std::unique_ptr<wire::TlsSession> tls_;  // null: in the clear
  uint64_t control_token_ = 0;  // of Notifications::attach(), on a control connection
  std::shared_ptr<Session> session_;
  uint64_t connection_ = 0;  // its number in the session
  std::array<std::byte, kLaneInput> input_;
  size_t received_ = 0;           // bytes in input_; the request under way begins at 0
  int64_t send_deadline_us_ = 0;  // of the reply under way; 0: none
  wire::RequestHeader header_{};  // of the request under way
  wire::RequestView request_;
  std::vector<Payload> payloads_;  // of the request under way
  LaneCpu cpu_;
  std::span<std::byte> data_, data_room_;
};

}  // namespace voldfs::server
