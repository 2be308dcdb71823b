
#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/clock.h"
#include "brick/client/brick_client_impl.h"

namespace voldfs::client {

BrickClient::Impl::Impl(BrickAddress address_in, std::shared_ptr<const ClientOptions> options_in,
                        Notifications notifications_in)
    : options(std::move(options_in)),
      locator(std::move(address_in), *options),
      notifications(std::move(notifications_in)),
      on_brick_down(options->on_brick_down),
      down_timeout_ms(options->down_timeout_ms),
      pool(options->connections_max),
      control(locator, *options, notifications,
              {.idle =
                   [this] {
                     pool.close_idle(boottime_ms() - options->idle_close_ms);
                     // Those that were given up while the brick was there. What fails is tried again.
                     if (const auto standing = control.standing()) static_cast<void>(fence_slots(*standing));
                   },
               .has_stuck_request = [this] { return pool.has_slot_taken_before(boottime_ms() - kStuckMs); },
               .on_down = [this] { pool.shut_down_all(); },
               .settle = [this](const Standing& standing) { return fence_slots(standing); }}) {}

Result<void> BrickClient::Impl::enter_wait() {
  if (++waiting <= kDownWaitsMax) return {};
  --waiting;
  const int64_t now = boottime_ms();
  int64_t next = next_told_full;
  if (now >= next && next_told_full.compare_exchange_strong(next, now + kTellFullMs))
    spdlog::warn("brick_waits_full waiting={}: requests to bricks that are down fail", kDownWaitsMax);
  return fail(EIO);
}

Result<void> BrickClient::Impl::fence_slots(const Standing& standing) {
  Result<void> all;
  for (Slot* slot : pool.take_unsure()) {
    const auto settled = fence_slot(*slot, standing);
    slot->unsure = !settled;
    if (settled) --unsure_slots;
    else all = settled;
    pool.release(slot);
  }
  return all;
}

// The brick carries it out behind the one before, closes what that has opened, and from then on refuses it, wherever it
// still is.
Result<void> BrickClient::Impl::fence_slot(Slot& slot, const Standing& standing) {
  auto connection = locator.open(ConnectionKind::kRequests, standing.session);
  if (!connection && connection.error().code == EUSERS) pool.give_one_up();  // or the brick stays down for this client
  if (!connection) return fail(connection.error());
  if ((*connection)->welcome().incarnation != standing.incarnation) return fail(ECONNRESET);
  wire::Request close(wire::Op::kRelease, wire::OpenRef{});
  close.header().session = standing.session;
  close.header().slot = slot.number;
  close.header().sequence = slot.sequence + 1;  // of every attempt, for it names the request before it
  auto answer = (*connection)->ask_within(close, options->connect_timeout_ms);
  const bool is_settled = answer || answer.error().code == wire::kOpenUnknown;
  if (!is_settled) return fail(answer.error());  // kSlotBusy too: it is still at work
  ++slot.sequence;
  pool.set(&slot, std::move(*connection), standing.epoch);
  return {};
}

BrickClient::BrickClient(BrickAddress address, std::shared_ptr<const ClientOptions> options,
                         Notifications notifications)
    : impl_(std::make_unique<Impl>(std::move(address), std::move(options), std::move(notifications))) {}

BrickClient::~BrickClient() { impl_->control.stop(); }

BrickAddress BrickClient::address() const { return impl_->locator.address(); }
void BrickClient::move_to(BrickAddress address) { impl_->locator.move_to(std::move(address)); }
bool BrickClient::is_up() const { return impl_->control.is_up(); }
int64_t BrickClient::down_for_ms() const { return impl_->control.down_for_ms(); }
bool BrickClient::is_refused() const { return impl_->control.is_refused(); }
bool BrickClient::has_unsure_requests() const { return impl_->unsure_slots.load() != 0; }
void BrickClient::leave_unfinished() { impl_->control.leave_unfinished(); }
uint64_t BrickClient::round_trips() const { return impl_->round_trips.load(std::memory_order_relaxed); }

void BrickClient::set_on_brick_down(OnBrickDown how, uint32_t down_timeout_ms) {
  impl_->on_brick_down = how;
  impl_->down_timeout_ms = down_timeout_ms;
}

Result<void> BrickClient::connect(uint32_t timeout_ms) {
  const int64_t until = boottime_ms() + timeout_ms;
  for (;;) {
    const auto standing = impl_->control.standing();
    if (standing) return {};
    const int64_t left = until - boottime_ms();
    if (left <= 0) return fail(standing.error().code == EAGAIN ? Error(ETIMEDOUT) : standing.error());
    impl_->control.wait(static_cast<uint32_t>(std::min<int64_t>(left, kBackoffLastMs)));
  }
}

Result<wire::Reply> BrickClient::call(wire::Request request, const Caller& caller, std::span<std::byte> data_into) {
  return call(std::move(request), caller, nullptr, data_into);
}

Result<wire::Reply> BrickClient::call(wire::Request request, const Caller& caller, wire::Reply* refusal,
                                      std::span<std::byte> data_into) {
  PendingCall pending(*this, std::move(request), caller, data_into);
  pending.send();
  const auto result = pending.wait();
  if (result) return std::move(pending.reply());
  if (refusal != nullptr) *refusal = std::move(pending.reply());
  return fail(result.error());
}

}  // namespace voldfs::client
