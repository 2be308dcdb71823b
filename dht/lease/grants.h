#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <span>

#include "brick/base/clock.h"
#include "brick/base/id.h"
#include "brick/wire/message.h"
#include "dht/lease/grant.h"

// The client's half of the leases (wire-protocol.md, "What a client may keep"): what the kernel may be told to keep,
// and for how long.
namespace voldfs::dht {

// The reply's place among the brick's answers, and whether it may be cached.
Grant age_of(const wire::Reply& reply);
// The grant that a reply carries, if any.
Grant grant_of(const wire::Reply& reply);
// The same for a file's attributes in the reply; none if the file is pinned.
Grant attr_grant_of(const wire::Reply& reply, const wire::Attr& attr);
// The write grant that a reply carries, if any.
Grant write_grant_of(const wire::Reply& reply);

// Knows which of a mount's grants still hold: each does until its brick recalls it, or the session's lease there ends.
// Recalls and replies travel on different connections, so a reply may arrive after the recall of what it says: its
// sequence number then shows that it is void. And a reply that a worker is just handing to the kernel must have arrived
// there before its recall is acknowledged, or the kernel would keep it for ever. So workers deliver under a shared
// lock, and a recall takes that lock alone for a moment. Nothing blocks under it but the write to /dev/fuse. Any
// thread.
class Grants {
 public:
  Grants();

  // The brick's generation when a request is sent. Take it before sending and note() it in the reply: grants of an
  // older generation are void.
  struct Asking {
    uint16_t brick;
    uint32_t generation;

    void note(wire::Reply& reply) const { reply.asked_brick = brick, reply.asked_generation = generation; }
  };
  Asking ask(uint16_t brick) const;

  // The lease of the session with the brick now ends at `until_ms`, by CLOCK_BOOTTIME.
  void lease_renewed(uint16_t brick, int64_t until_ms);

  // A control connection has been made. A brick without wire::kFeatureNameRecall does not say which name has changed.
  void connected(uint16_t brick, bool recalls_names);
  // For how many ms from now the brick's grants hold.
  int64_t term_ms(uint16_t brick) const;

  // The brick has recalled what it granted of the object (none: of all objects) before `sequence`. After this call no
  // worker tells the kernel to keep it. What the kernel has already, the caller must invalidate before it acknowledges
  // the recall.
  void recalled(uint16_t brick, const Id& object, uint64_t sequence);
  // Calls `act` while no reply is being handed to the kernel.
  template <class Act>
  auto between_deliveries(const Act& act) {
    std::unique_lock lock(mutex_);
    return act();
  }

  // All of the brick's grants are void: it has restarted, or may have sent recalls that did not arrive.
  void dropped(uint16_t brick);

  // A file's data may have changed while its size and times have not: a brick's write verifier has changed, or the
  // recall that follows a write may have been lost with its connection.
  void note_data_loss() { ++data_epoch_; }
  // Equal attributes prove equal data only within one epoch. Losses are rare, so all bricks share it.
  uint64_t data_epoch() const { return data_epoch_; }

  // Lives while a reply is handed to the kernel.
  class Delivery {
   public:
    explicit Delivery(const Grants& grants) : grants_(grants), lock_(grants.mutex_) {}
    // For how many seconds the kernel may keep what these grants say of the object. 0: one of them is void, or there
    // are none.
    double seconds(const Id& object, std::span<const Grant> grants) const;
    // Whether the kernel may cache names at all: every brick that has been reached recalls them one by one.
    bool recalls_names() const { return grants_.bricks_without_names_ == 0; }
    uint64_t data_epoch() const { return grants_.data_epoch(); }

   private:
    const Grants& grants_;
    std::shared_lock<std::shared_mutex> lock_;
  };

 private:
  // The highest recall by a hash of the object. Two objects that share a slot cost a needless request now and then.
  // Parts are allocated by the first recall in them: most mounts see few.
  class Recalls {
   public:
    uint64_t of(const Id& object) const {
      const size_t slot = IdHash{}(object) % kSlots;
      const auto& part = parts_[slot / kSlotsOfPart];
      return part ? (*part)[slot % kSlotsOfPart] : 0;
    }
    void note(const Id& object, uint64_t sequence);

   private:
    static constexpr size_t kSlots = 65'536, kSlotsOfPart = 256;
    using Part = std::array<uint64_t, kSlotsOfPart>;
    std::array<std::unique_ptr<Part>, kSlots / kSlotsOfPart> parts_;
  };
  struct Brick {
    uint32_t generation = 1;
    int64_t lease_end_ms = 0;
    bool recalls_names = true;
    uint64_t all_recalled = 0;  // the highest recall of everything
    Recalls recalled;
  };
  const Brick* find(uint16_t brick) const;  // REQUIRES: mutex_
  Brick& brick(uint16_t ordinal);           // REQUIRES: mutex_, alone

  std::atomic<uint64_t> data_epoch_ = 0;
  mutable std::shared_mutex mutex_;
  std::array<std::unique_ptr<Brick>, wire::kOrdinalMax + 1> bricks_;  // guarded by mutex_
  size_t bricks_without_names_ = 0;                                   // guarded by mutex_
};

}  // namespace voldfs::dht
