#include "dht/listing/next_page.h"

#include <algorithm>

namespace voldfs::dht {

NextPage::NextPage(const Namespace& ns, NodePtr dir, uint16_t ordinal, const wire::ReaddirBody& ask)
    : ns_(ns), dir_(std::move(dir)), ordinal_(ordinal), ask_(ask) {
  ns.look_ahead.in_background([&ns, ordinal, ask, wanted = std::weak_ptr(fetch_)] {
    const auto fetch = wanted.lock();
    if (!fetch || fetch->is_claimed.exchange(true)) return;
    fetch->reply.set_value(ns.rpc.call(ordinal, wire::Request(wire::Op::kReaddir, ask), unless_down({})));
  });
}

std::optional<wire::Reply> NextPage::take(uint16_t ordinal, uint64_t position) {
  const bool has_begun = fetch_->is_claimed.exchange(true);
  if (!has_begun || ordinal != ordinal_ || position != ask_.position) return std::nullopt;
  if (reply_.wait_for(kPatience) != std::future_status::ready) return std::nullopt;
  auto reply = reply_.get();
  if (!reply || !is_current(*reply)) return std::nullopt;
  return std::move(*reply);
}

bool NextPage::is_current(const wire::Reply& reply) const {
  const auto body = page_body(reply);
  const auto entries = body ? parse_dirents(reply.data, body->page.count) : fail(EPROTO);
  const Grant grant = grant_of(reply);
  if (!entries || !are_untouched(ns_, *entries, grant)) return false;
  // Only now: a file that had no node just then may have lost it since it was changed.
  if (own_changes_.has_seen_any()) return false;
  return Grants::Delivery(ns_.coherence.grants()).seconds(dir_->id(), {&grant, 1}) > 0;
}

bool NextPage::are_untouched(const Namespace& ns, std::span<const DirentView> entries, const Grant& grant) {
  return std::ranges::all_of(entries, [&](const DirentView& entry) {
    if (!entry.header.with_attr || entry.header.type == wire::ObjectType::kDirectory) return true;  // a name alone
    return entry.attr.nlink == 1 && !(entry.attr.flags & wire::kAttrPinned) && !ns.nodes.find(entry.header.id) &&
           Grants::Delivery(ns.coherence.grants()).seconds(entry.header.id, {&grant, 1}) > 0;
  });
}

}  // namespace voldfs::dht
