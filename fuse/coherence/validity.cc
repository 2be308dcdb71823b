#include "fuse/coherence/validity.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "fuse/coherence/kernel_inode.h"
#include "fuse/coherence/late_reply.h"

namespace voldfs::fuse {

namespace {

// For how long the grants allow the attributes to be kept.
double granted_attr_s(KernelInode& inode, const dht::Entry& entry, bool is_settled,
                      const dht::Grants::Delivery& delivery) {
  if (const auto pages = inode.pages();
      pages && !pages->tell(delivery, inode.id(), inode.state().is_open(), entry.attr, entry.attr_grants))
    return 0;
  // The kernel would take a reply that a change has overtaken for the newer state.
  const bool is_changing = inode.is_directory() && inode.directory().changes.is_in_flight();
  if (!is_settled || is_changing || inode.knows_newer(entry.attr_grants)) return 0;
  return delivery.seconds(inode.id(), entry.attr_grants);
}

}  // namespace

Validity Validities::issue(const dht::Entry& entry, uint32_t thread, const dht::Grants::Delivery& delivery,
                           const NameRef& name) {
  KernelInode& inode = inode_of(*entry.node);
  inode.note_told_to(thread);
  const bool is_settled = inode.tell_permissions(entry.attr);
  Validity valid{0, granted_attr_s(inode, entry, is_settled, delivery)};
  if (!name.name.empty()) {
    if (inode.is_directory()) inode.exchange_dentry({name.dir, std::string(name.name)});
    // A valid name makes the kernel trust the owner that it knows (fs/attr.c, setattr_prepare), even if the other
    // attributes have run out. A directory's attributes are kept for less long than changes of them are recalled.
    double owner_s = valid.attr_s;
    if (entry.pinned) owner_s = delivery.seconds(inode.id(), {&entry.owner_grant, 1});
    if (inode.is_directory()) owner_s = is_settled ? delivery.seconds(inode.id(), entry.attr_grants) : 0;
    const double granted_s = std::min(delivery.seconds(entry.directory, {&entry.name_grant, 1}), owner_s);
    valid.name_s = issue_name(name, &inode, granted_s, delivery);
  }
  // Attributes end before their grant by the same margin as names.
  valid.attr_s = behaviour_.attribute_timeout_s.value_or(std::max(0.0, valid.attr_s - kNameMarginMs / 1e3));
  note_in_reply(kernel_.attributes, entry.node, valid.attr_s);
  inode.note_kept(valid.attr_s, entry.attr.mode);
  return valid;
}

double Validities::issue_negative(const NameRef& name, const dht::Grant& missing,
                                  const dht::Grants::Delivery& delivery) {
  return issue_name(name, nullptr, delivery.seconds(name.dir, {&missing, 1}), delivery);
}

// `granted_s`: for how long the grants hold. The name ends before they do.
double Validities::issue_name(const NameRef& name, const dht::Node* node, double granted_s,
                              const dht::Grants::Delivery& delivery) {
  if (name.name.empty()) return 0;
  const auto& wanted_s = node ? behaviour_.entry_timeout_s : behaviour_.negative_timeout_s;
  double validity_ms = delivery.recalls_names() ? granted_s * 1'000 - kNameMarginMs : 0;
  validity_ms = std::clamp<double>(validity_ms, 0, kNameValidityMaxMs);
  if (wanted_s) validity_ms = std::min(validity_ms, *wanted_s * 1'000);
  const auto target = node ? NameTable::Target{node->id(), node->is_directory()} : NameTable::Target{};
  const int64_t told_ms = kernel_.names.table().tell(name, target, static_cast<int64_t>(validity_ms), kernel_ms());
  return static_cast<double>(told_ms) / 1'000;
}

void note_setattr_reply(const dht::Entry& entry) { inode_of(*entry.node).note_permissions_taken(entry.attr); }

void carry_validity(NameTable& table, const dht::Volume& volume, const NameRef& from, const dht::NodePtr& to,
                    std::string_view new_name) {
  constexpr std::chrono::milliseconds kStep{10};  // between two looks at whether a heartbeat was answered
  const int64_t until = table.carry(from, {to->id(), new_name}, kernel_ms());
  if (until == 0) return;
  while (until - kernel_ms() > volume.recall_term_ms(to, new_name)) std::this_thread::sleep_for(kStep);
  if (const int64_t now = kernel_ms(); now >= until) table.share(from.dir, now);  // do not wait again
}

void finish_rename(NameTable& table, const NameRef& from, const NameRef& to, const dht::Renamed& renamed,
                   bool exchanges) {
  const int64_t now = kernel_ms();
  const int64_t wrong_until =
      table.renamed(from, to, renamed.moved, exchanges ? std::optional(renamed.swapped) : std::nullopt, now);
  if (wrong_until <= now) return;
  table.share(from.dir, now);
  table.share(to.dir, now);
  std::this_thread::sleep_for(std::chrono::milliseconds(wrong_until - now));
}

}  // namespace voldfs::fuse
