#pragma once

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <thread>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/client/brick_client.h"
#include "brick/wire/frame.h"
#include "brick/wire/proof.h"
#include "brick/wire/view.h"
#include "tests/lib/loopback.h"

namespace voldfs::client {

// Speaks just enough of the protocol to play a replica whose role a test sets. It answers any request with its port.
class FakeReplica {
 public:
  struct Role {
    uint64_t term = 1;
    bool is_primary = false, serves = false;
    bool is_plain = false;
    uint64_t map_version = 1;
    std::optional<wire::Op> freezes_at{};  // the whole replica, when this request comes
  };
  static constexpr Id kBrick = kRootId;
  static std::vector<uint8_t> secret() { return std::vector<uint8_t>(32, 0xaa); }

  FakeReplica() {
    EXPECT_EQ(::listen(listener_.socket.get(), SOMAXCONN), 0);
    acceptor_ = std::jthread([this] {
      while (unique_fd socket{::accept4(listener_.socket.get(), nullptr, nullptr, SOCK_CLOEXEC)}) {
        const MutexLock lock(mutex_);
        threads_.emplace_back([this, fd = socket.get()] { serve(fd); });
        sockets_.push_back(std::move(socket));
      }
    });
  }
  ~FakeReplica() { kill(); }

  uint16_t port() const { return listener_.port; }
  ReplicaAddress address() const { return {id_, "127.0.0.1", port(), ""}; }
  void set(const Role& role) {
    const MutexLock lock(mutex_);
    role_ = role;
  }
  void lead(uint64_t term) { set({.term = term, .is_primary = true, .serves = true}); }
  void close_connections() {
    const MutexLock lock(mutex_);
    for (const unique_fd& socket : sockets_) ::shutdown(socket.get(), SHUT_RDWR);
  }
  void kill() {
    ::shutdown(listener_.socket.get(), SHUT_RDWR);
    acceptor_ = {};
    close_connections();
  }
  wire::RequestHeader last_request() const {  // of a slot
    const MutexLock lock(mutex_);
    return last_request_;
  }

  std::atomic<bool> is_frozen = false;  // connections stay open, and nothing more is read or answered
  std::atomic<int> views_told = 0;

 private:
  void serve(int fd) {
    wire::HelloBody hello{};
    for (wire::RequestHeader header{}; ::recv(fd, &header, sizeof header, MSG_WAITALL) == sizeof header;) {
      const auto op = static_cast<wire::Op>(header.op);
      MutexLock lock(mutex_);
      const Role role = role_;
      if (hello.kind == wire::ConnectionKind::kRequests && op != wire::Op::kAuth) last_request_ = header;
      lock.unlock();
      if (role.freezes_at == op) is_frozen = true;
      if (is_frozen) return;
      std::vector<std::byte> rest(wire::front_size(header) + header.data_size);
      if (!rest.empty() && ::recv(fd, rest.data(), rest.size(), MSG_WAITALL) != std::ssize(rest)) return;
      if (op == wire::Op::kHello && rest.size() == sizeof hello) std::memcpy(&hello, rest.data(), sizeof hello);
      wire::ReplyBuilder reply;
      reply.header.magic = wire::kReplyMagic, reply.header.version = wire::kVersion;
      reply.header.op = header.op, reply.header.sequence = header.sequence;
      reply.header.map_version = role.map_version;
      answer(op, hello, role, reply);
      wire::Gather parts = wire::gather(reply);
      msghdr message{};
      message.msg_iov = parts.parts.data(), message.msg_iovlen = parts.count;
      if (::sendmsg(fd, &message, MSG_NOSIGNAL) < 0) return;
    }
  }

  void answer(wire::Op op, const wire::HelloBody& hello, const Role& role, wire::ReplyBuilder& reply) {
    constexpr uint32_t kLeaseMs = 3'600'000;  // so that no timeout does the failover's work
    constexpr uint16_t kGrantsMs = 250;
    if (op == wire::Op::kHello) {
      const wire::ProofParts parts{std::to_array(hello.nonce), {}, hello.volume, hello.client, kBrick};
      wire::ChallengeBody challenge{kBrick, {}, {}, 0, wire::kVersion, {}};
      std::ranges::copy(wire::make_proof(secret(), wire::Side::kBrick, parts), challenge.proof);
      reply.set_body(challenge);
    } else if (op == wire::Op::kAuth) {
      if (!role.serves && hello.kind != wire::ConnectionKind::kAsk) reply.header.status = wire::kNotPrimary;
      reply.set_body(wire::WelcomeBody{1, role.term, kLeaseMs, wire::kSlotsMax, 1, 1, 0, kGrantsMs, {}});
    } else if (op == wire::Op::kViewGet) {
      if (role.is_plain) reply.header.status = EOPNOTSUPP;
      reply.set_body(wire::ViewBody{role.term, role.is_primary ? id_ : Id{}, id_, role.serves, {}});
      ++views_told;
    } else if (op == wire::Op::kHeartbeat) {
      reply.set_body(wire::HeartbeatBody{kLeaseMs, kGrantsMs});
    } else {
      const auto bytes = std::as_bytes(std::span(&listener_.port, 1));
      reply.data.assign(bytes.begin(), bytes.end());
      reply.header.data_size = sizeof listener_.port;
    }
  }

  const Id id_ = Id::random();
  const test::Loopback listener_ = test::bind_loopback();
  // No other lock is taken while it is held.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  Role role_ GUARDED_BY(mutex_);
  wire::RequestHeader last_request_ GUARDED_BY(mutex_){};
  std::vector<unique_fd> sockets_ GUARDED_BY(mutex_);
  std::vector<std::jthread> threads_ GUARDED_BY(mutex_);
  std::jthread acceptor_;
};

}  // namespace voldfs::client
