#include "dht/names/volume_lookup.h"

#include <algorithm>
#include <utility>

#include "dht/names/adoption.h"
#include "dht/names/directory_attr.h"
#include "dht/names/name_mend.h"
#include "dht/names/name_ops.h"
#include "dht/util/by_id.h"
#include "dht/route/lost_home.h"
#include "dht/names/lost_object.h"
#include "dht/names/settle.h"

namespace voldfs::dht {

wire::Request ask_name(const wire::DirRef& dir, std::string_view name) {
  return wire::Request(wire::Op::kLookup, wire::NameBody{dir}, name);
}

namespace {

constexpr int kStaleStubsMax = 32;  // a stub whose object goes away while we ask: somebody unlinks; ask again

// A directory that lies at a name's authority is that name only if this is its home: otherwise it is a copy that keeps
// the path of a former name.
bool is_name(const wire::EntryBody& body, uint16_t asked) {
  return body.kind == wire::EntryKind::kStub || body.type != wire::ObjectType::kDirectory || body.dir.home == asked;
}

// A directory's name while its authority is down, from the brick that has its copy.
Result<Resolved> ask_backup(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller) {
  const wire::DirRecord record = dir->record();
  const auto map = ns.topology.map();
  const Layout* layout = map->layout(record.epoch);
  if (!layout) return fail(EHOSTDOWN);
  std::vector<uint16_t> others = layout->rank(record.id, name, 2);
  if (others.empty()) return fail(EHOSTDOWN);
  const uint16_t authority = others.front();
  if (map->task) others = ns.topology.all_ordinals();  // a backup stays where it is when the ranks change
  std::erase(others, authority);
  const wire::NameBody asked{{record.id, 0, record.epoch, 0}};
  const auto make = [&](uint16_t) { return wire::Request(wire::Op::kBackupGet, asked, name); };
  for (const Answer& answer : ns.rpc.ask(others, make, caller)) {
    if (!answer.status) continue;
    auto body = answer.reply.body<wire::EntryBody>();
    if (!body) return fail(body.error());
    if (body->kind == wire::EntryKind::kObject && body->type == wire::ObjectType::kDirectory &&
        (body->dir.role & wire::kRoleBackup) && body->dir.home == authority)
      return resolved_from(*body, answer.ordinal);
  }
  return fail(EHOSTDOWN);  // whatever it is, it is not for these bricks to say
}

// The same of a directory that was renamed: its home is not where its name belongs, and has it under that name too.
Result<Resolved> ask_home_elsewhere(const Namespace& ns, const NodePtr& dir, std::string_view name,
                                    const Caller& caller) {
  constexpr uint8_t kRenamed = wire::kRoleHome | wire::kRoleOffHash;
  std::vector<uint16_t> others = ns.topology.all_ordinals();
  std::erase(others, ns.topology.hashed(dir, name));
  wire::DirRef ref = dir_ref(dir);
  ref.change = 0;
  for (const Answer& answer : ns.rpc.ask(
           others, [&](uint16_t) { return ask_name(ref, name); }, caller)) {
    if (!answer.status) continue;
    const auto body = answer.reply.body<wire::EntryBody>();
    if (body && body->kind == wire::EntryKind::kObject && body->type == wire::ObjectType::kDirectory &&
        (body->dir.role & kRenamed) == kRenamed && !body->leaving)
      return resolved_from(*body, answer.ordinal);
  }
  return fail(EHOSTDOWN);
}

// What the authority answers: itself, or, where that will do, for a directory its backup or home while it is down.
// `unclean`: it may have lost the name.
Result<Resolved> ask_authority(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                               StandIn stand_in, Grant* missing, bool& unclean) {
  const bool has_backup = stand_in == StandIn::kWillDo && ns.topology.dir_copies() > 1;
  const Caller quick = has_backup ? unless_down(caller) : caller;
  uint16_t asked = 0;
  wire::Reply refusal;
  const auto make = [&](const wire::DirRef& ref) { return ask_name(ref, name); };
  auto reply = ns.router.call_name(dir, name, IfAbsent::kNoEntry, make, quick, &asked, &refusal);
  if (!reply && reply.error().code == EHOSTDOWN && has_backup) {
    auto copy = ask_backup(ns, dir, name, quick);
    if (!copy && copy.error().code == EHOSTDOWN) copy = ask_home_elsewhere(ns, dir, name, quick);
    if (copy || copy.error().code != EHOSTDOWN) return copy;
    reply = ns.router.call_name(dir, name, IfAbsent::kNoEntry, make, caller, &asked, &refusal);
  }
  unclean = (reply ? *reply : refusal).header.flags & wire::kReplyFlagUnclean;
  if (!reply && reply.error().code == ENOENT && missing) *missing = grant_of(refusal);
  if (!reply) return fail(reply.error());
  auto body = reply->body<wire::EntryBody>();
  if (!body) return fail(body.error());
  if (!is_name(*body, asked)) return fail(ENOENT);
  Resolved found = resolved_from(*body, asked);
  found.grant = grant_of(*reply);
  if (body->kind != wire::EntryKind::kStub) return found;
  found.stub = true;
  found.object = {body->link.object, body->link.handle};
  found.type = body->link.type;
  found.brick = ns.topology.ordinal_of(body->link.brick);
  if (body->link.state == wire::LinkState::kPending && !body->leaving) found.pending = body->link.txn;
  return found;
}

// What a transaction's record says of a name that is marked.
void lead_to(const Namespace& ns, const wire::Link& link, Resolved& found) {
  found.marked = true;
  found.stub = true;
  found.type = link.type;
  found.brick = ns.topology.ordinal_of(link.brick);
  found.object = {link.object, link.handle};
}

// What a marked name leads to, before the commit and after it. An exchange may have marked its new name too.
struct MarkedName {
  const wire::Link& before;
  const wire::Link& after;
};

MarkedName marked_name(const Txn& txn, const NodePtr& dir, std::string_view name) {
  const wire::TxnRecord& record = txn.record;
  const bool is_new = dir->id() == record.to.dir && name == txn.new_name;
  return is_new ? MarkedName{record.replaced, record.object} : MarkedName{record.object, record.replaced};
}

// The name carries a leaving mark. True: `found` has been put right; false: ask again. `unknown`: the transaction that
// has been met here and that nobody knows: it has ended, or has only begun, so that it is looked for twice.
Result<bool> resolve_mark(const Namespace& ns, const NodePtr& dir, std::string_view name, Resolved& found, Id& unknown,
                          const Caller& caller) {
  const Id txn_id = found.body.link.txn;
  const uint16_t decides = ns.topology.ordinal_of(found.body.link.brick);
  if (decides == 0) return ns.topology.fetch_map(found.authority).map([] { return false; });  // it has joined since
  auto txn = txn_behind_mark(ns, decides, txn_id, caller);
  if (!txn && txn.error().code != wire::kTxnUnknown) return fail(txn.error());
  if (!txn && std::exchange(unknown, txn_id) != txn_id) return false;
  if (!txn) return refuse(ns, dir, name, decides, txn_id, caller).map([] { return false; });
  switch (txn->record.state) {
    case wire::TxnState::kCommitted:
      if (txn->overdue(ns) && finish_committed(ns, *txn, unless_down(caller))) return false;
      // The record tells, also while a brick is down that has a part in the cleanup.
      if (txn->record.kind == wire::TxnKind::kExchange) {
        lead_to(ns, marked_name(*txn, dir, name).after, found);
        return true;
      }
      return fail(ENOENT);
    case wire::TxnState::kAborted:
      if (abort_prepared(ns, *txn, unless_down(caller))) return false;
      break;
    case wire::TxnState::kPrepared:
      if (txn->overdue(ns) && settle(ns, decides, txn_id, unless_down(caller))) return false;
      break;
  }
  found.marked = true;
  if (found.body.kind == wire::EntryKind::kStub) lead_to(ns, marked_name(*txn, dir, name).before, found);
  return true;
}

}  // namespace

Result<Resolved> resolve(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                         StandIn stand_in, Grant* missing, const MendOptions& mend) {
  if (auto good = wire::check_name(name); !good) return fail(good.error());
  bool asked_once_more = false;
  Id unknown;
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    bool unclean = false;
    auto found = ask_authority(ns, dir, name, caller, stand_in, missing, unclean);
    if (!found) {
      if (found.error().code != ENOENT) return found;
      const bool is_adopted = dir->record().epoch == 0;
      if (missing && (is_adopted || unclean)) *missing = {};
      auto elsewhere = is_adopted ? search(ns, dir, name, caller) : Searched::kNothing;
      if (elsewhere && *elsewhere != Searched::kLedTo)
        if (auto mended = mend_name(ns, dir, name, nullptr, unclean, mend, caller); mended != Searched::kNothing)
          elsewhere = mended;
      if (!elsewhere) return fail(elsewhere.error());
      if (*elsewhere == Searched::kNothing || (*elsewhere == Searched::kAskOnceMore && asked_once_more)) return found;
      asked_once_more |= *elsewhere == Searched::kAskOnceMore;
      continue;
    }
    if (!found->stub && found->is_directory() && (found->body.dir.role & wire::kRoleFound)) {
      const auto has_gone = gives_way_to_lost_home(ns.directories, dir, name, found->authority, found->body, caller);
      if (!has_gone) return fail(has_gone.error());
      if (*has_gone) continue;
      if (auto united = unite(ns, dir, name, found->object.id, caller); !united) return fail(united.error());
      continue;
    }
    if (found->body.leaving) {
      auto as_is = resolve_mark(ns, dir, name, *found, unknown, caller);
      if (!as_is) return fail(as_is.error());
      if (!*as_is) continue;
    }
    if (!found->pending.is_none()) {  // led to already; what is left of its cleanup is done by whoever comes late
      auto txn = txn_status(ns, found->authority, found->pending, caller);
      if (txn && txn->overdue(ns))
        if (auto done = settle(ns, found->authority, found->pending, unless_down(caller)); done) continue;
    }
    if (ns.topology.subvolume(found->brick) || ns.topology.is_gone(found->brick)) {
      const auto mended = mend_name(ns, dir, name, &*found, unclean, mend, caller);
      if (!mended) return fail(mended.error());
      if (*mended == Searched::kNothing) return found;
      continue;
    }
    // One that has joined since: who leads to it knows the newer map.
    if (auto newer = ns.topology.fetch_map(found->authority); !newer) return fail(newer.error());
  }
  return fail(EIO);
}

