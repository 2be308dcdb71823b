#include <utility>

#include "brick/base/host.h"
#include "brick/client/connection.h"
#include "dht/map/brick_address.h"
#include "dht/subvolume/subvolume.h"

namespace voldfs::dht {

namespace {

class BrickRequest final : public PendingRequest {
 public:
  BrickRequest(client::BrickClient& brick, wire::Request request, const Caller& caller)
      : call_(brick, std::move(request), caller) {
    call_.send();
  }
  Result<void> wait() override { return call_.wait(); }
  wire::Reply& reply() override { return call_.reply(); }

 private:
  client::PendingCall call_;
};

class BrickSubvolume final : public Subvolume {
 public:
  BrickSubvolume(const BrickEntry& entry, std::shared_ptr<const client::ClientOptions> options,
                 client::Notifications notifications)
      : options_(std::move(options)), brick_(address_of(entry), options_, std::move(notifications)) {}

  Result<wire::Reply> call(wire::Request request, const Caller& caller, wire::Reply* refusal,
                           std::span<std::byte> data_into) override {
    return brick_.call(std::move(request), caller, refusal, data_into);
  }
  std::unique_ptr<PendingRequest> start(wire::Request request, const Caller& caller) override {
    return std::make_unique<BrickRequest>(brick_, std::move(request), caller);
  }
  Result<std::string> probe_map() override {
    const auto text = client::ask(brick_.address(), *options_, wire::Op::kMapGet);
    if (!text) return fail(text.error());
    return std::string(reinterpret_cast<const char*>(text->data()), text->size());
  }

  Result<void> connect(uint32_t timeout_ms) override { return brick_.connect(timeout_ms); }
  bool is_up() const override { return brick_.is_up(); }
  int64_t down_for_ms() const override { return brick_.down_for_ms(); }
  uint64_t round_trips() const override { return brick_.round_trips(); }
  std::string endpoint() const override {
    const client::BrickAddress address = brick_.address();
    return endpoint_text(address.host, address.port);
  }
  std::string primary() const override { return is_up() && !brick_.address().replicas.empty() ? endpoint() : ""; }

  void reconfigure(const BrickEntry& entry) override { brick_.move_to(address_of(entry)); }
  void set_on_down(client::OnBrickDown how, uint32_t down_timeout_ms) override {
    brick_.set_on_brick_down(how, down_timeout_ms);
  }
  void leave_unfinished() override { brick_.leave_unfinished(); }

 private:
  const std::shared_ptr<const client::ClientOptions> options_;
  client::BrickClient brick_;
};

}  // namespace

std::unique_ptr<Subvolume> make_brick_subvolume(const BrickEntry& entry,
                                                std::shared_ptr<const client::ClientOptions> options,
                                                client::Notifications notifications) {
  return std::make_unique<BrickSubvolume>(entry, std::move(options), std::move(notifications));
}

}  // namespace voldfs::dht
