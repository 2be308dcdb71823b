#include "dht/rebalance/departure.h"

#include <nlohmann/json.hpp>

#include "dht/names/brick_sync.h"
#include "dht/rebalance/brick_walk.h"
#include "dht/rebalance/directory_copies.h"
#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

constexpr size_t kTimesTogether = 1'024;

// Adoption can give a brick a further directory after its mover has completed. Returns whether the brick has none.
Result<bool> has_only_flipped_homes(TaskRun& run, SubvolumeId brick) {
  bool has_only = true;
  const auto walked = each_directory_page(run, brick, {}, [&](std::span<const Id> ids) {
    StepPlan plan;
    for (const Id& id : ids) {
      plan.add(brick, wire::Step::kRecordGet, {wire::bytes_of(id)}, [&](const StepPlan::Outcome& outcome) {
        const auto record = value_of<wire::DirRecord>(outcome);
        const bool is_home = record && (record->role & (wire::kRoleHome | wire::kRoleFound)) == wire::kRoleHome;
        has_only &= !is_home || record->epoch >= run.layout.epoch();
      });
    }
    return run.coordinator.run(plan).and_then([&] { return run.checkpoint(); });
  });
  return walked.map([&] { return has_only; });
}

// A copy has the home that it was last told of, which is the present one for a member.
Result<void> pass_on_times(TaskRun& run, bool& is_still_home) {
  StepPlan plan;
  size_t count = 0;
  Result<void> all;
  const auto send = [&] { return run.coordinator.run(std::exchange(plan, {})).and_then([&] { return all; }); };
  const auto walked = each_own_directory(run, {}, [&](const Id& id) -> Result<void> {
    wire::EntryBody copy{};
    if (const auto dir = own_directory(run, id, copy); !dir)
      return dir.error().code == ENOENT ? Result<void>() : fail(dir.error());
    is_still_home |= (copy.dir.role & wire::kRoleHome) != 0;
    if (!(copy.dir.role & wire::kRoleMember) || !copy.dir.set.has(run.own) || run.ns.topology.is_gone(copy.dir.home))
      return {};

    const wire::DirAfter times{id, copy.attr, 0, copy.dir.times_change};
    plan.add(copy.dir.home, wire::Step::kTakeTimes, {wire::bytes_of(times)}, [&all](const StepPlan::Outcome& taken) {
      if (!taken && !is_gone(taken.error())) all = fail(taken.error());
    });
    return ++count % kTimesTogether == 0 ? send() : Result<void>();
  });
  if (auto sent = walked.and_then(send); !sent) return sent;
  Coordinator::Keys nothing;  // a hold syncs its brick
  for (const SubvolumeId brick : all_bricks(run)) nothing[brick] = {};
  return run.coordinator.hold(nothing);
}

}  // namespace

Result<bool> have_others_flipped(TaskRun& run) {
  const auto make = [](SubvolumeId) { return wire::Request(wire::Op::kStatus); };
  for (const Answer& answer : run.ns.rpc.ask(run.ns.topology.all_ordinals(), make, run.caller)) {
    if (answer.ordinal == run.own) continue;
    if (!answer.status) return false;
    const auto* text = reinterpret_cast<const char*>(answer.reply.data.data());
    const auto status = nlohmann::json::parse(text, text + answer.reply.data.size(), nullptr, false);
    if (!status.is_object()) return fail(EPROTO);
    const Progress progress = Progress::parse(status.value("mover", nlohmann::json::object()).dump());
    if (progress.task != run.task.id || !progress.layouts_done) return false;
  }
  return true;
}

Result<bool> has_leftovers(TaskRun& run, Progress::Waiting& waiting) {
  Result<bool> has_any = false;
  StepPlan plan;
  plan.add(run.own, wire::Step::kLeftovers, [&](const StepPlan::Outcome& sentences) {
    if (!sentences) return void(has_any = fail(sentences.error()));
    for (const std::string_view sentence : wire::split_texts(*sentences)) waiting.add({}, std::string(sentence));
    has_any = !sentences->empty();
  });
  return run.coordinator.run(plan).and_then([&] { return has_any; });
}

Result<bool> depart(TaskRun& run, Progress::Waiting& waiting) {
  const auto has_any = has_leftovers(run, waiting);
  if (!has_any) return has_any;
  // A mount tries only once to free what it has replaced, and another brick may have been down then.
  if (*has_any) return free_replaced_files(run.ns, run.own, run.caller).map([] { return false; });
  bool is_needed = false;
  bool are_all_flipped = true;
  const auto done = run.coordinator.attempt_on(all_bricks(run), [&]() -> Result<void> {
    for (const SubvolumeId brick : all_bricks(run)) {
      const auto is_flipped = has_only_flipped_homes(run, brick);
      if (!is_flipped) return fail(is_flipped.error());
      are_all_flipped &= *is_flipped;
    }
    return pass_on_times(run, is_needed);
  });
  if (!done) return fail(done.error());
  if (is_needed) waiting.add({}, "The brick still has the authoritative record (home) of a directory.");
  if (!are_all_flipped)
    waiting.add({}, "A directory still has an older layout. If this persists, stop the removal and start it again.");
  return !is_needed && are_all_flipped;
}

}  // namespace voldfs::dht
