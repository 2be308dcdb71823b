#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>

#include "brick/client/brick_client.h"
#include "dht/map/volume_map.h"
#include "dht/util/retry.h"

namespace voldfs::dht {

// A request that has been sent. One thread. The destructor waits for the reply.
class PendingRequest {
 public:
  virtual ~PendingRequest() = default;
  // As client::PendingCall.
  virtual Result<void> wait() = 0;
  virtual wire::Reply& reply() = 0;
};

// One target of the hash: something that stores names and files, and keeps a session with this mount. The volume sees
// its bricks only through this interface. Any thread.
class Subvolume {
 public:
  virtual ~Subvolume() = default;

  // One request and its reply, blocking. `*refusal`, if not null, gets the reply that explains a protocol status.
  // `data_into`: where a payload is received; otherwise the reply owns it.
  virtual Result<wire::Reply> call(wire::Request request, const Caller& caller, wire::Reply* refusal,
                                   std::span<std::byte> data_into) = 0;
  // Sends a request without waiting, so that several subvolumes can work at once.
  virtual std::unique_ptr<PendingRequest> start(wire::Request request, const Caller& caller) = 0;
  // Returns its map document. Needs no session, and ends in time even if the subvolume hangs.
  virtual Result<std::string> probe_map() = 0;

  // Begins to make a session, and waits for it for so long. ETIMEDOUT: it is still being made.
  virtual Result<void> connect(uint32_t timeout_ms) = 0;
  virtual bool is_up() const = 0;           // as last seen
  virtual int64_t down_for_ms() const = 0;  // 0: not known to be down
  virtual uint64_t round_trips() const = 0;
  virtual std::string endpoint() const = 0;  // for messages
  // Whether an address rule of the volume keeps this host out, so that requests fail with EACCES.
  virtual bool is_refused() const { return false; }
  // Whether a request that was given up may still be carried out.
  virtual bool has_unsure_requests() const { return false; }
  // The endpoint of a replica set that is up; otherwise empty.
  virtual std::string primary() const { return {}; }

  // Takes its entry of a newer map.
  virtual void reconfigure(const BrickEntry& entry) = 0;
  // Also applies to requests that already wait.
  virtual void set_on_down(client::OnBrickDown how, uint32_t down_timeout_ms) = 0;
  // Makes it look for unfinished work when the session ends, as after a client's death.
  virtual void leave_unfinished() = 0;
  // For one that has left the volume. Later requests fail with ENOTCONN. Ends its session, threads and connections, or
  // returns false while requests still use them. One thread, which is in no callback of a subvolume.
  virtual bool close() { return true; }
};

using SubvolumeFactory = std::function<std::unique_ptr<Subvolume>(const BrickEntry& entry,
                                                                  std::shared_ptr<const client::ClientOptions> options,
                                                                  client::Notifications notifications)>;

// A subvolume that is one brick.
std::unique_ptr<Subvolume> make_brick_subvolume(const BrickEntry& entry,
                                                std::shared_ptr<const client::ClientOptions> options,
                                                client::Notifications notifications);

}  // namespace voldfs::dht
