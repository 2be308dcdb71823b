#include "dht/rebalance/handover.h"

#include "dht/names/volume_lookup.h"
#include "dht/node/refs.h"
#include "dht/rebalance/brick_walk.h"
#include "dht/rebalance/directory_copies.h"
#include "dht/rebalance/record_room.h"
#include "dht/util/by_id.h"
#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

struct Handover {
  NodePtr dir, parent;  // no parent: the root
  std::string name;
  SubvolumeId home = 0, backup = 0;
};

// Home's path is a convenience, and may not be the directory's name.
Result<std::string> find_name(TaskRun& run, const NodePtr& dir, const NodePtr& parent, std::string name) {
  const auto leads_here = [&]() -> Result<bool> {
    const auto found = name.empty() ? fail(ENOENT) : resolve(run.ns, parent, name, run.caller);
    if (!found && found.error().code != ENOENT) return fail(found.error());
    return found && found->object.id == dir->id();
  };
  auto is_name = leads_here();
  for (const SubvolumeId brick : set_of(parent)) {
    if (!is_name || *is_name) break;
    const auto read =
        each_page(run, brick, parent->id(), WithAttributes::kNo, [&](std::span<const DirentView> page, bool) {
          for (const DirentView& entry : page)
            if (entry.header.id == dir->id() && run.ns.topology.hashed(parent, entry.name) == brick) name = entry.name;
          return Result<void>();
        });
    is_name = read.and_then(leads_here);
  }
  if (!is_name || !*is_name) return fail(is_name ? ENOLINK : is_name.error().code);
  return name;
}

Result<Handover> prepare_handover(TaskRun& run, const NodePtr& dir) {
  const auto exported = run.ns.rpc.call(run.own, wire::Request(wire::Op::kDirExport, by_id(dir->id())), run.caller);
  const auto entry = exported ? exported->body<wire::EntryBody>() : fail(exported.error());
  if (!entry) return fail(entry.error());
  const wire::DirRecord& record = entry->dir;
  Handover handover{dir, nullptr, {}, run.map->root_home, record.backup};
  if (dir->id() != kRootId) {
    auto parent = run.ns.directories.find(record.parent, run.caller);
    const auto above = parent ? run.ns.directories.home_record(*parent, run.caller) : fail(parent.error());
    if (!above) return fail(above.error().code == ENOENT ? ENOLINK : above.error().code);
    if (run.is_leaving(run.own) && above->epoch != run.layout.epoch()) return fail(EBUSY);
    auto name = find_name(run, dir, *parent, exported->name);
    if (!name) return fail(name.error());
    handover.parent = std::move(*parent);
    handover.name = std::move(*name);
    handover.home = run.is_leaving(run.own) ? run.layout.place(record.parent, handover.name) : run.own;
  }
  if (run.is_leaving(handover.backup) || handover.backup == handover.home)
    handover.backup = run.ns.topology.choose_backup(run.layout, record.parent, handover.name, handover.home);
  if (handover.home != run.own)
    if (auto made = run.ns.directories.materialize(dir, handover.home, run.caller); !made) return fail(made.error());
  return handover;
}

bool changes_name_entry(const TaskRun& run, const Handover& handover) {
  return handover.parent && handover.home != run.own;
}

// Under the holds: the name still leads to the directory from the new home.
Result<void> check_held_name(TaskRun& run, const Handover& handover) {
  Result<wire::EntryBody> entry;
  Result<wire::DirRecord> parent;
  StepPlan plan;
  plan.add(handover.home, wire::Step::kNameGet, {wire::bytes_of(handover.parent->id()), handover.name},
           store_in(entry));
  plan.add(handover.home, wire::Step::kRecordGet, {wire::bytes_of(handover.parent->id())}, store_in(parent));
  if (auto read = run.coordinator.run(plan); !read) return read;
  const bool holds = entry && entry->kind == wire::EntryKind::kStub && entry->object.id == handover.dir->id() &&
                     !entry->leaving && entry->link.state == wire::LinkState::kCommitted && parent &&
                     parent->epoch == run.layout.epoch();
  return holds ? Result<void>() : fail(EBUSY);
}

