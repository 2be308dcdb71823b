#include "brick/server/state/lease_table.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "brick/base/clock.h"
#include "brick/server/state/limits.h"
#include "brick/wire/ops.h"
#include "brick/wire/read_grant.h"

namespace voldfs::server {

LeaseTable::LeaseTable(uint32_t lease_ms, LeaseTeller& teller, const store::Pins* pins)
    : lease_ms_(lease_ms), teller_(teller), pins_(pins) {}

uint32_t LeaseTable::grant(uint64_t session, uint64_t since, std::span<const LeaseItem> items, bool by_change,
                           bool by_name) {
  for (const LeaseItem& item : items) {
    if (grant_one(session, since, item, by_change, by_name)) continue;
    refused_.fetch_add(1, std::memory_order_relaxed);
    return 0;  // what was granted before it is recalled for nothing, once
  }
  granted_.fetch_add(items.size(), std::memory_order_relaxed);
  return lease_ms_;
}

bool LeaseTable::is_recalled(const Shard& shard, uint64_t session, const LeaseItem& item) {
  return std::ranges::any_of(shard.recalls, [&](const RecallPtr& recall) {
    return recall->session == session && recall->item.object == item.object && (recall->item.what & item.what);
  });
}

bool LeaseTable::grant_one(uint64_t session, uint64_t since, const LeaseItem& item, bool by_change, bool by_name) {
  Shard& shard = shard_of(item.object);
  std::lock_guard lock(shard.mutex);
  const Change& change = change_of(shard, item.object);
  const bool is_new = (item.what & kLeaseNewAttr) == kLeaseNewAttr;
  if ((item.what & kLeaseAttr) && !is_new && pins_ != nullptr && pins_->is_pinned(item.object)) return false;
  const bool own_count = !by_change && (item.what & kLeaseAttr);
  if ((change.session == session && !own_count ? change.newest_of_others : change.newest) > since) return false;
  if ((item.what & kLeaseEntries) && change.moves > 0) return false;
  if (is_recalled(shard, session, item)) return false;
  auto what = static_cast<uint8_t>(item.what & (kLeaseAttr | kLeaseEntries));
  if (by_name) what |= kLeaseOwnerOfNames;
  return add_hold(shard, session, {item.object, what}, by_name);
}

bool LeaseTable::is_exclusive(uint64_t session, uint64_t since, const Id& file) {
  Shard& shard = shard_of(file);
  std::lock_guard lock(shard.mutex);
  const Change& change = change_of(shard, file);
  if ((change.session == session ? change.newest_of_others : change.newest) > since) return false;
  if (std::ranges::any_of(shard.recalls, [&](const RecallPtr& recall) { return recall->item.object == file; }))
    return false;
  const auto holds = shard.holds.find(file);
  return holds == shard.holds.end() || std::ranges::none_of(holds->second, [&](const Hold& hold) {
           return hold.session != session && (hold.what & kLeaseAttr);
         });
}

// False: kLeasesMax are out.
bool LeaseTable::add_hold(Shard& shard, uint64_t session, const LeaseItem& item, bool by_name) {
  auto& holds = shard.holds[item.object];
  auto hold = std::find_if(holds.begin(), holds.end(), [&](const Hold& h) { return h.session == session; });
  if (hold == holds.end()) {
    if (size_.load(std::memory_order_relaxed) >= kLeasesMax) {
      if (holds.empty()) shard.holds.erase(item.object);
      return false;
    }
    holds.push_back({session, 0, 0, by_name});
    hold = holds.end() - 1;
    size_.fetch_add(1, std::memory_order_relaxed);
  }
  hold->sequence = now();
  hold->what |= item.what;
  return true;
}

void LeaseTable::hold_names(uint64_t session, const Id& directory) {
  Shard& shard = shard_of(directory);
  std::lock_guard lock(shard.mutex);
  if (!add_hold(shard, session, {directory, kLeaseEntries}, true)) hold_all_names(session);
}

void LeaseTable::hold_all_names(uint64_t session) {
  std::lock_guard lock(all_names_mutex_);
  all_names_until_[session] = boottime_ms() + wire::kGrantsMsMax;
  has_all_names_ = true;
}

std::vector<uint64_t> LeaseTable::holders_of_all_names() {
  if (!has_all_names_) return {};
  std::lock_guard lock(all_names_mutex_);
  std::erase_if(all_names_until_, [now = boottime_ms()](const auto& holder) { return holder.second < now; });
  has_all_names_ = !all_names_until_.empty();
  std::vector<uint64_t> sessions;
  for (const auto& [session, until] : all_names_until_) sessions.push_back(session);
  return sessions;
}

bool LeaseTable::changed(uint64_t session, std::span<const LeaseItem> items, Move* move) {
  std::vector<RecallPtr> recalls;
  for (const LeaseItem& item : items) take_from_others(session, item, recalls);
  if (move != nullptr) move->begin_recalling(recalls);
  for (const RecallPtr& recall : recalls) std::call_once(recall->told, [&] { tell(*recall); });
  bool all_know = true;
  for (const RecallPtr& recall : recalls) all_know &= wait_for(recall);
  return all_know;
}

void LeaseTable::tell(Recall& recall) {
  if (teller_.believes_until(recall.session) != 0) {
    recalls_.fetch_add(1, std::memory_order_relaxed);
    recall.number = teller_.tell(recall.session, recall.item, recall.sequence);
    // After that: what prolongs it from here on, the client hears after the recall. Where it is over nobody waits, but
    // a session that lives on, for the brick was stopped itself, is prolonged again.
    const int64_t end = teller_.believes_until(recall.session);
    if (end > boottime_ms()) recall.end = end;
    else if (recall.by_name && recall.is_of_hold) revoke_if_lapsed(recall.session);
  }
}

// A session outlives its grants. One recall for all of them keeps its queue short, so that others' changes do not end
// the session and its locks (kNotificationsMax).
void LeaseTable::revoke_if_lapsed(uint64_t session) {
  const uint64_t sequence = advance();
  teller_.tell(session, {Id{}, kLeaseAttr | kLeaseEntries}, sequence);
  // After that: a renewal from here on reaches the client after the recall.
  if (teller_.believes_until(session) <= boottime_ms()) forget_before(session, sequence);
}

std::vector<uint64_t> LeaseTable::holders_of_names(const Id& directory) {
  Shard& shard = shard_of(directory);
  std::lock_guard lock(shard.mutex);
  std::vector<uint64_t> sessions = holders_of_all_names();
  for (const RecallPtr& recall : shard.recalls)
    if (recall->item.object == directory && (recall->item.what & kLeaseEntries)) sessions.push_back(recall->session);
  if (const auto found = shard.holds.find(directory); found != shard.holds.end())
    for (const Hold& hold : found->second)
      if (hold.what & kLeaseEntries) sessions.push_back(hold.session);
  return sessions;
}

LeaseTable::Move::Move(LeaseTable& table, uint64_t session, std::vector<Id> directories) : table_(table) {
  moving_->directories = std::move(directories);
  std::vector<uint64_t> holders;
  for (const Id& directory : moving_->directories) {
    Shard& shard = table_.shard_of(directory);
    {
      std::lock_guard lock(shard.mutex);
      ++change_of(shard, directory).moves;  // from here on its names are granted to nobody
    }
    std::ranges::copy(table_.holders_of_names(directory), std::back_inserter(holders));
  }
  std::erase(holders, session);
  if (holders.empty()) return;
  for (const Id& directory : moving_->directories) {
    Shard& shard = table_.shard_of(directory);
    std::lock_guard lock(shard.mutex);
    for (const uint64_t holder : holders) shard.move_holders.push_back({holder, directory, moving_});
  }
}

LeaseTable::Move::~Move() {
  if (!moving_->is_recalling) begin_recalling({});
  for (const Id& directory : moving_->directories) {
    Shard& shard = table_.shard_of(directory);
    std::lock_guard lock(shard.mutex);
    --change_of(shard, directory).moves;
    std::erase_if(shard.move_holders, [this](const MoveHolder& holder) { return holder.move == moving_; });
  }
}

void LeaseTable::Move::begin_recalling(std::vector<RecallPtr> recalls) {
  moving_->recalls = std::move(recalls);
  moving_->is_recalling = true;
  moving_->is_recalling.notify_all();
}

void LeaseTable::await_moved(uint64_t session, std::span<const LeaseItem> items) {
  std::vector<std::shared_ptr<Moving>> moves;
  for (const LeaseItem& item : items) {
    Shard& shard = shard_of(item.object);
    std::lock_guard lock(shard.mutex);
    for (const MoveHolder& holder : shard.move_holders)
      if (holder.session == session && holder.directory == item.object) moves.push_back(holder.move);
  }
  for (const auto& move : moves) {
    move->is_recalling.wait(false);
    for (const RecallPtr& recall : move->recalls) {
      if (recall->session != session) continue;
      std::call_once(recall->told, [&] { tell(*recall); });
      wait_for(recall);
    }
  }
}

bool LeaseTable::wait_for(const RecallPtr& recall) {
  const bool answered = recall->end == 0 || teller_.await(recall->session, recall->number, recall->end);
  if (!answered && boottime_ms() < recall->end) return false;
  Shard& shard = shard_of(recall->item.object);
  std::lock_guard lock(shard.mutex);
  const bool is_first = std::erase(shard.recalls, recall) != 0;
  if (is_first && !answered) expiries_.fetch_add(1, std::memory_order_relaxed);
  return true;
}

uint64_t LeaseTable::note_change(Shard& shard, const Id& object, uint64_t session) {
  const uint64_t sequence = sequence_.fetch_add(1, std::memory_order_acq_rel) + 1;
  Change& change = change_of(shard, object);
  if (change.session != session) change.newest_of_others = change.newest;
  change.newest = sequence, change.session = session;
  return sequence;
}

void LeaseTable::unpinned(const Id& file) {
  Shard& shard = shard_of(file);
  std::lock_guard lock(shard.mutex);
  note_change(shard, file, 0);
}

void LeaseTable::take_from_others(uint64_t session, const LeaseItem& item, std::vector<RecallPtr>& recalls) {
  Shard& shard = shard_of(item.object);
  std::lock_guard lock(shard.mutex);
  const uint64_t sequence = note_change(shard, item.object, session);
  // What sessions that recall by name have to hear of this very change, and those of them that may have no hold.
  const auto of_names =
      static_cast<uint8_t>((item.name.empty() ? 0 : kLeaseEntries) | (item.what & kLeaseOwnerOfNames));
  std::set<uint64_t> name_holders;
  if (of_names != 0)
    for (const uint64_t holder : holders_of_all_names()) name_holders.insert(holder);
  for (const RecallPtr& recall : shard.recalls) {
    const bool concerns = recall->item.object == item.object && (recall->item.what & item.what);
    if (!concerns || recall->session == session) continue;
    recalls.push_back(recall);
    if (recall->by_name && (recall->item.what & of_names & kLeaseEntries)) name_holders.insert(recall->session);
  }
  name_holders.erase(session);
  const auto add_recall = [&](uint64_t holder, bool by_name, uint8_t what) -> Recall& {
    recalls.push_back(std::make_shared<Recall>(holder, by_name, LeaseItem{item.object, what, item.name}, sequence));
    return *shard.recalls.emplace_back(recalls.back());
  };
  if (const auto found = shard.holds.find(item.object); found != shard.holds.end()) {
    const size_t emptied = std::erase_if(found->second, [&](Hold& hold) {
      auto taken = static_cast<uint8_t>(item.what & hold.what);
      if (hold.session == session || taken == 0) return false;
      if (name_holders.erase(hold.session) != 0) taken |= of_names;
      add_recall(hold.session, hold.by_name, taken).is_of_hold = true;
      hold.what = static_cast<uint8_t>(hold.what & ~taken);
      return hold.what == 0;
    });
    size_.fetch_sub(emptied, std::memory_order_relaxed);
    if (found->second.empty()) shard.holds.erase(found);
  }
  for (const uint64_t holder : name_holders) add_recall(holder, true, of_names);
}

void LeaseTable::remove_if(Shard& shard, const std::function<bool(const Hold&)>& gone) {
  for (auto object = shard.holds.begin(); object != shard.holds.end();) {
    size_.fetch_sub(std::erase_if(object->second, gone), std::memory_order_relaxed);
    object = object->second.empty() ? shard.holds.erase(object) : std::next(object);
  }
}

void LeaseTable::gone(const Id& object) {
  for (const Id& id : {object, wire::read_grant_id(object)}) {
    Shard& shard = shard_of(id);
    std::lock_guard lock(shard.mutex);
    if (const auto holds = shard.holds.extract(id)) size_.fetch_sub(holds.mapped().size(), std::memory_order_relaxed);
  }
}

void LeaseTable::forget(uint64_t session) { forget_before(session, UINT64_MAX); }

void LeaseTable::forget_before(uint64_t session, uint64_t sequence) {
  for (Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    remove_if(shard, [&](const Hold& hold) { return hold.session == session && hold.sequence < sequence; });
  }
}

void LeaseTable::sweep() {
  const int64_t now = boottime_ms();
  {
    Shard& shard = shards_[next_sweep_++ % kShards];
    std::lock_guard lock(shard.mutex);
    remove_if(shard, [&](const Hold& hold) { return teller_.believes_until(hold.session) == 0; });
  }
  // Grants have an age also where nothing changes.
  const uint64_t number = advance();
  if (now >= aged_ms_ + lease_ms_) old_ = std::exchange(aging_, number), aged_ms_ = now;
  if (asked_back_.session != 0) take_what_was_asked_back();
  else if (size() >= kLeasesCrowded) make_room();
}

// Asks the session with most grants, by one recall, for half of those that are older than a lease, if these are most of
// its grants. Of younger ones the client's kernel still caches most, and would have to be told of each: a client that
// looks at very many files at once goes without grants meanwhile, and costs no other client theirs.
void LeaseTable::make_room() {
  struct Held {
    size_t all = 0;
    bool by_name = false;
    std::vector<uint64_t> old;  // when granted
  };
  std::unordered_map<uint64_t, Held> by_session;
  for (Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (const auto& [object, holds] : shard.holds)
      for (const Hold& hold : holds) {
        Held& held = by_session[hold.session];
        ++held.all;
        held.by_name = hold.by_name;
        if (hold.sequence < old_) held.old.push_back(hold.sequence);
      }
  }
  if (by_session.empty()) return;
  auto& [session, held] =
      *std::ranges::max_element(by_session, {}, [](const auto& holder) { return holder.second.all; });
  std::vector<uint64_t>& sequences = held.old;
  if (sequences.size() <= held.all / 2) return;
  const auto middle = sequences.begin() + static_cast<std::ptrdiff_t>(sequences.size() / 2);
  std::ranges::nth_element(sequences, middle);
  const uint64_t before = *middle + 1;
  asked_back_ = {session, before, teller_.tell(session, {Id{}, kLeaseAttr | kLeaseEntries}, before), held.by_name};
}

// Drops the grants that were asked back, once the session has answered: until then it still gets recalls for them.
void LeaseTable::take_what_was_asked_back() {
  const AskedBack asked = asked_back_;
  if (!teller_.await(asked.session, asked.recall, 0) && teller_.believes_until(asked.session) > boottime_ms()) return;
  if (asked.by_name) hold_all_names(asked.session);
  forget_before(asked.session, asked.sequence);
  asked_back_ = {};
}

LeaseTable::Counters LeaseTable::counters() const {
  return {granted_.load(std::memory_order_relaxed), refused_.load(std::memory_order_relaxed),
          recalls_.load(std::memory_order_relaxed), expiries_.load(std::memory_order_relaxed)};
}

}  // namespace voldfs::server