Result<wire::EntryBody> object_behind(const Namespace& ns, const NodePtr& dir, std::string_view name,
                                      const Resolved& name_is, const Caller& caller, Grant* grant,
                                      uint32_t getattr_flags) {
  const auto answered = [grant](const wire::Reply& reply) {
    if (grant) *grant = grant_of(reply);
    return reply.body<wire::EntryBody>();
  };
  if (name_is.is_directory()) {
    const Id& id = name_is.object.id;
    const wire::Request request(wire::Op::kDirGet, wire::DirBody{by_id(id)});
    auto reply = call_home(ns.directories, name_is.brick, id, request, caller, {dir, std::string(name)});
    if (reply) return answered(*reply);
    return fail(is_gone(reply.error()) ? ESTALE : reply.error().code);
  }
  if (name_is.object.handle.size != 0) {
    const wire::ObjectBody body{name_is.object, 0, getattr_flags};
    auto reply = ns.rpc.call(name_is.brick, wire::Request(wire::Op::kGetattr, body), caller);
    if (reply) return answered(*reply);
    if (reply.error().code != wire::kStaleHandle && reply.error().code != wire::kDirAbsent) return fail(reply.error());
  }
  auto reply = ns.router.call_dir(
      name_is.brick, dir, IfAbsent::kNoEntry, [&](const wire::DirRef& ref) { return ask_name(ref, name); }, caller);
  if (!reply) return fail(reply.error().code == ENOENT ? ESTALE : reply.error().code);
  auto body = answered(*reply);
  if (body && (body->kind != wire::EntryKind::kObject || body->object.id != name_is.object.id)) return fail(ESTALE);
  return body;
}

