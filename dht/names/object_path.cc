#include "dht/names/object_path.h"

#include "dht/util/by_id.h"
#include "dht/names/name_wait.h"
#include "dht/names/settle.h"

namespace voldfs::dht {

void note_unlinked(const Namespace& ns, const wire::EntryBody& gone) {
  const bool is_file = gone.kind == wire::EntryKind::kObject && gone.type != wire::ObjectType::kDirectory;
  if (!is_file || gone.attr.mode == 0 || gone.attr.nlink != 0) return;
  if (const NodePtr node = ns.nodes.find(gone.object.id)) node->set_removed(gone.attr);
}

namespace {

bool is_elsewhere(const Error& error) {
  return error.code == ENOENT || error.code == wire::kOtherId || error.code == wire::kDirAbsent;
}

}  // namespace

Result<void> remove_object(const Namespace& ns, uint16_t brick, const NodePtr& dir, std::string_view name,
                           const wire::ObjectRef& object, const Id& txn, const Caller& caller, uint32_t replaced_at) {
  const auto reply = ns.router.call_dir(
      brick, dir, IfAbsent::kNoEntry,
      [&](const wire::DirRef& ref) {
        return wire::Request(wire::Op::kUnlink, wire::UnlinkBody{ref, object.id, wire::kUnlinkOffHash, replaced_at, txn}, name);
      },
      caller);
  // Elsewhere: it has made way. A link of the file that waits in .voldfs/parked is another name's.
  if (!reply && (reply.error().code == wire::kTxnUnknown || is_elsewhere(reply.error()))) return {};
  if (!reply) return fail(reply.error());
  return reply->body<wire::EntryBody>().map([&](const wire::EntryBody& gone) { note_unlinked(ns, gone); });
}

namespace {

// Waits for, or ends, whoever is about to lead the name to the object. False: nobody is.
Result<bool> ended_maker(const Namespace& ns, const NodePtr& dir, std::string_view name, const Id& object,
                         const Id& own, const Caller& caller) {
  const uint16_t authority = ns.topology.hashed(dir, name);
  Patience patience;
  for (bool has_waited = false;; has_waited = true) {
    auto alive = transactions_at(ns, authority, caller);
    if (!alive) return fail(alive.error());
    const Txn* maker = nullptr;
    for (const Txn& txn : *alive) {
      const bool is_maker =
          txn.record.to.dir == dir->id() && txn.new_name == name && txn.record.object.object == object;
      if (is_maker && txn.record.txn != own) maker = &txn;
    }
    if (!maker) return has_waited;
    auto ended = settle(ns, authority, maker->record.txn, caller);
    if (ended || ended.error().code == wire::kTxnUnknown) return true;
    if (ended.error().code != EBUSY) return fail(ended.error());
    if (auto waited = wait_busy(patience, caller); !waited) return fail(waited.error());
  }
}

// The name leads to nothing, for the object is renamed away from it; but until that is cleaned up it lies here under
// the old name. True: it is, or was about to be.
Result<bool> ended_leaver(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller) {
  const auto left = entry_at(ns, ns.topology.hashed(dir, name), dir->id(), name, caller);
  if (!left) return is_elsewhere(left.error()) ? Result<bool>(false) : fail(left.error());
  if (!left->leaving) return false;
  Patience patience;
  return wait_for_name(ns, dir, name, patience, caller).map([] { return true; });
}

}  // namespace

Result<void> make_way(const Namespace& ns, uint16_t brick, const NodePtr& dir, std::string_view name,
                      const wire::EntryBody& met, const Id& txn, const Caller& caller) {
  auto ended = ended_maker(ns, dir, name, met.object.id, txn, caller);
  if (!ended) return fail(ended.error());
  if (*ended) return {};
  auto taken = resolve(ns, dir, name, caller);
  if (taken) return fail(EEXIST);
  if (taken.error().code != ENOENT) return fail(taken.error());
  auto left = ended_leaver(ns, dir, name, caller);
  if (!left) return fail(left.error());
  if (*left) return {};
  auto parked = ns.directories.park(brick, dir, name, met, caller);
  return parked || parked.error().code == wire::kOtherId ? Result<void>{}
                                                         : parked;  // kOtherId: something else lies there by now
}

Result<void> make_way(const Namespace& ns, uint16_t brick, const NodePtr& dir, std::string_view name,
                      const wire::Reply& refusal, const Id& txn, const Caller& caller) {
  auto met = refusal.body<wire::EntryBody>();
  return met ? make_way(ns, brick, dir, name, *met, txn, caller) : fail(met.error());
}

Result<std::vector<Part>> ask_all(const Namespace& ns, const NodePtr& dir, std::string_view name,
                                  std::vector<uint16_t> ordinals, const Caller& caller) {
  const wire::NameBody body{by_id(dir->id())};
  std::vector<Part> parts;
  for (const Answer& answer : ns.rpc.ask(
           std::move(ordinals), [&](uint16_t) { return wire::Request(wire::Op::kLookup, body, name); }, caller)) {
    if (!answer.status && is_gone(answer.status.error())) continue;
    if (!answer.status) return fail(answer.status.error().is_errno() ? answer.status.error() : Error(EIO));
    auto entry = answer.reply.body<wire::EntryBody>();
    if (!entry) return fail(entry.error());
    parts.push_back({answer.ordinal, *entry});
  }
  return parts;
}

Result<wire::EntryBody> entry_at(const Namespace& ns, uint16_t brick, const Id& dir, std::string_view name,
                                 const Caller& caller) {
  const wire::NameBody body{by_id(dir)};
  auto reply = ns.rpc.call(brick, wire::Request(wire::Op::kLookup, body, name), caller);
  return reply ? reply->body<wire::EntryBody>() : fail(reply.error());
}

}  // namespace voldfs::dht
