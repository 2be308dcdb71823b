#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <stop_token>
#include <string>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/wire/message.h"

namespace voldfs::client {

// Where one replica of a replicated brick listens.
struct ReplicaAddress {
  Id id;  // as in the map
  std::string host;
  uint16_t port = 0;
  std::string unix_socket;
  bool is_witness = false;

  friend bool operator==(const ReplicaAddress&, const ReplicaAddress&) = default;
};

// Where a brick is and how to be let in.
struct BrickAddress {
  Id brick;
  uint16_t ordinal = 0;
  std::string host;  // address literal
  uint16_t port = 0;
  std::string unix_socket;  // path; tried first when it exists on this host; empty: none
  // If there are any, they count instead of the three fields above. In the order of preference.
  std::vector<ReplicaAddress> replicas{};

  // Reaches this one replica, whatever its role is.
  BrickAddress of_replica(size_t index) const {
    const ReplicaAddress& replica = replicas.at(index);
    return {brick, ordinal, replica.host, replica.port, replica.unix_socket};
  }
};

enum class OnBrickDown : uint8_t {
  kWait,
  kError,    // EIO at once
  kStopped,  // ENOTCONN at once: the volume is stopped, and nobody is to wait for its bricks
};

class Routes;        // routes.h
class SecretSource;  // secret_source.h

struct ClientOptions {
  Id volume;
  Id client;  // random, of the mount's life
  std::vector<uint8_t> secret;
  uint32_t connections_max = 8;     // to one brick, each with a slot
  uint32_t idle_close_ms = 10'000;  // an unused connection's life
  OnBrickDown on_brick_down = OnBrickDown::kWait;
  uint32_t down_timeout_ms = 0;         // kWait: EIO after this long; 0: wait for ever
  uint32_t connect_timeout_ms = 3'000;  // of one attempt
  bool use_unix_sockets = true;
  std::shared_ptr<SecretSource> secret_source{};  // takes the place of `secret`, and follows a rotation; may be null
  bool offers_tls = true;                         // false: for tests that write to the socket themselves
  // Whether to refuse a brick over TCP that is too old for TLS. Any thread; may be empty.
  std::function<bool()> requires_tls{};
  // This host's address in the map. It is used if a brick refuses the one that the kernel has chosen. May be empty.
  std::string source_address{};
  // Cuts every connection for good, also those that are being made. From then on every brick is down, and no request
  // waits for one.
  std::stop_token cancel{};
  std::shared_ptr<Routes> routes{};  // null: only the addresses in the map are used
};

// Whose request it is; and how a wait for a brick that is down ends early.
struct Caller {
  uint32_t uid = 0, gid = 0, pid = 0, umask = 0;
  // Set from another thread when a signal has come for the application: a request that waits for a brick that is
  // down ends with EINTR if it gives up, whether it has been carried out or not. May be null.
  const std::atomic<bool>* interrupted = nullptr;
  // A signal that the application lives on after does not count: calls on a local file system are not interrupted, and
  // programs do not expect EINTR of them. `pid` is the kernel's number of the thread that asks; 0: it never gives up.
  bool only_if_killed = false;
  bool gives_up() const;
  // Looks at the thread itself, which takes tens of us: the kernel does not tell of every signal (fuse/transport/interrupts.h). A
  // thread that ends and closes its files counts too; one that has gone does not: the kernel reads ahead in the name of
  // such.
  bool is_being_killed() const;
  // Do not wait for the brick, whatever OnBrickDown says: if it is down, or goes down before it has answered, the
  // request ends with EHOSTDOWN. It may have been carried out all the same, so this is for requests that change
  // nothing, and for those whose change somebody cleans up.
  bool only_if_up = false;
  // With only_if_up: a brick that has just gone down is waited for until it has been down for so long (not with
  // OnBrickDown::kError). For requests that other bricks can answer, but perhaps with an older state than this brick
  // has told.
  uint32_t patience_ms = 0;
  // Once it is set the request is not sent any more, and ends with EIO: what it relies on went with the session. May be
  // null.
  const std::atomic<bool>* revoked = nullptr;
  // Of an open: its descriptor is wanted (Reply::descriptor), where the brick is on this host and hands it out. Of one
  // that is reclaimed: it was handed out before.
  bool takes_descriptor = false;
  // Of an open: it fails with ESTALE if the file has lost its last name.
  bool needs_name = false;
  // A request that a mover holds up ends with wire::kHeld instead of waiting.
  bool fails_if_held = false;
};

// Whether a signal is about to interrupt what the thread waits in. False also if that cannot be told: without /proc, or
// of a thread in a PID namespace that is not ours (0).
bool has_signal(uint32_t thread);
// As Caller::is_being_killed(). False where nothing can be told.
bool is_being_killed(uint32_t thread);

class BrickClient;

// A request on its way. send() starts it, wait() ends it; requests to several bricks are sent first and
// awaited after. Not movable while in flight; one thread. Destroying an unawaited call awaits it.
class PendingCall {
 public:
  PendingCall(BrickClient& brick, wire::Request request, const Caller& caller, std::span<std::byte> data_into = {});
  ~PendingCall();
  PendingCall(const PendingCall&) = delete;
  PendingCall& operator=(const PendingCall&) = delete;

