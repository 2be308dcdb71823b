#include "dht/rebalance/flip.h"

#include <chrono>
#include <deque>
#include <thread>

#include "brick/base/clock.h"
#include "dht/names/settle.h"
#include "dht/node/refs.h"
#include "dht/rebalance/brick_walk.h"
#include "dht/rebalance/directory_copies.h"
#include "dht/rebalance/record_room.h"
#include "dht/rebalance/shadows.h"
#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

constexpr size_t kFewChanges = 256;  // are left for the time in which clients wait
constexpr int kCatchUpRoundsMax = 64, kRoundsAtFullSpeed = 40, kHeldRoundsMax = 64;
// New listings wait while older ones end: for a second, and longer in a large directory.
constexpr int64_t kListingsWaitMs = 1'000, kNamesListedPerMs = 50, kListingsWaitMaxMs = 30'000;
constexpr std::chrono::milliseconds kListingsPoll{20};

struct Flipping {
  Flipping(TaskRun& run, const NodePtr& node, const Layout& old)
      : dir(node), epoch(old.epoch()), shadows(run, node, old) {}

  const NodePtr dir;
  const uint32_t epoch;
  Shadows shadows;
  int64_t names = 0;
  Result<void> result;
};

// While it lives, the mount ends every transaction that it meets.
class Impatience {
 public:
  explicit Impatience(Components& volume) : volume_(volume), before_(volume.settle_after_ms.exchange(0)) {}
  ~Impatience() { volume_.settle_after_ms = before_; }
  Impatience(const Impatience&) = delete;
  Impatience& operator=(const Impatience&) = delete;

 private:
  Components& volume_;
  const uint32_t before_;
};

class Flip {
 public:
  Flip(TaskRun& run, std::span<const NodePtr> dirs) : run_(run), bricks_(all_bricks(run)) {
    for (const NodePtr& dir : dirs) all_.emplace_back(run, dir, *run.map->layout(dir->record().epoch));
  }

  Result<void> carry_out() {
    return run_.coordinator.attempt_on(bricks_, [this] {
      if (auto checked = check_room_for_records(); !checked || remaining().empty()) return checked;
      return watch()
          .and_then([this] { return compare_all(); })
          .and_then([this] { return catch_up(); })
          .and_then([this] { return check_room_for_records(); })  // the subdirectories are known now
          .and_then([this] { return await_listings(); })
          .and_then([this] { return hold_and_commit(); });
    });
  }

  std::vector<Result<void>> results() const {
    std::vector<Result<void>> results;
    results.reserve(all_.size());
    for (const Flipping& each : all_) results.push_back(each.result);
    return results;
  }

 private:
  std::vector<Flipping*> remaining() {
    std::vector<Flipping*> left;
    for (Flipping& each : all_)
      if (each.result) left.push_back(&each);
    return left;
  }

  // One directory's trouble does not end the others' flips.
  static Result<void> note(Flipping& flipping, const Result<void>& done) {
    if (done) return {};
    const int code = done.error().code;
    if (code == ECANCELED || code == EHOSTDOWN || code == wire::kGrace) return done;
    const bool is_busy = code == ESTALE || code == wire::kHeld || code == wire::kOtherId || code == wire::kLeaving;
    flipping.result = fail(is_gone(done.error()) ? ENOENT : is_busy ? EBUSY : code);
    return {};
  }

  Result<void> check_room_for_records() {
    auto room = RecordRoom::ask(run_, bricks_);
    if (!room) return fail(room.error());
    for (Flipping* each : remaining()) {
      RecordRoom::Records names;
      for (const auto& [name, subdirectory] : each->shadows.subdirectories())
        for (const SubvolumeId brick : {subdirectory.from, subdirectory.to}) names[brick] += RecordRoom::kOfName;
      each->result = room->take_directory().and_then([&] { return room->take(names); });
    }
    return {};
  }

  Result<void> watch() {
    StepPlan plan;
    Result<void> watched;
    for (const SubvolumeId brick : bricks_) {
      for (Flipping& each : all_) {
        plan.add(brick, wire::Step::kWatch, {wire::bytes_of(each.dir->id())},
                 [&each, &watched](const StepPlan::Outcome& outcome) {
                   if (outcome) return;
                   // The replicas of one directory may differ.
                   (outcome.error().code == EIO || outcome.error().code == EBUSY ? each.result : watched) =
                       fail(outcome.error());
                 });
        // A home that was rebuilt from an older copy would take that brick's names for leftovers.
        plan.add(brick, wire::Step::kRecordGet, {wire::bytes_of(each.dir->id())},
                 [&each](const StepPlan::Outcome& outcome) {
                   const auto copy = value_of<wire::DirRecord>(outcome);
                   if (copy && copy->epoch > each.epoch && (copy->role & wire::kRoleMember))
                     each.result = fail(EUCLEAN);
                 });
      }
    }
    return run_.coordinator.run(plan).and_then([&] { return watched; });
  }

