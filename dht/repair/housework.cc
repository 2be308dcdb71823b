#include "dht/repair/housework.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include <spdlog/spdlog.h>

#include "dht/names/adoption.h"
#include "dht/names/brick_sync.h"
#include "dht/route/pager.h"
#include "dht/util/by_id.h"
#include "dht/util/dirent_view.h"
#include "dht/names/object_path.h"
#include "dht/names/settle.h"
#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

namespace {

constexpr size_t kOrphansMax = 4096;      // found at a time; the rest another time
constexpr int64_t kNewMax_s = 24 * 3600;  // an older directory is not what a client that has just died was making
constexpr auto kPause = std::chrono::milliseconds(2);  // after each page, at least: others work here
constexpr auto kStopCheck = std::chrono::milliseconds(50);
constexpr int kRestsForOrphans = 9;  // a tenth of the disk's time, which may be hours where nothing is in memory

}  // namespace

Housework::Housework(const Namespace& ns, uint16_t own, const std::atomic<bool>& stop)
    : ns_(ns), own_(own), stop_(stop) {
  caller_.only_if_up = true;
  caller_.interrupted = &stop;
}

bool Housework::is_new(const wire::EntryBody& dir) {
  using namespace std::chrono;
  return duration_cast<seconds>(system_clock::now().time_since_epoch()).count() - dir.attr.btime <= kNewMax_s;
}

Result<void> Housework::pause() {
  const std::chrono::steady_clock::duration worked = std::chrono::steady_clock::now() - resumed_;
  return rest(std::max<std::chrono::steady_clock::duration>(kPause, rests_ * worked));
}

Result<void> Housework::rest(std::chrono::steady_clock::duration duration) {
  using Clock = std::chrono::steady_clock;
  const Clock::time_point end = Clock::now() + duration;
  while (!stop_ && Clock::now() < end)
    std::this_thread::sleep_for(std::min<Clock::duration>(end - Clock::now(), kStopCheck));
  resumed_ = Clock::now();
  return stop_ ? fail(EINTR) : Result<void>{};
}

Housework::Attendance Housework::attendance() {
  const std::vector<uint16_t> present = ns_.rpc.present_ordinals(caller_);
  if (!std::all_of(present.begin(), present.end(), [this](uint16_t ordinal) { return ns_.topology.is_up(ordinal); }))
    return Attendance::kIncomplete;
  return present.size() == ns_.topology.all_ordinals().size() ? Attendance::kAll : Attendance::kAllButAway;
}

// From the newest copy, because this brick may take itself for the root's home.
Result<void> Housework::refresh_root() {
  std::vector<uint16_t> others = ns_.topology.all_ordinals();
  std::erase(others, own_);
  const auto make = [](uint16_t) { return wire::Request(wire::Op::kDirExport, by_id(kRootId)); };
  const std::vector<Answer> answers = ns_.rpc.ask(others, make, unless_down(caller_));
  const Answer* newest = nullptr;
  wire::MaterializeBody body{};
  for (const Answer& answer : answers) {
    const auto copy = answer.status ? answer.reply.body<wire::EntryBody>() : fail(answer.status.error());
    const auto age = [](const wire::DirRecord& r) {
      return std::tuple(wire::age_of_record(r), r.epoch, r.role & wire::kRoleHome);
    };
    if (copy && (!newest || age(copy->dir) > age(body.record))) newest = &answer, body = {copy->dir, copy->attr};
  }
  if (others.empty()) return {};
  if (!newest || (body.record.home != own_ && !(body.record.role & wire::kRoleHome))) return fail(EHOSTDOWN);
  ns_.root->update_record(body.record);
  body.record.role = wire::role_of_copy(body.record, own_, false);
  body.record.subdirectories = body.record.grown = 0;
  const wire::Request refresh(wire::Op::kDirRefresh, body, {}, {}, newest->reply.data);
  return ns_.rpc.call(own_, refresh, caller_).map([](const wire::Reply&) {});
}

// --- Going through what a brick has -------------------------------------------------------------------------

namespace {

// A directory that is damaged keeps nobody from all others.
bool passes_over(const Error& error, uint16_t ordinal, const Id& dir) {
  if (is_unreadable(error))
    spdlog::warn("directory_unreadable brick={} dir={} error={}", ordinal, dir.hex(), error.code);
  return is_unreadable(error);
}

}  // namespace

