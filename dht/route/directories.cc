#include "dht/route/directories.h"

#include <algorithm>

#include "dht/node/refs.h"
#include "dht/route/lost_home.h"
#include "dht/util/by_id.h"
#include "dht/cache/merged_attr.h"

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

bool Directories::is_record_current(const NodePtr& dir) const {
  return known_attr(coherence_.grants(), dir, dir->record().home).has_value();
}

Result<void> Directories::learn_epoch(const NodePtr& dir, SubvolumeId ordinal, const wire::Reply& refusal,
                                      const Caller& caller) {
  if (refusal.header.map_version > topology.map()->version)
    if (auto newer = topology.fetch_map(ordinal); !newer) return newer;
  // Home may take the epoch a moment later than this member.
  if (const auto told = refusal.body<wire::DirBody>(); told && told->dir.id == dir->id())
    dir->raise_epoch(told->dir.epoch);
  return fetch_record(dir, caller).map([](const wire::DirRecord&) {});
}

Result<SubvolumeId> Directories::search_new_home(SubvolumeId former, const Id& id, const Caller& caller) {
  std::optional<wire::DirRecord> newest;
  const auto make = [&id](SubvolumeId) { return record_request(id); };
  const auto has_newer = [&](const std::vector<Answer>& answers) -> Result<bool> {
    Result<bool> all = false;
    for (const Answer& answer : answers) {
      const auto copy = answer.status ? answer.reply.body<wire::EntryBody>() : fail(answer.status.error());
      if (!copy && !lacks_directory(copy.error())) all = fail(copy.error());
      if (copy && (!newest || wire::age_of_record(copy->dir) > wire::age_of_record(*newest))) newest = copy->dir;
    }
    return newest && newest->home != former ? true : all;
  };
  auto found = has_newer(rpc.ask(topology.all_ordinals(), make, unless_down(caller)));
  if (!found && topology.is_gone(former)) found = has_newer(rpc.ask(topology.all_ordinals(), make, caller));
  if (!found && topology.is_gone(former)) return fail(found.error());
  if (!found || !*found) return 0;
  if (const NodePtr node = nodes.find(id)) node->update_record(*newest);
  return newest->home;
}

Result<wire::Reply> Directories::follow_home(SubvolumeId home, const Id& id, const wire::Request& request,
                                             const Caller& caller, wire::Reply* refusal) {
  wire::Reply own_refusal;
  if (!refusal) refusal = &own_refusal;
  uint32_t generation = wire::kFirstGeneration;
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    auto reply = rpc.call(home, request, caller, refusal);
    const int code = reply ? 0 : reply.error().code;
    if (code == wire::kDirAbsent && topology.map()->task) {
      const auto found = search_new_home(home, id, caller);
      if (!found) return fail(found.error());
      if (*found == 0) return reply;
      home = *found;
      continue;
    }
    const auto told = reply                  ? reply->body<wire::EntryBody>()
                      : code == wire::kMoved ? refusal->body<wire::EntryBody>()
                                             : fail(code);
    if (!told || told->dir.id != id || told->dir.home == home) return reply;
    // While a handover is applied, the former home and the new one may each name the other for reads.
    if (reply && told->dir.home_generation <= generation) return reply;
    if (const NodePtr node = nodes.find(id)) node->update_record(told->dir);
    generation = told->dir.home_generation;
    home = told->dir.home;
  }
  return fail(EIO);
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
