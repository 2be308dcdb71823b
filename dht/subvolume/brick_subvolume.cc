#include <utility>

#include "brick/base/host.h"
#include "brick/base/mutex.h"
#include "brick/client/connection.h"
#include "dht/map/brick_address.h"
#include "dht/subvolume/subvolume.h"

namespace voldfs::dht {

namespace {

using BrickClientPtr = std::shared_ptr<client::BrickClient>;

class BrickRequest final : public PendingRequest {
 public:
  BrickRequest(BrickClientPtr brick, wire::Request request, const Caller& caller)
      : brick_(std::move(brick)), call_(*brick_, std::move(request), caller) {
    call_.send();
  }
  Result<void> wait() override { return call_.wait(); }
  wire::Reply& reply() override { return call_.reply(); }

 private:
  const BrickClientPtr brick_;
  client::PendingCall call_;
};

class RequestAfterClose final : public PendingRequest {
 public:
  Result<void> wait() override { return fail(ENOTCONN); }
  wire::Reply& reply() override { return reply_; }

 private:
  wire::Reply reply_;
};

class BrickSubvolume final : public Subvolume {
 public:
  BrickSubvolume(const BrickEntry& entry, std::shared_ptr<const client::ClientOptions> options,
                 client::Notifications notifications)
      : options_(std::move(options)),
        drop_cached_([drop = notifications.drop_cached, ordinal = entry.ordinal] {
          if (drop) drop(ordinal);
        }),
        owned_(std::make_unique<client::BrickClient>(address_of(entry), options_, std::move(notifications))) {
    lent_ = BrickClientPtr(owned_.get(), [this](client::BrickClient*) { is_returned_ = true; });
  }

  Result<wire::Reply> call(wire::Request request, const Caller& caller, wire::Reply* refusal,
                           std::span<std::byte> data_into) override {
    const auto brick = borrow();
    if (!brick) return fail(ENOTCONN);
    return brick->call(std::move(request), caller, refusal, data_into);
  }
  std::unique_ptr<PendingRequest> start(wire::Request request, const Caller& caller) override {
    auto brick = borrow();
    if (!brick) return std::make_unique<RequestAfterClose>();
    return std::make_unique<BrickRequest>(std::move(brick), std::move(request), caller);
  }
  Result<std::string> probe_map() override {
    const auto brick = borrow();
    if (!brick) return fail(ENOTCONN);
    // The primary has told of the map. A secondary would answer sooner if it is local, and may not have the map yet.
    const client::BrickAddress set = brick->address();
    const client::BrickAddress primary{set.brick, set.ordinal, set.host, set.port, set.unix_socket};
    const bool has_primary = !set.replicas.empty() && brick->is_up();
    auto text = client::ask(has_primary ? primary : set, *options_, wire::Op::kMapGet);
    if (!text && has_primary) text = client::ask(set, *options_, wire::Op::kMapGet);
    if (!text) return fail(text.error());
    return std::string(reinterpret_cast<const char*>(text->data()), text->size());
  }

  Result<void> connect(uint32_t timeout_ms) override {
    const auto brick = borrow();
    return brick ? brick->connect(timeout_ms) : fail(ENOTCONN);
  }
  bool is_up() const override { return get(&client::BrickClient::is_up); }
  bool is_refused() const override { return get(&client::BrickClient::is_refused); }
  int64_t down_for_ms() const override { return get(&client::BrickClient::down_for_ms); }
  uint64_t round_trips() const override { return get(&client::BrickClient::round_trips); }
  bool has_unsure_requests() const override { return get(&client::BrickClient::has_unsure_requests); }
  std::string endpoint() const override {
    const client::BrickAddress address = get(&client::BrickClient::address);
    return endpoint_text(address.host, address.port);
  }
  std::string primary() const override {
    return is_up() && !get(&client::BrickClient::address).replicas.empty() ? endpoint() : "";
  }

  void reconfigure(const BrickEntry& entry) override {
    if (const auto brick = borrow()) brick->move_to(address_of(entry));
  }
  void set_on_down(client::OnBrickDown how, uint32_t down_timeout_ms) override {
    if (const auto brick = borrow()) brick->set_on_brick_down(how, down_timeout_ms);
  }
  void leave_unfinished() override {
    if (const auto brick = borrow()) brick->leave_unfinished();
  }
  bool close() override {
    {
      const MutexLock lock(mutex_);
      lent_.reset();
    }
    if (!is_returned_) return false;
    owned_.reset();
    drop_cached_();  // nobody would recall it any more
    return true;
  }

 private:
  // Null after close().
  BrickClientPtr borrow() const {
    const MutexLock lock(mutex_);
    return lent_;
  }
  template <class Value>
  Value get(Value (client::BrickClient::*getter)() const) const {
    const auto brick = borrow();
    return brick ? (*brick.*getter)() : Value();
  }

  const std::shared_ptr<const client::ClientOptions> options_;
  const std::function<void()> drop_cached_;
  std::atomic<bool> is_returned_ = false;  // lent_ and all its copies have ended
  // No other lock is taken while it is held.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  // It only counts users: the last one may be the client's own thread, which cannot join itself.
  BrickClientPtr lent_ GUARDED_BY(mutex_);
  std::unique_ptr<client::BrickClient> owned_;  // last: its thread uses the others
};

}  // namespace

std::unique_ptr<Subvolume> make_brick_subvolume(const BrickEntry& entry,
                                                std::shared_ptr<const client::ClientOptions> options,
                                                client::Notifications notifications) {
  return std::make_unique<BrickSubvolume>(entry, std::move(options), std::move(notifications));
}

}  // namespace voldfs::dht