Result<void> Housework::each_directory(uint16_t ordinal, const VisitDirectory& visit) {
  for (Pager<Id> pager(ns_.rpc, ordinal, caller_, {}); !pager.is_last();) {
    if (auto go = pause(); !go) return go;
    if (!pager.next()) return pager.status();
    for (const Id& id : pager.page()) {
      const wire::DirBody body{by_id(id)};
      auto reply = ns_.rpc.call(ordinal, wire::Request(wire::Op::kDirGet, body), caller_);
      if (!reply && (is_gone(reply.error()) || passes_over(reply.error(), ordinal, id))) continue;
      if (!reply) return fail(reply.error());
      auto entry = reply->body<wire::EntryBody>();
      if (!entry) return fail(entry.error());
      if (entry->dir.home == 0) continue;
      NodePtr dir = ns_.nodes.get(id, wire::ObjectType::kDirectory);
      dir->update_record(entry->dir);
      dir->set_location({dir->record().home, {}});
      if (auto visited = visit(dir, *entry); !visited) return visited;
    }
  }
  return {};
}

Result<void> Housework::each_entry(uint16_t ordinal, const NodePtr& dir, const VisitEntry& visit) {
  Pager<DirentView> pager(ns_.rpc, ordinal, caller_, by_id(dir->id()));
  while (!pager.is_last()) {
    if (auto go = pause(); !go) return go;
    if (!pager.next()) break;
    for (const DirentView& entry : pager.page())
      if (auto visited = visit(dir, entry.header, entry.name); !visited) return visited;
  }
  const auto listed = pager.status();
  return listed || passes_over(listed.error(), ordinal, dir->id()) ? Result<void>() : listed;
}

Result<void> Housework::each_name(uint16_t ordinal, const VisitEntry& visit) {
  return each_directory(ordinal,
                        [&](const NodePtr& dir, const wire::EntryBody&) { return each_entry(ordinal, dir, visit); });
}

// --- Transactions -------------------------------------------------------------------------------------------

Result<void> Housework::settle() {
  return settle_at(ns_, own_, caller_).and_then([this](size_t) {
    return free_replaced_files(ns_, own_, caller_);
  });
}

// --- Orphans ------------------------------------------------------------------------------------------------

Result<void> Housework::complete_backup(const NodePtr& dir, const wire::EntryBody& home) {
  const uint16_t backup = home.dir.backup;
  if (backup == 0 || backup == home.dir.home) return {};
  const wire::DirBody body{by_id(dir->id())};
  const auto answer = ns_.rpc.call(backup, wire::Request(wire::Op::kDirGet, body), caller_);
  const auto copy = answer ? answer->body<wire::EntryBody>() : fail(answer.error());
  const bool is_good = copy && copy->dir.change >= home.dir.change;
  if (!copy && copy.error().code == EHOSTDOWN) return fail(copy.error());  // once more when it is there
  if (is_good || (!copy && copy.error().code != wire::kDirAbsent)) return {};
  const auto made = ns_.directories.make_backup(dir, caller_);
  spdlog::info("backup_copy_made dir={} brick={} error={}", dir->id().hex(), backup, made ? 0 : made.error().code);
  const bool is_cut = !made && (made.error().code == EINTR || made.error().code == EHOSTDOWN);
  return is_cut ? made : Result<void>{};
}

// An error is no answer: then it is none. Nor is the word of a brick that may have forgotten what leads to it: its
// scrub looks at that (scrub.cc).
Result<bool> Housework::is_orphan(const Orphan& orphan) {
  if (orphan.name.empty()) {
    const wire::DirBody body{by_id(orphan.dir)};
    auto here = ns_.rpc.call(own_, wire::Request(wire::Op::kDirGet, body), caller_);
    if (!here) return is_gone(here.error()) ? Result<bool>(false) : fail(here.error());
    auto entry = here->body<wire::EntryBody>();
    if (!entry) return fail(entry.error());
    if ((entry->dir.role & wire::kRoleHome) || entry->dir.home == own_) return false;
    // A backup alone may have missed a removal by somebody who ended before it was back; of an old one home is to
    // remember that.
    const bool is_old = !is_new(*entry);
    if (is_old && entry->dir.role != wire::kRoleBackup) return false;
    auto home =
        ns_.directories.follow_home(entry->dir.home, entry->dir.id, wire::Request(wire::Op::kDirGet, body), caller_);
    if (home || ns_.topology.is_unclean(entry->dir.home)) return false;
    return is_old ? home.error().code == wire::kDirRemoved : is_gone(home.error());
  }
  const auto dir = ns_.directories.find(orphan.dir, caller_);
  if (!dir) return dir.error().code == ENOENT ? Result<bool>(false) : fail(dir.error());
  auto found = resolve(ns_, *dir, orphan.name, caller_);
  if (found) return found->object.id != orphan.object && !ns_.topology.is_unclean(found->authority);
  return found.error().code == ENOENT ? Result<bool>(true) : fail(found.error());
}

