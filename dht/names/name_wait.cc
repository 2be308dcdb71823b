#include "dht/names/name_wait.h"

#include <chrono>
#include <thread>

#include "dht/names/settle.h"
#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

Result<bool> settle_name(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller) {
  uint16_t asked = 0;
  auto reply = ns.router.call_name(
      dir, name, IfAbsent::kNoEntry, [&](const wire::DirRef& ref) { return ask_name(ref, name); }, caller, &asked);
  if (!reply) return fail(reply.error());
  auto body = reply->body<wire::EntryBody>();
  if (!body) return fail(body.error());
  Result<void> settled;
  if (body->leaving) {
    const uint16_t decides = ns.topology.ordinal_of(body->link.brick);
    settled = decides == 0 ? ns.topology.fetch_map(asked) : settle(ns, decides, body->link.txn, caller);
    if (!settled && settled.error().code == wire::kTxnUnknown)  // or it has just ended: that shows here
      settled = resolve(ns, dir, name, caller).map([](const Resolved&) {});
    if (!settled && settled.error().code == ENOENT) settled = {};
  } else if (body->kind == wire::EntryKind::kStub && body->link.state == wire::LinkState::kPending) {
    settled = settle(ns, asked, body->link.txn, caller);
    if (!settled && settled.error().code == wire::kTxnUnknown) settled = {};  // finished meanwhile
  } else {
    return false;
  }
  return settled ? Result<bool>(true) : fail(settled.error());
}

Result<void> wait_for_name(const Namespace& ns, const NodePtr& dir, std::string_view name, Patience& patience,
                           const Caller& caller) {
  const auto settled = settle_name(ns, dir, name, caller);
  if (!settled && settled.error().code == ENOENT) return patience.is_over() ? fail(EBUSY) : Result<void>{};
  if (!settled && settled.error().code != EBUSY) return fail(settled.error());
  return wait_busy(patience, caller);
}

}  // namespace voldfs::dht