  // The set is read after the watch has begun, so each name is either listed or logged. The newest bricks come first,
  // before they have got shadows to list.
  Result<void> compare(Flipping& flipping) {
    wire::EntryBody home{};
    if (const auto dir = own_directory(run_, flipping.dir->id(), home); !dir) return fail(dir.error());
    std::vector<SubvolumeId> members = home_first(home.dir.set, run_.own);
    std::ranges::sort(members, std::greater());
    for (const SubvolumeId brick : members) {
      auto compared = each_page(run_, brick, flipping.dir->id(), WithAttributes::kNo,
                                [&](std::span<const DirentView> page, bool is_last) {
                                  flipping.names += static_cast<int64_t>(page.size());
                                  run_.progress.scanned += page.size();
                                  std::vector<std::string> names;
                                  for (const DirentView& entry : page)
                                    if (flipping.shadows.involves(brick, entry.name)) names.emplace_back(entry.name);
                                  if (auto done = flipping.shadows.compare(names); !done || is_last) return done;
                                  return catch_up();
                                });
      if (!compared) return compared;
    }
    return {};
  }

  Result<void> compare_all() {
    for (Flipping* each : remaining())
      if (auto done = run_.checkpoint().and_then([&] { return note(*each, compare(*each)); }); !done) return done;
    return {};
  }

  // Returns how many names the logs have had. `delay_ms`: for further changes.
  Result<size_t> compare_changes(uint32_t delay_ms) {
    std::map<Flipping*, std::set<std::string>> changed;
    StepPlan plan;
    size_t count = 0;
    for (Flipping* each : remaining()) {
      for (const SubvolumeId brick : bricks_) {
        plan.add(brick, wire::Step::kTakeChanges, {wire::bytes_of(wire::PollStep{each->dir->id(), delay_ms, 0})},
                 [&, each](const StepPlan::Outcome& names) {
                   if (!names) return void(each->result = fail(EBUSY));
                   for (const std::string_view name : wire::split_texts(*names)) changed[each].emplace(name), ++count;
                 });
      }
    }
    if (auto taken = run_.coordinator.run(plan); !taken) return fail(taken.error());
    for (const auto& [each, names] : changed) {
      if (!each->result) continue;
      if (auto done = note(*each, each->shadows.compare(std::vector(names.begin(), names.end()))); !done)
        return fail(done.error());
    }
    return count;
  }

  // A full log takes some rounds to empty. If that is not enough, changes are slowed until the next call.
  Result<void> catch_up() {
    for (int round = 0; round < kCatchUpRoundsMax; ++round) {
      const auto count = compare_changes(static_cast<uint32_t>(std::max(round - kRoundsAtFullSpeed, 0)));
      if (!count) return fail(count.error());
      if (*count <= kFewChanges) return {};
    }
    return fail(EBUSY);
  }

  // Pauses the listings of the remaining directories, and of no others. Returns those that a mount still lists.
  Result<std::vector<Id>> pause_listings() {
    std::vector<Id> ids;
    for (const Flipping* each : remaining()) ids.push_back(each->dir->id());
    Result<std::vector<Id>> listed;
    StepPlan plan;
    plan.add(run_.own, wire::Step::kPauseListings, {.data = std::as_bytes(std::span(ids))},
             [&](const StepPlan::Outcome& outcome) { listed = outcome.and_then(wire::parse_array<Id>); });
    return run_.coordinator.run(plan).and_then([&] { return listed; });
  }

  Result<void> await_listings() {
    const int64_t wait_ms = std::min(kListingsWaitMs + all_.front().names / kNamesListedPerMs, kListingsWaitMaxMs);
    for (const int64_t until_ms = boottime_ms() + (all_.size() == 1 ? wait_ms : 0);;) {
      const auto listed = pause_listings();
      if (!listed) return fail(listed.error());
      if (listed->empty()) return {};
      if (boottime_ms() >= until_ms) {
        for (Flipping& each : all_)
          if (std::ranges::find(*listed, each.dir->id()) != listed->end()) each.result = fail(ETXTBSY);
        return {};
      }
      std::this_thread::sleep_for(kListingsPoll);
      if (auto caught = catch_up(); !caught) return caught;
    }
  }