namespace {

// A directory whose home is down, as its backup knows it.
Result<wire::EntryBody> backup_of(const Namespace& ns, const Resolved& found, const Caller& caller) {
  std::vector<uint16_t> others = ns.topology.all_ordinals();
  std::erase(others, found.brick);
  const wire::DirBody ask{by_id(found.object.id)};
  const auto make = [&ask](uint16_t) { return wire::Request(wire::Op::kDirGet, ask); };
  for (const Answer& answer : ns.rpc.ask(others, make, caller)) {
    if (!answer.status) continue;
    const auto body = answer.reply.body<wire::EntryBody>();
    if (body && (body->dir.role & wire::kRoleBackup) && body->dir.home == found.brick) return *body;
  }
  return fail(EHOSTDOWN);
}

Result<wire::EntryBody> behind_stub(const Namespace& ns, const NodePtr& dir, std::string_view name,
                                    const Resolved& found, const Caller& caller, Grant& grant) {
  if (found.is_directory() && ns.topology.dir_copies() > 1) {
    const Caller quick = unless_down(caller);
    auto behind = object_behind(ns, dir, name, found, quick, &grant);
    if (behind || behind.error().code != EHOSTDOWN) return behind;
    grant = {};
    if (auto copy = backup_of(ns, found, quick)) return copy;
  }
  return object_behind(ns, dir, name, found, caller, &grant);
}

}  // namespace

