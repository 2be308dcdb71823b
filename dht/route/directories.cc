#include "dht/route/directories.h"

#include <algorithm>

#include "dht/node/refs.h"
#include "dht/route/lost_home.h"
#include "dht/util/by_id.h"

namespace voldfs::dht {

namespace {

wire::Request record_request(const Id& dir) { return wire::Request(wire::Op::kDirGet, wire::DirBody{by_id(dir)}); }

bool lacks_directory(const Error& error) { return error.code == wire::kDirAbsent || error.code == wire::kDirRemoved; }

Result<wire::DirRecord> record_from(const NodePtr& dir, const Result<wire::Reply>& reply) {
  if (!reply) return fail(lacks_directory(reply.error()) ? ENOENT : reply.error().code);
  const auto entry = reply->body<wire::EntryBody>();
  if (!entry) return fail(entry.error());
  dir->update_record(entry->dir);
  if (entry->dir.role & wire::kRoleHome) note_attr_from(dir, *reply, *entry);
  return entry->dir;
}

}  // namespace

void note_attr_from(const NodePtr& dir, const wire::Reply& reply, const wire::EntryBody& told) {
  dir->directory().attrs.note({age_of(reply), told.attr, told.dir.subdirectories, told.dir.times_change});
}

Result<NodePtr> Directories::find(const Id& id, const Caller& caller) {
  if (NodePtr node = nodes.find(id); node && node->is_directory() && node->record().home != 0) return node;
  const auto make = [&id](SubvolumeId) { return record_request(id); };
  const auto answers = rpc.ask(topology.all_ordinals(), make, caller);
  NodePtr node;
  Error why{ENOENT};
  for (const Answer& answer : answers) {
    if (!answer.status) {
      if (!lacks_directory(answer.status.error())) why = answer.status.error();
      continue;
    }
    const auto entry = answer.reply.body<wire::EntryBody>();
    if (!entry) return fail(entry.error());
    if (entry->dir.home == 0) continue;
    if (!node) node = nodes.get(id, wire::ObjectType::kDirectory);
    node->update_record(entry->dir);
    node->set_location({node->record().home, {}});
    if (entry->dir.role & wire::kRoleHome) return node;
  }
  if (!node) return fail(why);
  // Copies stand in while home is down. If home has answered, then the directory is removed and the copies have not
  // heard of it, or home has lost it.
  const auto is_not_at_home = [&](const Answer& answer) {
    return answer.ordinal == node->record().home && !answer.status && lacks_directory(answer.status.error());
  };
  if (std::none_of(answers.begin(), answers.end(), is_not_at_home)) return node;
  return home_record(node, caller).map([&](const wire::DirRecord&) { return node; });
}

Result<wire::DirRecord> Directories::fetch_record(const NodePtr& dir, const Caller& caller) {
  const wire::DirRecord known = dir->record();
  if (known.backup == 0) return home_record(dir, caller);
  auto reply = call_home(*this, known.home, dir->id(), record_request(dir->id()), unless_down(caller));
  if (!reply && reply.error().code == EHOSTDOWN) {
    reply = rpc.call(known.backup, record_request(dir->id()), unless_down(caller));
    if (!reply) return home_record(dir, caller);
  }
  return record_from(dir, reply);
}

Result<wire::DirRecord> Directories::home_record(const NodePtr& dir, const Caller& caller) {
  return record_from(dir, call_home(*this, dir->record().home, dir->id(), record_request(dir->id()), caller));
}

std::vector<SubvolumeId> Directories::holders_of(const wire::DirRecord& record, const Caller& caller) {
  wire::BrickSet holders = record.set;
  if (topology.is_unclean(record.home))
    for (const SubvolumeId ordinal : rpc.present_ordinals(caller)) holders.add(ordinal);
  return home_first(holders, record.home);
}

// The brick has a tombstone, or a removal is under way. Home's word counts.
Result<void> Directories::revive(const NodePtr& dir, SubvolumeId ordinal, Patience& patience, const Caller& caller) {
  // The member is asked first which removal it means. If home then says that the directory lives, that one has ended.
  wire::Reply refusal;
  if (ordinal != dir->record().home) static_cast<void>(rpc.call(ordinal, record_request(dir->id()), caller, &refusal));
  const auto record = home_record(dir, caller);
  if (!record) return fail(record.error());
  if (record->state == wire::DirState::kRemoving) {
    if (auto ended = end_removal_(dir, patience.waited_ms(), caller); !ended && ended.error().code != EBUSY)
      return ended;
  } else if (ordinal != record->home) {  // a member that has not heard of the cancellation
    const auto removal = refusal.body<wire::TxnRef>();
    const wire::RmdirBody cancel{{}, dir->id(), removal ? removal->txn : Id{}, wire::RemovePhase::kCancel, 0};
    const auto told = rpc.call(ordinal, wire::Request(wire::Op::kRmdir, cancel), caller);
    if (!told && !is_gone(told.error())) return fail(told.error());
  }
  return wait_busy(patience, caller);
}

}  // namespace voldfs::dht