  // Transactions on names that keep their authority can go on after the flip. Returns whether there were others.
  Result<bool> settle_transactions() {
    const std::vector<Flipping*> left = remaining();
    bool has_met_any = false;
    for (const SubvolumeId brick : bricks_) {
      const auto txns = transactions_at(run_.ns, brick, run_.caller);
      if (!txns) return fail(txns.error());
      for (const Txn& txn : *txns) {
        for (Flipping* each : left) {
          const bool is_involved = (txn.record.to.dir == each->dir->id() && each->shadows.is_moving(txn.new_name)) ||
                                   (txn.record.from.dir == each->dir->id() && each->shadows.is_moving(txn.old_name));
          if (!is_involved || !each->result) continue;
          has_met_any = true;
          // EBUSY: its driver has just committed it in a directory that is not held. The next round completes it.
          const auto ended = settle(run_.ns, brick, txn.record.txn, run_.caller);
          if (ended || ended.error().code == wire::kTxnUnknown || ended.error().code == EBUSY) continue;
          if (auto noted = note(*each, ended); !noted) return fail(noted.error());
        }
      }
    }
    return has_met_any;
  }

  // Returns whether anything has changed since the holds were synced.
  Result<bool> compare_last() {
    const Impatience impatience(run_.volume);
    for (int round = 0; round < kHeldRoundsMax; ++round) {
      const auto has_settled = settle_transactions();
      const auto count = has_settled ? compare_changes(0) : fail(has_settled.error());
      if (!count) return fail(count.error());
      bool is_at_rest = !*has_settled && *count == 0;
      for (Flipping* each : remaining()) {
        if (!each->shadows.has_put_off()) continue;
        is_at_rest = false;
        if (auto done = note(*each, each->shadows.compare_put_off(true)); !done) return fail(done.error());
        if (round >= kRetriesMax && each->shadows.has_put_off()) each->result = fail(EBUSY);
      }
      if (is_at_rest) return round != 0;
    }
    return fail(EBUSY);
  }

  // A brick gains its names before any brick takes the epoch, and loses them after it has. So every lookup finds them.
  void plan_switch(const Flipping& flipping, const DirectoryCopies& copies, MoverJournal& journal) const {
    const wire::DirRecord& record = copies.record;
    const wire::RecordStep step{record.id, run_.layout.epoch(), record.home_generation, record.home, record.backup, 0};
    for (const SubvolumeId brick : copies.bricks) journal.add(1, brick, wire::Step::kSetRecord, wire::bytes_of(step));
    for (const auto& [name, subdirectory] : flipping.shadows.subdirectories()) {
      const wire::SubdirectoryStep entry{record.id, subdirectory.id, subdirectory.home};
      journal.add(0, subdirectory.to, wire::Step::kPromote, wire::bytes_of(entry), name);
      journal.add(2, subdirectory.from, wire::Step::kDemote, wire::bytes_of(entry), name);
    }
  }

  Result<void> hold_and_commit() {
    const std::vector<Flipping*> held = remaining();
    if (held.empty()) return {};
    std::vector<NodePtr> dirs;
    dirs.reserve(held.size());
    for (const Flipping* each : held) dirs.push_back(each->dir);
    auto needs_sync = run_.coordinator.hold(directory_keys(run_, dirs)).and_then([this] { return compare_last(); });
    const auto copies = needs_sync ? complete_copies(run_, dirs) : fail(needs_sync.error());
    if (!copies) return fail(copies.error());
    MoverJournal journal;
    for (size_t i = 0; i < held.size(); ++i) {
      const Result<DirectoryCopies>& own = (*copies)[i];
      if (!held[i]->result) continue;
      if (auto noted = note(*held[i], own.map([](const DirectoryCopies&) {})); !noted) return noted;
      if (own && own->record.epoch != held[i]->epoch) held[i]->result = fail(EBUSY);
      if (!held[i]->result) continue;
      *needs_sync |= own->has_made_any;
      plan_switch(*held[i], *own, journal);
    }
    if (auto synced = *needs_sync ? run_.coordinator.sync() : Result<void>(); !synced) return synced;
    return run_.is_outdated() ? fail(ECANCELED) : run_.coordinator.commit(std::move(journal));
  }

  TaskRun& run_;
  const std::set<SubvolumeId> bricks_;
  std::deque<Flipping> all_;
};

}  // namespace

Result<std::vector<Result<void>>> flip_directories(TaskRun& run, std::span<const NodePtr> dirs) {
  Flip flip(run, dirs);
  return flip.carry_out().map([&] { return flip.results(); });
}

}  // namespace voldfs::dht