Result<Entry> entry_of(const Namespace& ns, const NodePtr& dir, std::string_view name, const Resolved& found,
                       const Caller& caller) {
  wire::EntryBody body = found.body;
  Grant grant = found.grant;
  if (found.stub) {
    auto behind = behind_stub(ns, dir, name, found, caller, grant);
    if (!behind) return fail(behind.error());
    body = *behind;
  }
  auto entry = ns.cache.entry_from(body, dir, name, found.brick, grant);
  ns.look_ahead.forget(dir, name);  // a page that has it may have come meanwhile
  // Not the object's grant, also where a stub leads to its own brick: that is of attributes alone.
  if (entry && found.stub)
    entry->name_grant = !found.marked && found.grant.brick == found.authority ? found.grant : Grant{};
  if (!entry || !entry->node->is_directory()) return entry;
  auto attr = merge_directory(ns, entry->node, body, caller, entry->attr_grants);
  if (!attr) return fail(attr.error());
  entry->attr = *attr;
  return entry;
}

Result<Entry> lookup_at_bricks(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                               Grant* missing) {
  std::pair<Id, Id> dangling;  // object and transaction of the stub that led to nothing in the last try
  for (int tries = 0; tries < kStaleStubsMax; ++tries) {
    Grant absent;
    const uint64_t changes = dir->directory().changes.count();
    auto found = resolve(ns, dir, name, caller, StandIn::kWillDo, &absent);
    if (!found && found.error().code == ENOENT) {
      ns.cache.recent_names.note_missing(dir, name, absent, changes);
      ns.cache.entries.forget(dir, name);  // whatever is still being recalled
    }
    if (missing) *missing = absent;
    if (!found) return fail(found.error());
    ns.cache.recent_names.note(dir, name, *found, found->grant);
    auto entry = entry_of(ns, dir, name, *found, caller);
    if (entry && found->pending.is_none()) ns.cache.entries.note(dir, name, *entry);
    else if (entry) ns.cache.entries.note_attr(*entry);
    if (entry || entry.error().code != ESTALE) return entry;
    // Operations take the stub away, or mark it, before the object goes. Only a search may leave a stub for a moment
    // that leads to nothing (take_back_if_gone()), so that is given all tries but two.
    const bool is_at_rest = found->stub && !found->marked && found->pending.is_none();
    const std::pair<Id, Id> stub = is_at_rest ? std::pair(found->object.id, found->body.link.txn) : std::pair<Id, Id>();
    const bool may_be_searched = dir->record().epoch == 0 || ns.topology.is_any_unclean();
    if (std::exchange(dangling, stub) == stub && is_at_rest && (!may_be_searched || tries >= kStaleStubsMax - 2)) {
      entry = lost_entry(ns, dir, name, *found, caller);
      if (entry || entry.error().code != ESTALE) return entry;
    }
    // Behind a rename that is not cleaned up, the object may still lie under its old path without a good handle.
    if (!found->pending.is_none())
      if (auto done = settle(ns, found->authority, found->pending, caller);
          !done && done.error().code != wire::kTxnUnknown)
        return fail(done.error());
  }
  return fail(EIO);  // a stub that leads to nothing: lost, but never "no such file"
}