  void send();
  // The reply, its status 0. Otherwise the error: an errno, or a wire::Status; `reply()` then has the body that
  // goes with it. A lost connection is made again and the request sent again with its slot and sequence, as
  // ClientOptions::on_brick_down says: EIO when given up, EINTR when interrupted.
  Result<void> wait();
  wire::Reply& reply();

 private:
  struct State;
  std::unique_ptr<State> state_;
};

// Acknowledges one recall. Call it once, from any thread; it may outlive the client. `keeps`: a directory of which the
// brick is to go on recalling names (wire::AckKeepBody); none: there is no such.
using Acknowledge = std::function<void(const Id& keeps)>;

// What a brick told without being asked, on the control connection's thread; short, never blocking.
struct Notifications {
  std::function<void(const wire::LockBody&)> lock_granted;
  // The same recall may come again over the next control connection.
  std::function<void(const wire::RecallBody&, std::string_view name, Acknowledge)> recall;
  // A file that is open here has moved. The brick repeats this until it is closed there.
  std::function<void(const wire::Link& copy)> moved;
  // Whether a listing of the directory stands in the way of its change to this epoch.
  std::function<bool(const wire::DirRef& next)> is_listing;
  // A control connection has been made. `recalls_names`: the brick has wire::kFeatureNameRecall.
  std::function<void(uint16_t ordinal, bool recalls_names)> connected;
  std::function<void(uint16_t ordinal)> map_changed;
  // Before map_changed, if the brick has announced the map, and a reply has not merely shown its version.
  std::function<void()> map_announced;
  // Drop everything that the brick has granted. Called when the lease is over, and before the control connection is
  // made again: recalls may have been missed, and the brick takes the new connection as our word that nothing of it is
  // cached any more. Names that the kernel caches are the exception: the brick goes on recalling those.
  std::function<void(uint16_t ordinal)> drop_cached;
  // What the brick has granted, or will grant over this control connection's life, holds until then (CLOCK_BOOTTIME,
  // ms) if it is not recalled. In the order of the recalls.
  std::function<void(uint16_t ordinal, int64_t until_ms)> lease_renewed;
  // The brick has restarted or the session was lost: opens and locks are to be reclaimed, in this thread,
  // before other requests go on. `lost`: the session is a new one, the brick forgot the locks. False: the brick went
  // away again before it had answered for all; it is called once more when the brick is back, even if nothing has
  // restarted.
  std::function<bool(uint16_t ordinal, bool lost)> reclaim;
};

// All connections to one brick and the session that spans them. Connections are taken most recently used
// first, opened when all are busy, closed when idle. Of a replica set it follows the primary, and takes a new one for a
// restarted brick. A set counts as down only after kSetDownMs. Any thread.
class BrickClient {
 public:
  BrickClient(BrickAddress address, std::shared_ptr<const ClientOptions> options, Notifications notifications);
  ~BrickClient();  // says kBye when connected; waits for nothing that is down

  BrickAddress address() const;  // of a set, the host and port are those of the primary that was found last
  // The brick has another address now: uses it for new connections.
  void move_to(BrickAddress address);
  bool is_up() const;           // as last seen
  int64_t down_for_ms() const;  // since it was last there, or was first looked for; 0: not known to be down
  bool is_refused() const;      // An address rule of the volume keeps this host from the brick.
  Result<void> connect(uint32_t timeout_ms);  // for the mount: a session, or why not

  // One request and its answer, blocking. `data_into`: where a payload is to be received, else Reply::owned_data.
  Result<wire::Reply> call(wire::Request request, const Caller& caller, std::span<std::byte> data_into = {});
  // As call(); on a protocol status, `*refusal` (if not null) gets the reply whose body explains it.
  Result<wire::Reply> call(wire::Request request, const Caller& caller, wire::Reply* refusal,
                           std::span<std::byte> data_into = {});

  // Tells the brick, with kBye, that something is left undone there: its maintenance looks for it, as after a client's
  // death.
  void leave_unfinished();

  // As ClientOptions has it, from now on; requests that wait already heed it at their next look (limits.h).
  void set_on_brick_down(OnBrickDown how, uint32_t down_timeout_ms);

  uint64_t round_trips() const;  // since the start, for metrics and tests
  bool has_unsure_requests() const;  // that were given up, and may still be carried out

 private:
  friend class PendingCall;
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::client
