#include "dht/route/backup_copies.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include <spdlog/spdlog.h>

#include "brick/wire/frame.h"
#include "dht/util/by_id.h"

namespace voldfs::dht {

namespace {

bool is_copy_gone(int status) { return status == wire::kDirRemoved || status == wire::kDirAbsent; }

wire::MaterializeBody copy_of(const wire::EntryBody& home) {
  wire::MaterializeBody body{home.dir, home.attr};
  body.record.role = wire::kRoleBackup;
  body.record.subdirectories = body.record.grown = 0;
  return body;
}

}  // namespace

void BackupCopies::tell_of(const wire::EntryBody& home, std::string_view name, bool is_there) {
  if (home.dir.backup == 0) return;
  {
    std::lock_guard lock(mutex_);
    births_.insert_or_assign(home.object.id, Birth{copy_of(home), std::string(name), {}, is_there});
  }
  add(home.dir.backup, {home.object.id, {}, nullptr});
}

bool BackupCopies::update(const wire::EntryBody& home, Xattrs xattrs) {
  std::lock_guard lock(mutex_);
  const auto birth = births_.find(home.object.id);
  if (birth == births_.end()) return false;
  wire::MaterializeBody& body = birth->second.body;
  if (home.dir.change < body.record.change) return true;           // answers overtake each other
  const bool is_next = home.dir.change <= body.record.change + 1;  // or others have changed it too
  const uint32_t had_none = xattrs == Xattrs::kAsBefore && is_next ? body.attr.flags & wire::kAttrNoXattrs : 0;
  body = copy_of(home);
  body.attr.flags |= had_none;
  return true;
}

void BackupCopies::rename(const Id& dir, const Id& parent, std::string_view name) {
  std::unique_lock lock(mutex_);
  // A copy that is being made hears of the rename like any other.
  packet_ended_.wait(lock, [&] { return !in_hand_.contains(dir); });
  const auto birth = births_.find(dir);
  if (birth == births_.end()) return;
  birth->second.body.record.parent = parent;
  if (!birth->second.name.empty()) birth->second.name = name;
}

void BackupCopies::note_there(const Id& dir) {
  std::lock_guard lock(mutex_);
  const auto birth = births_.find(dir);
  if (birth != births_.end()) birth->second.is_there = true;
}

bool BackupCopies::forget(const Id& dir) {
  std::lock_guard lock(mutex_);
  const auto birth = births_.extract(dir);
  return !birth.empty() && !birth.mapped().is_there;
}

void BackupCopies::remove(uint16_t backup, const Id& dir, const Id& txn) { add(backup, {dir, txn, nullptr}); }

void BackupCopies::add(uint16_t backup, Due due) {
  std::unique_lock lock(mutex_);
  std::vector<Due>& waiting = due_[backup];
  waiting.push_back(std::move(due));
  schedule(kDelay);
  if (waiting.size() < kWaitingMax) return;
  leave_if_too_many(backup, waiting);
  // Only while something is told: a brick that has just started takes nothing in for as long as others reclaim.
  if (in_hand_.empty() || !topology_.is_up(backup)) return;
  packet_ended_.wait_for(lock, kHeldUpMax, [this, before = packets_] { return packets_ != before; });
}

void BackupCopies::schedule(std::chrono::milliseconds delay) {
  if (std::exchange(scheduled_, true)) return later_.see_to_thread();
  later_.run(delay, [this] { tell_all(); });
}

void BackupCopies::tell_all() {
  std::lock_guard telling(telling_);
  {
    std::lock_guard lock(mutex_);
    scheduled_ = false;
  }
  std::set<uint16_t> done;                          // have heard all, or cannot be told now
  std::map<uint16_t, std::vector<Due>> incomplete;  // by backup: their homes do not tell now
  std::vector<uint16_t> backups = waiting_but(done);
  for (int round = 0; round < kRoundsMax && !backups.empty(); ++round, backups = waiting_but(done))
    for (const uint16_t backup : backups)
      if (!tell(backup, incomplete[backup])) done.insert(backup);
  std::lock_guard lock(mutex_);
  if (!backups.empty()) schedule(kDelay);
  // Behind all others, which would not be reached otherwise.
  for (auto& [backup, due] : incomplete)
    if (!due.empty()) put_back(backup, due_[backup].end(), due);
}

std::vector<uint16_t> BackupCopies::waiting_but(const std::set<uint16_t>& done) {
  std::vector<uint16_t> backups;
  std::lock_guard lock(mutex_);
  for (const auto& [backup, due] : due_)
    if (!due.empty() && !done.contains(backup)) backups.push_back(backup);
  return backups;
}

std::set<uint16_t> BackupCopies::stop() {
  later_.stop();
  tell_all();
  std::lock_guard lock(mutex_);
  for (auto& [backup, due] : due_) leave(backup, due);
  return left_at_;
}

void BackupCopies::leave(uint16_t backup, std::vector<Due>& due) {
  for (const Due& each : due) {
    if (!each.txn.is_none()) left_at_.insert(backup);
    else if (const auto birth = births_.extract(each.dir)) left_at_.insert(birth.mapped().body.record.home);
  }
  due.clear();
}

void BackupCopies::leave_if_too_many(uint16_t backup, std::vector<Due>& due) {
  if (due.size() <= kKeptMax) return;
  spdlog::warn("backup_copies_left brick={} count={}", backup, due.size());
  leave(backup, due);
}

std::vector<BackupCopies::Due> BackupCopies::take(uint16_t backup, bool& is_more_due) {
  std::vector<Due> taken;
  size_t asked = 0;
  std::lock_guard lock(mutex_);
  std::vector<Due>& waiting = due_[backup];
  auto next = waiting.begin();
  for (; next != waiting.end() && taken.size() < kTogether && asked < kAskedTogether; ++next) {
    if (next->txn.is_none()) {
      auto birth = births_.extract(next->dir);
      if (birth.empty()) continue;
      next->birth = std::make_unique<Birth>(std::move(birth.mapped()));
      if (!next->birth->is_whole()) ++asked;
    }
    in_hand_.insert(next->dir);
    taken.push_back(std::move(*next));
  }
  waiting.erase(waiting.begin(), next);
  is_more_due = !waiting.empty();
  return taken;
}

void BackupCopies::end_packet(std::vector<Due>& untold) {
  std::lock_guard lock(mutex_);
  for (Due& due : untold)
    if (due.birth) births_.try_emplace(due.dir, std::move(*std::exchange(due.birth, nullptr)));
  in_hand_.clear();
  ++packets_;
  packet_ended_.notify_all();
}

void BackupCopies::put_back(uint16_t backup, std::vector<Due>::iterator at, std::vector<Due>& untold) {
  std::vector<Due>& waiting = due_[backup];
  waiting.insert(at, std::make_move_iterator(untold.begin()), std::make_move_iterator(untold.end()));
  leave_if_too_many(backup, waiting);
  schedule(kRetryDelay);
}

// EHOSTDOWN: home does not tell now.
Result<void> BackupCopies::complete(Birth& birth) {
  if (birth.is_whole()) return {};
  const wire::DirRef dir = by_id(birth.body.record.id);
  const auto reply = rpc_.call(birth.body.record.home, wire::Request(wire::Op::kDirExport, dir), unless_down({}));
  auto home = reply ? reply->body<wire::EntryBody>() : fail(reply.error());
  if (home && reply->data.size() > kTogetherBytes) home = fail(E2BIG);
  if (!home) {
    spdlog::info("backup_copy_left dir={} error={} reason=\"home does not tell of it\"", birth.body.record.id.hex(),
                 home.error().code);
    return fail(home.error());
  }
  birth.body = copy_of(*home);
  if (!reply->name.empty()) birth.name = reply->name;
  birth.xattrs.assign(reply->data.begin(), reply->data.end());
  return {};
}

std::vector<BackupCopies::Due> BackupCopies::complete_all(std::vector<Due>& due) {
  std::vector<Due> whole, left;
  for (Due& each : due) {
    const auto done = each.birth ? complete(*each.birth) : Result<void>();
    if (done) whole.push_back(std::move(each));
    else if (done.error().code == EHOSTDOWN) left.push_back(std::move(each));
  }
  due = std::move(whole);
  return left;
}

bool BackupCopies::tell(uint16_t backup, std::vector<Due>& incomplete) {
  Caller quick;
  quick.only_if_up = true;
  std::vector<Due> untold;
  bool is_more_due = false;
  if (topology_.is_gone(backup)) {
    take(backup, is_more_due);
    end_packet(untold);
    return is_more_due;
  }
  // Before homes are asked for what cannot be told.
  bool is_told = topology_.is_up(backup) || rpc_.call(backup, wire::Request(wire::Op::kStatus), quick);
  if (is_told) {
    std::vector<Due> taken = take(backup, is_more_due);
    untold = complete_all(taken);
    is_told = send_all(backup, taken);
    if (!is_told) std::ranges::move(taken, std::back_inserter(untold));
    end_packet(untold);
  }
  if (is_told) {
    std::ranges::move(untold, std::back_inserter(incomplete));
    return is_more_due;
  }
  std::lock_guard lock(mutex_);
  put_back(backup, due_[backup].begin(), untold);
  return false;
}

bool BackupCopies::send_all(uint16_t backup, std::vector<Due>& due) {
  std::vector<std::byte> requests;
  for (size_t first = 0, next = 0; next < due.size();) {
    append(requests, due[next++]);
    if (requests.size() < kTogetherBytes && next < due.size()) continue;
    if (!send(backup, requests, std::span(due).subspan(first, next - first))) {
      due.erase(due.begin(), due.begin() + static_cast<std::ptrdiff_t>(first));
      return false;
    }
    requests.clear();
    first = next;
  }
  return true;
}

void BackupCopies::append(std::vector<std::byte>& requests, const Due& due) {
  if (due.birth) {
    const Birth& birth = *due.birth;
    wire::append_request(requests, wire::Request(wire::Op::kMaterialize, birth.body, birth.name, {}, birth.xattrs));
  } else {
    const wire::RmdirBody body{{}, due.dir, due.txn, wire::RemovePhase::kMember, 0};
    wire::append_request(requests, wire::Request(wire::Op::kRmdir, body));
  }
}

bool BackupCopies::send(uint16_t backup, std::span<const std::byte> requests, std::span<const Due> due) {
  const auto reply = rpc_.call(backup, wire::Request(wire::Op::kBatch, requests), unless_down({}));
  const auto statuses = reply ? wire::parse_array<uint32_t>(reply->data) : fail(reply.error());
  if (!statuses || statuses->size() != due.size()) return false;
  if (std::find(statuses->begin(), statuses->end(), uint32_t{wire::kGrace}) != statuses->end())
    return false;  // it has just started
  if (std::ranges::find(*statuses, uint32_t{wire::kHeld}) != statuses->end()) return false;
  for (size_t i = 0; i < due.size(); ++i)
    if (const auto status = static_cast<int>((*statuses)[i]); status != 0 && !is_copy_gone(status))
      spdlog::warn("backup_copy_left brick={} dir={} made={} error={}", backup, due[i].dir.hex(),
                   due[i].birth != nullptr, status);
  return true;
}

}  // namespace voldfs::dht