// Gives the new home and the new backup all that home has.
Result<void> update_successors(TaskRun& run, const Handover& handover) {
  const auto exported =
      run.ns.rpc.call(run.own, wire::Request(wire::Op::kDirExport, by_id(handover.dir->id())), run.caller);
  const auto entry = exported ? exported->body<wire::EntryBody>() : fail(exported.error());
  if (!entry) return fail(entry.error());
  if (handover.parent && entry->dir.parent != handover.parent->id()) return fail(EBUSY);
  for (const SubvolumeId brick : {handover.home, handover.backup}) {
    if (brick == 0 || brick == run.own) continue;
    wire::MaterializeBody body{entry->dir, entry->attr};
    body.record.role = brick == handover.home ? wire::kRoleMember : wire::kRoleBackup;
    body.record.subdirectories = body.record.grown = 0;
    const wire::Op op = handover.parent ? wire::Op::kMaterialize : wire::Op::kDirRefresh;
    if (const auto made =
            run.ns.rpc.call(brick, wire::Request(op, body, handover.name, {}, exported->data), run.caller);
        !made)
      return fail(made.error().code == wire::kDirAbsent ? EBUSY : made.error().code);
  }
  return {};
}

// The new home comes first, so that there is one at every moment.
void plan_handover(const TaskRun& run, const Handover& handover, DirectoryCopies copies, MoverJournal& journal) {
  const uint32_t generation = wire::age_of_record(copies.record).first + 1;
  const wire::RecordStep step{handover.dir->id(), copies.record.epoch, generation, handover.home, handover.backup, 0};
  if (handover.backup != 0) copies.bricks.insert(handover.backup);
  copies.bricks.insert(handover.home);
  for (const SubvolumeId brick : copies.bricks)
    journal.add(brick == handover.home ? 0 : 1, brick, wire::Step::kSetRecord, wire::bytes_of(step));
  if (!changes_name_entry(run, handover)) return;
  const wire::SubdirectoryStep name{handover.parent->id(), handover.dir->id(), run.ns.topology.brick_id(handover.home)};
  journal.add(0, handover.home, wire::Step::kPromote, wire::bytes_of(name), handover.name);
}

Error as_handover_error(const Error& error) {
  return is_gone(error) ? Error(ENOENT) : error.is_errno() ? error : Error(EBUSY);
}

Result<void> hold_and_hand_over(TaskRun& run, std::span<Result<Handover>> all) {
  std::vector<Result<Handover>*> held;
  std::vector<NodePtr> dirs;
  for (Result<Handover>& each : all)
    if (each) held.push_back(&each), dirs.push_back(each->dir);
  if (held.empty()) return {};
  Coordinator::Keys keys = directory_keys(run, dirs);
  for (const Result<Handover>* each : held) {
    const Handover& handover = **each;
    if (!changes_name_entry(run, handover)) continue;
    keys[handover.home].push_back({handover.parent->id(), wire::HoldKind::kParent});
    keys[handover.home].push_back({wire::name_hold_id(handover.parent->id(), handover.name), wire::HoldKind::kName});
  }
  const auto copies = run.coordinator.hold(keys).and_then([&] { return complete_copies(run, dirs); });
  if (!copies) return fail(copies.error());
  MoverJournal journal;
  for (size_t i = 0; i < held.size(); ++i) {
    const Handover& handover = **held[i];
    const auto ready = (*copies)[i]
                           .and_then([&](const auto&) {
                             return changes_name_entry(run, handover) ? check_held_name(run, handover) : Result<void>();
                           })
                           .and_then([&] { return update_successors(run, handover); });
    if (ready) plan_handover(run, handover, *(*copies)[i], journal);
    else *held[i] = fail(ready.error());
  }
  return run.coordinator.sync().and_then([&] { return run.coordinator.commit(std::move(journal)); });
}

}  // namespace

bool needs_handover(const TaskRun& run, const wire::DirRecord& record) {
  if (record.id != kRootId) return run.is_leaving(record.home) || run.is_leaving(record.backup);
  // The map names the root's next home once that brick has been made.
  return !run.is_leaving(run.map->root_home) && (record.home != run.map->root_home || run.is_leaving(record.backup));
}

Result<std::vector<Result<void>>> hand_over_directories(TaskRun& run, std::span<const NodePtr> dirs) {
  std::vector<Result<Handover>> all;
  const auto done = run.coordinator.attempt_on(all_bricks(run), [&]() -> Result<void> {
    auto room = RecordRoom::ask(run, all_bricks(run));
    if (!room) return fail(room.error());
    for (const NodePtr& dir : dirs)
      all.push_back(room->take_directory().and_then([&] { return prepare_handover(run, dir); }));
    return hold_and_hand_over(run, all);
  });
  if (!done) return fail(done.error());
  std::vector<Result<void>> results;
  results.reserve(all.size());
  for (const Result<Handover>& each : all)
    results.push_back(each ? Result<void>() : fail(as_handover_error(each.error())));
  return results;
}

}  // namespace voldfs::dht
