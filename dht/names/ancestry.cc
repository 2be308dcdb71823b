#include "dht/names/ancestry.h"

#include <chrono>
#include <thread>
#include <utility>

#include "brick/base/clock.h"
#include "dht/util/by_id.h"
#include "dht/names/name_wait.h"
#include "dht/names/settle.h"

namespace voldfs::dht {

namespace {

constexpr std::chrono::milliseconds kGraceDelay{50};

wire::Request lock_request(bool acquire, const Id& txn) {
  return wire::Request(wire::Op::kVolumeLock, wire::VolumeLockBody{acquire ? 1u : 0u, 0, txn});
}

// The name's authority leads to the directory, and no other rename of it is under way: who held the lock before us has
// lost it, so what he has not committed he never will. ESTALE: it leads elsewhere, and home has heard so.
Result<void> check_name_of(const Namespace& ns, const NodePtr& dir, const Node::Name& name, const Caller& caller) {
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    auto found = resolve(ns, name.parent, name.name, caller);
    if (!found && found.error().code != ENOENT) return fail(found.error());
    if (!found || found->object.id != dir->id()) {
      const auto settled = settle_name(ns, name.parent, name.name, caller);
      if (settled && *settled) continue;
      if (settled || settled.error().code == ENOENT || settled.error().code == EBUSY) return fail(ESTALE);
      return fail(settled.error());
    }
    if (!found->marked) return {};
    auto txn = txn_behind_mark(ns, ns.topology.ordinal_of(found->body.link.brick), found->body.link.txn, caller);
    if (!txn && txn.error().code != wire::kTxnUnknown) return fail(txn.error());
    if (!txn) continue;
    auto ended = txn->record.state == wire::TxnState::kPrepared ? abort_prepared(ns, *txn, caller)
                                                                : settle(ns, txn->authority, txn->record.txn, caller);
    if (!ended && ended.error().code != wire::kTxnDecided && ended.error().code != wire::kTxnUnknown) return ended;
  }
  return fail(EBUSY);
}

// The commit of an exchange takes a directory out of the tree, until it is brought to its new name. False: of none.
Result<bool> settle_exchange_of(const Namespace& ns, const NodePtr& dir, const Caller& caller) {
  const uint16_t home = dir->record().home;  // which was the name's authority, and has the record
  const auto txns = transactions_at(ns, home, caller);
  if (!txns) return fail(txns.error());
  for (const Txn& txn : *txns) {
    if (txn.record.replaced.object != dir->id() || txn.record.state != wire::TxnState::kCommitted) continue;
    const auto settled = settle(ns, home, txn.record.txn, caller);
    return settled || settled.error().code == wire::kTxnUnknown ? Result<bool>(true) : fail(settled.error());
  }
  return false;
}

// The parent as the volume's names have it, when no rename of the directory is under way.
Result<NodePtr> parent_of(const Namespace& ns, const NodePtr& dir, const Caller& caller) {
  Node::Name name = dir->name();
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    const Result<void> leads = name.parent ? check_name_of(ns, dir, name, caller) : fail(ESTALE);
    if (leads) return name.parent;
    if (leads.error().code != ESTALE) return fail(leads.error());
    // Another client has renamed it since we saw its name: home knows the new one.
    auto place = place_of_home(ns, dir, caller);
    if (!place) return fail(place.error());
    if (place->name.empty()) {
      const auto settled = settle_exchange_of(ns, dir, caller);
      if (!settled) return fail(settled.error());
      if (*settled) continue;
    }
    // Home does not lie at the path of its name, for something is in the way: then its record alone tells.
    const bool has_no_path = place->name.empty() || (place->parent == name.parent && place->name == name.name);
    if (has_no_path) return std::move(place->parent);
    name = std::move(*place);
  }
  return fail(EBUSY);
}

}  // namespace

Result<Node::Name> place_of_home(const Namespace& ns, const NodePtr& dir, const Caller& caller) {
  const auto told = ns.directories.follow_home(dir->record().home, dir->id(),
                                               wire::Request(wire::Op::kDirExport, by_id(dir->id())), caller);
  if (!told) return fail(is_gone(told.error()) ? ESTALE : told.error().code);
  const auto home = told->body<wire::EntryBody>();
  if (!home) return fail(home.error());
  dir->update_record(home->dir);
  auto parent = ns.directories.find(home->dir.parent, caller);
  if (!parent) return fail(parent.error().code == ENOENT ? ESTALE : parent.error().code);
  return Node::Name{std::move(*parent), told->name};
}

TreeLock::~TreeLock() {
  // A lock that cannot be given back ends with its lease.
  if (held_) (void)ns_.directories.follow_home(ns_.root->record().home, kRootId, lock_request(false, id_), caller_);
}

Result<void> TreeLock::acquire() {
  Patience patience;
  for (;;) {
    asked_ms_ = boottime_ms();
    auto reply = ns_.directories.follow_home(ns_.root->record().home, kRootId, lock_request(true, id_), caller_);
    if (reply) {
      held_ = true;
      return {};
    }
    if (reply.error().code == wire::kGrace) {  // it has restarted: waited for like a brick that is down
      if (caller_.gives_up()) return fail(EINTR);
      std::this_thread::sleep_for(kGraceDelay);
      patience = {};
      continue;
    }
    if (reply.error().code != EAGAIN && reply.error().code != EBUSY) return fail(reply.error());
    if (auto waited = wait_busy(patience, caller_); !waited) return waited;
  }
}

Result<void> TreeLock::check_fresh() const {
  constexpr int64_t kUseMs = wire::kGrantsMsMax - 500;  // the brick keeps the lock for kGrantsMsMax at least
  return boottime_ms() - asked_ms_ < kUseMs ? Result<void>{} : fail(EBUSY);
}

Result<void> check_not_below(const Namespace& ns, const Id& moved, const NodePtr& dir, const Caller& caller) {
  NodePtr at = dir;
  for (size_t depth = 0; depth < kAncestorsMax; ++depth) {
    if (at->id() == moved) return fail(EINVAL);
    if (at == ns.root) return {};
    auto parent = parent_of(ns, at, caller);
    if (!parent) return fail(parent.error());
    at = *parent;
  }
  return fail(ELOOP);
}

}  // namespace voldfs::dht