Result<std::vector<Housework::Orphan>> Housework::find_orphans() {
  std::vector<Orphan> orphans;
  rests_ = kRestsForOrphans;
  resumed_ = std::chrono::steady_clock::now();
  auto looked = each_directory(own_, [&](const NodePtr& dir, const wire::EntryBody& here) -> Result<void> {
    const auto suspect = [&](const Orphan& orphan) -> Result<void> {
      auto is = is_orphan(orphan);
      if (!is && is.error().code == EINTR) return fail(is.error());
      if (is && *is && orphans.size() < kOrphansMax) orphans.push_back(orphan);
      return {};
    };
    const bool is_home = here.dir.role & wire::kRoleHome;
    if (dir->id() != kRootId)
      if (auto done = is_home ? complete_backup(dir, here) : suspect({dir->id(), {}, dir->id()}); !done) return done;
    return each_entry(
        own_, dir, [&](const NodePtr&, const wire::DirentHeader& entry, std::string_view name) -> Result<void> {
          if (entry.leaving &&
              ns_.topology.hashed(dir, name) == own_) {  // by a transaction that may be recorded nowhere
            const auto settled = resolve(ns_, dir, name, caller_);
            return settled || settled.error().code != EINTR ? Result<void>{} : fail(EINTR);
          }
          const bool may_be = dir->record().epoch != 0 && entry.kind == wire::EntryKind::kObject && !entry.leaving &&
                              entry.type != wire::ObjectType::kDirectory && !entry.id.is_none();
          if (!may_be || ns_.topology.hashed(dir, name) == own_) return {};
          return suspect({dir->id(), std::string(name), entry.id});
        });
  });
  if (!looked) return fail(looked.error());
  return orphans;
}

// A transaction that is prepared may yet lead to it. One whose driver is dead is ended here.
Result<bool> Housework::is_spoken_for(const Orphan& orphan) {
  const auto dir = ns_.directories.find(orphan.dir, caller_);
  if (!dir) return fail(dir.error());
  const uint16_t authority = ns_.topology.hashed(*dir, orphan.name);
  if (auto settled = settle_at(ns_, authority, caller_); !settled) return fail(settled.error());
  auto alive = transactions_at(ns_, authority, caller_);
  if (!alive) return fail(alive.error());
  for (const Txn& txn : *alive)
    if (txn.record.to.dir == orphan.dir && txn.new_name == orphan.name) return true;
  return false;
}

bool Housework::remove_copy(const Orphan& orphan) {
  auto is = is_orphan(orphan);
  if (!is || !*is) return false;
  const wire::RmdirBody body{{}, orphan.object, Id::random(), wire::RemovePhase::kMember, 0};
  auto gone = ns_.rpc.call(own_, wire::Request(wire::Op::kRmdir, body), caller_);
  spdlog::info("copy_removed dir={} error={} reason=\"its home does not have it\"", orphan.object.hex(),
               gone ? 0 : gone.error().code);
  return gone.has_value();
}

bool Housework::park_file(const Orphan& orphan) {
  // Before the others are asked: what is given the name after that stays.
  const auto met = entry_at(ns_, own_, orphan.dir, orphan.name, caller_);
  if (!met || met->object.id != orphan.object) return false;
  auto spoken_for = is_spoken_for(orphan);
  if (!spoken_for || *spoken_for) return false;
  auto is = is_orphan(orphan);
  if (!is || !*is) return false;
  const wire::UnlinkBody body{by_id(orphan.dir), orphan.object, 0, 0, met->link.txn};
  auto done = ns_.rpc.call(own_, wire::Request(wire::Op::kPark, body, orphan.name), caller_);
  spdlog::warn("parked dir={} name=\"{}\" object={} error={} reason=\"no name leads to it\"", orphan.dir.hex(),
               orphan.name, orphan.object.hex(), done ? 0 : done.error().code);
  return done.has_value();
}

Result<size_t> Housework::park_orphans(const std::vector<Orphan>& orphans) {
  size_t parked = 0;
  for (const Orphan& orphan : orphans) {
    if (auto go = pause(); !go) return fail(go.error());
    if (orphan.name.empty() ? remove_copy(orphan) : park_file(orphan)) ++parked;
  }
  return parked;
}

// --- Adoption -----------------------------------------------------------------------------------------------

Result<bool> Housework::adopt() {
  bool done = true;
  auto looked = each_directory(own_, [&](const NodePtr& dir, const wire::EntryBody& entry) -> Result<void> {
    const wire::DirRecord& here = entry.dir;
    if (here.epoch != 0) return {};
    Result<void> step;
    if ((here.role & wire::kRoleFound) && dir->id() == kRootId) step = unite_root(ns_, own_, caller_);
    else if (here.role & wire::kRoleFound) return {};  // whoever goes through its parent meets it
    else if (here.role & wire::kRoleHome) step = finish_adoption(ns_, dir, caller_);
    if (!step && (step.error().code == EINTR || step.error().code == EHOSTDOWN)) return step;
    if (!step) {
      spdlog::info("adoption_unfinished dir={} error={}", dir->id().hex(), step.error().code);
      done = false;
    }
    return {};
  });
  if (!looked) return fail(looked.error());
  return done;
}

}  // namespace voldfs::dht