namespace {

// The word of whoever would be asked for the name that it is missing, without asking.
std::optional<Grant> known_to_be_missing(const Namespace& ns, const NodePtr& dir, std::string_view name) {
  const uint16_t authority = ns.topology.hashed(dir, name);
  const Grant listed = dir->directory().names.grant_of_missing(name, authority);
  if (listed.may_be_kept && Grants::Delivery(ns.coherence.grants()).seconds(dir->id(), {&listed, 1}) > 0) return listed;
  const std::vector<Grant> grants = dir->directory().names.grants_of_missing(name);
  if (grants.empty()) return std::nullopt;
  for (const uint16_t ordinal : set_of(dir))
    if (std::none_of(grants.begin(), grants.end(), [&](const Grant& grant) { return grant.brick == ordinal; }))
      return std::nullopt;  // it has been made there since
  if (Grants::Delivery(ns.coherence.grants()).seconds(dir->id(), grants) == 0) return std::nullopt;
  const auto own =
      std::find_if(grants.begin(), grants.end(), [&](const Grant& grant) { return grant.brick == authority; });
  return own != grants.end() ? *own : grants.front();  // home's, which it takes back before the set grows
}

// The answer to a lookup, ENOENT too. Empty: a brick has to be asked.
std::optional<Result<Entry>> from_memory(const Namespace& ns, const NodePtr& dir, std::string_view name,
                                         Grant* missing) {
  const uint64_t changes = dir->directory().changes.count();
  if (const auto known = known_to_be_missing(ns, dir, name)) {
    ns.cache.recent_names.note_missing(dir, name, *known, changes);
    if (missing) *missing = *known;
    return fail(ENOENT);
  }
  if (auto known = ns.cache.entries.find(dir, name)) return std::move(*known);
  if (auto known = ns.look_ahead.take(dir, name)) return std::move(*known);
  return std::nullopt;
}

}  // namespace

Result<Entry> lookup(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                     Grant* missing) {
  if (auto good = wire::check_name(name); !good) return fail(good.error());
  auto found = from_memory(ns, dir, name, missing);
  if (!found && ns.look_ahead.fetch_part(dir, name, caller)) found = from_memory(ns, dir, name, missing);
  if (!found) {
    found = lookup_at_bricks(ns, dir, name, caller, missing);
    ns.look_ahead.asked(dir, *found, caller.pid);
  }
  if (!*found && missing && missing->brick != ns.topology.hashed(dir, name)) *missing = {};
  return std::move(*found);
}

}  // namespace voldfs::dht
