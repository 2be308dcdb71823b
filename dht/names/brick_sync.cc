#include "dht/names/brick_sync.h"

#include <algorithm>
#include <set>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/disk/disk_health.h"
#include "brick/wire/barriers.h"
#include "dht/names/object_path.h"
#include "dht/names/settle.h"

namespace voldfs::dht {
namespace {

std::vector<Answer> ask_to_sync(Rpc& rpc, std::vector<SubvolumeId> bricks, const Caller& caller, const Id& file) {
  const auto make = [&](SubvolumeId) { return wire::Request(wire::Op::kSyncNames, wire::SyncNamesBody{file}); };
  return rpc.ask(std::move(bricks), make, caller);
}

bool has_nothing_to_sync(const Error& error) { return error.code == ENOSYS || error.code == wire::kDirAbsent; }

Result<wire::SyncNamesReply> sync_reply_of(const Answer& answer) {
  if (answer.status) return answer.reply.body<wire::SyncNamesReply>();
  if (has_nothing_to_sync(answer.status.error())) return wire::SyncNamesReply{UINT64_MAX, 0};
  return fail(answer.status.error());
}

// A new file's data is written when it takes its place. The renames that are under way may not have come that far.
Result<void> sync_successors(const Namespace& ns, SubvolumeId authority, const Caller& caller) {
  const auto txns = transactions_at(ns, authority, caller);
  if (!txns) return ns.topology.is_gone(authority) ? Result<void>() : fail(txns.error());
  for (const Txn& txn : *txns) {
    const wire::Link& file = txn.record.object;
    if (txn.record.replaced.object.is_none() || file.type != wire::ObjectType::kFile) continue;
    const SubvolumeId brick = ns.topology.ordinal_of(file.brick);
    const auto placed = entry_at(ns, brick, txn.record.to.dir, txn.new_name, caller);
    if (placed && placed->kind == wire::EntryKind::kObject && placed->object.id == file.object) continue;
    const wire::IoBody body{{file.object, file.handle}, 0, wire::kFsyncDataOnly, 0, 0, 0};
    const auto synced = ns.rpc.call(brick, wire::Request(wire::Op::kFsync, body), caller);
    if (!synced && is_unreadable(synced.error())) return fail(synced.error());  // or it has gone, or its brick is down
  }
  return {};
}

// False also while a brick cannot be asked.
bool are_all_scrubbed(const Namespace& ns, const Caller& caller) {
  const Id no_file = Id::random();  // so that nobody syncs
  const auto answers = ask_to_sync(ns.rpc, ns.topology.all_ordinals(), unless_down(caller), no_file);
  return std::ranges::all_of(answers, [](const Answer& answer) {
    const auto told = sync_reply_of(answer);
    return told && told->owes_scrub == 0;
  });
}

std::vector<Id> replaced_within(std::span<const Replacement> replacements, uint64_t age_max_ms) {
  const int64_t now_ms = boottime_ms();
  std::vector<Id> files;
  for (const auto& [old_file, begun_ms] : replacements)
    if (begun_ms && std::cmp_less(now_ms - *begun_ms, age_max_ms)) files.push_back(old_file);
  return files;
}

}  // namespace

Result<void> sync_bricks(Rpc& rpc, std::vector<SubvolumeId> bricks, const Caller& caller, const Id& file) {
  std::erase(bricks, 0);
  for (const Answer& answer : ask_to_sync(rpc, std::move(bricks), caller, file))
    if (!answer.status && !has_nothing_to_sync(answer.status.error())) return answer.status;
  return {};
}

Result<void> free_replaced_files(const Namespace& ns, SubvolumeId holder, const Caller& caller,
                                 std::span<const Replacement> own) {
  const auto send = [&](const wire::ReplacedBody& body, std::span<const Id> only = {}) {
    const wire::Request request(wire::Op::kReplacedFree, body, {}, {}, std::as_bytes(only));
    const auto reply = ns.rpc.call(holder, request, caller);
    return reply ? reply->body<wire::ReplacedBody>() : fail(reply.error());
  };
  const auto awaited = send({});
  if (!awaited) return has_nothing_to_sync(awaited.error()) ? Result<void>() : fail(awaited.error());

  // Ordinal 0 stands for a brick that the holder's map did not have yet.
  std::vector<SubvolumeId> bricks = awaited->bricks.has(0) ? ns.topology.all_ordinals() : std::vector<SubvolumeId>();
  for (SubvolumeId ordinal = 1; ordinal <= wire::kOrdinalMax; ++ordinal)
    if (awaited->bricks.has(ordinal)) bricks.push_back(ordinal);
  if (bricks.empty()) return {};

  const size_t count = std::set(bricks.begin(), bricks.end()).size();
  std::erase_if(bricks, [&](SubvolumeId brick) { return !sync_successors(ns, brick, caller); });

  wire::ReplacedBody synced{awaited->ticket, UINT64_MAX, {}};
  size_t synced_count = 0;
  bool is_scrub_owed = false;
  for (const Answer& answer : ask_to_sync(ns.rpc, bricks, caller, {})) {
    const auto told = sync_reply_of(answer);
    if (!told) continue;
    ++synced_count;
    is_scrub_owed |= told->owes_scrub != 0;
    synced.bricks.add(answer.ordinal);
    synced.age_max_ms = std::min(synced.age_max_ms, told->whole_for_ms);
  }
  if (synced_count == count) synced.bricks.add(0);

  // The holder knows when a file lost its name, but a rename that the power cut interrupted may get that far later.
  const std::vector<Id> only = is_scrub_owed ? replaced_within(own, synced.age_max_ms) : std::vector<Id>();
  if (is_scrub_owed && only.empty()) return {};
  auto freed = send(synced, only);

  // An older file's successor may have been lost, after it was itself replaced by a file of any brick. Only the scrub
  // of that brick tells whether the name needs the old file.
  if (freed && freed->age_max_ms >= synced.age_max_ms && are_all_scrubbed(ns, caller))
    freed = send({synced.ticket, UINT64_MAX, synced.bricks});
  return freed.map([](const wire::ReplacedBody&) {});
}

}  // namespace voldfs::dht
