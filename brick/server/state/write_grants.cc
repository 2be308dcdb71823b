#include "brick/server/state/write_grants.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <chrono>

#include "brick/base/clock.h"

namespace voldfs::server {
namespace {

// A holder whose term is over gets this long to answer. The brick itself may have stood still.
constexpr int64_t kWriteRecallMinMs = 250;
// A holder that sends heartbeats, but neither data nor an answer, loses the grant after this.
constexpr int64_t kWriteRecallMaxMs = 30'000;
// A file whose grant was recalled is written through for this long.
constexpr int64_t kContendedMs = 1'000;
// Beyond so many forfeited files, all count as forfeited.
constexpr size_t kForfeitedMax = 262'144;

}  // namespace

WriteGrants::Access::Access(WriteGrants& table, uint64_t session, const Id& file, bool writes_back)
    : table_(table), session_(session), file_(file) {
  const MutexLock lock(table_.mutex_);
  const auto grant = table_.grants_.find(file);
  const uint64_t holder = grant != table_.grants_.end() ? grant->second.session->id() : 0;
  may_write_back_ = writes_back && holder == session;
  is_blocked_ = (holder != 0 && holder != session) || table_.is_written_back(session, file);
  table_.accesses_.push_back(this);
}

WriteGrants::Access::~Access() {
  const MutexLock lock(table_.mutex_);
  std::erase(table_.accesses_, this);
  if (!may_write_back_) return;
  if (const auto holder = table_.holders_.find(session_); holder != table_.holders_.end()) {
    holder->second.wrote_ms = boottime_ms();
    if (const auto session = holder->second.session.lock()) table_.save_claim(*session);  // it may have answered by now
  }
  table_.written_back_.notify_all();
}

bool WriteGrants::is_written_back(uint64_t but_by, const Id& file) const {
  return std::ranges::any_of(accesses_, [&](const Access* access) {
    return access->may_write_back_ && access->session_ != but_by && access->file_ == file;
  });
}

// False: another session has it.
bool WriteGrants::add(const std::shared_ptr<Session>& session, const Id& file, uint32_t open) {
  const auto [grant, is_new] = grants_.try_emplace(file, Grant{session});
  if (grant->second.session != session) return false;
  grant->second.open = open;
  if (is_new) {
    ++size_;
    ++holders_.try_emplace(session->id(), Holder{session, 0, {}}).first->second.grants;
  }
  save_claim(*session);
  return true;
}

void WriteGrants::remove(Table::iterator grant) {
  const std::shared_ptr<Session> session = grant->second.session;
  histories_.at(history_of(grant->first)).ended = ++ended_;
  grants_.erase(grant);
  --size_;
  --holders_.at(session->id()).grants;
  save_claim(*session);
}

// The brick's next life believes what a session reclaims. So it must know whether the client may be unaware of a loss.
void WriteGrants::save_claim(Session& session) {
  const auto found = holders_.find(session.id());
  if (found == holders_.end()) return session.file().set_write_grants(false);
  Holder& holder = found->second;
  std::erase_if(holder.unanswered,
                [&](uint64_t recall) { return !session.notifications().is_pending(recall, wire::Op::kNotifyRecall); });
  const bool is_aware = holder.unanswered.empty() && (holds_changes_ || !session.to_reclaim());
  session.file().set_write_grants(holder.grants != 0 && is_aware);
  if (holder.grants == 0 && holder.unanswered.empty()) holders_.erase(found);
}

bool WriteGrants::grant(const std::shared_ptr<Session>& session, const Id& file, uint32_t open,
                        const std::function<bool()>& is_exclusive) {
  const MutexLock lock(mutex_);
  const History& history = histories_.at(history_of(file));
  if (holds_changes_ || (history.contended == file && boottime_ms() < history.contended_until_ms)) return false;
  const auto is_others = [&](const Access* access) {
    return access->file_ == file && access->session_ != session->id();
  };
  if (std::ranges::any_of(accesses_, is_others)) return false;
  const auto held = grants_.find(file);
  const bool is_new = held == grants_.end();
  if ((!is_new && held->second.is_recalled) || !add(session, file, open)) return false;
  // In this order: a reader gets its grant to cache, and then looks for write grants. So one of the two sees the other.
  if (is_exclusive()) return true;
  if (is_new) remove(grants_.find(file));
  return false;
}

bool WriteGrants::reclaim(const std::shared_ptr<Session>& session, const Id& file, uint32_t open) {
  const MutexLock lock(mutex_);
  const bool is_untouched = holds_changes_ || (session->to_reclaim() && !forfeited_.contains(file));
  return ((in_grace_ && is_untouched) || grants_.contains(file)) && add(session, file, open);
}

// What is forfeited is known in memory only. So a session that is not back by now reclaims nothing in a further life.
void WriteGrants::admit_changes(std::span<const std::shared_ptr<Session>> sessions) {
  const MutexLock lock(mutex_);
  holds_changes_ = false;
  for (const auto& session : sessions) save_claim(*session);
}

void WriteGrants::forfeit(std::span<const Id> files) {
  const MutexLock lock(mutex_);
  if (in_grace_) forfeited_.insert(files.begin(), files.end());
  if (forfeited_.size() > kForfeitedMax) in_grace_ = false;
}

void WriteGrants::end_grace() {
  const MutexLock lock(mutex_);
  in_grace_ = false;
  forfeited_ = std::unordered_set<Id>();
}

void WriteGrants::prolong() {
  const MutexLock lock(mutex_);
  for (auto& [session, holder] : holders_) holder.wrote_ms = boottime_ms() + wire::kGrantsMsMax;
}

void WriteGrants::open_ended(uint64_t session, const Id& file, uint32_t open) {
  if (size_.load() == 0) return;
  const MutexLock lock(mutex_);
  const auto grant = grants_.find(file);
  if (grant != grants_.end() && grant->second.session->id() == session && grant->second.open == open) remove(grant);
}

void WriteGrants::send_recall(const Id& file, Grant& grant, const Tell& tell) {
  if (grant.recall != 0) return;
  grant.is_recalled = true;
  grant.recall = tell(*grant.session, file);
  grant.recalled_ms = boottime_ms();
}

std::shared_ptr<Session> WriteGrants::ask_back(const Tell& tell) {
  const MutexLock lock(mutex_);
  for (auto next = grants_.begin(); next != grants_.end();) {
    const auto found = next++;
    auto& [file, grant] = *found;
    send_recall(file, grant, tell);
    const bool is_answered =
        grant.recall != 0 && !grant.session->notifications().is_pending(grant.recall, wire::Op::kNotifyRecall);
    if (is_answered || grant.session->ended()) remove(found);
  }
  return grants_.empty() ? nullptr : grants_.begin()->second.session;
}

bool WriteGrants::recall(uint64_t session, std::span<const Id> files, const Tell& tell, int64_t deadline_ms) {
  MutexLock lock(mutex_);
  for (const Id& file : files) {
    const auto found = grants_.find(file);
    if (found != grants_.end() && found->second.session->id() != session) send_recall(file, found->second, tell);
  }
  return std::ranges::all_of(files,
                             [&](const Id& file) REQUIRES(mutex_) { return await(lock, session, file, deadline_ms); });
}

// Ends a recalled grant if its holder has answered, or has been silent for too long.
bool WriteGrants::end_if_due(Table::iterator found) {
  const auto& [file, grant] = *found;
  Session& holder = *grant.session;
  const int64_t now = boottime_ms();
  if (!holder.ended() && grant.recall == 0) return false;
  if (!holder.ended() && holder.notifications().is_pending(grant.recall, wire::Op::kNotifyRecall)) {
    const int64_t heard_ms = std::max(grant.recalled_ms, holders_.at(holder.id()).wrote_ms);
    if (now < std::clamp(holder.grants_end(), heard_ms + kWriteRecallMinMs, heard_ms + kWriteRecallMaxMs)) return false;
    spdlog::warn("write_grant_revoked session={} peer={} file={}", holder.id(), holder.peer(), file.hex());
    std::erase_if(holders_, [](const auto& each) { return each.second.session.expired(); });
    holders_.at(holder.id()).unanswered.push_back(grant.recall);
  }
  History& history = histories_.at(history_of(file));
  history.contended = file, history.contended_until_ms = now + kContendedMs;
  remove(found);
  return true;
}

bool WriteGrants::await(NativeLock<LockLevel::kUnordered>& lock, uint64_t session, const Id& file,
                        int64_t deadline_ms) {
  for (;;) {
    const std::chrono::milliseconds left(deadline_ms - boottime_ms());
    if (!written_back_.wait_for(lock, left, [&]() REQUIRES(mutex_) { return !is_written_back(session, file); }))
      return false;
    const auto found = grants_.find(file);
    if (found == grants_.end() || found->second.session->id() == session) return true;
    if (!found->second.is_recalled) return false;  // a newer grant
    if (end_if_due(found)) return true;
    const Grant grant = found->second;
    if (grant.recall == 0) {  // its notifications are full
      written_back_.wait_for(lock, left);
      return false;
    }
    lock.unlock();
    const bool is_answered = grant.session->notifications().await_acknowledged(grant.recall, deadline_ms);
    lock.lock();
    if (!is_answered) return false;
  }
}

bool WriteGrants::was_granted(uint64_t session, const Id& file, uint64_t since) const {
  const MutexLock lock(mutex_);
  const auto grant = grants_.find(file);
  if (grant != grants_.end() && grant->second.session->id() != session) return true;
  return histories_.at(history_of(file)).ended > since;
}

bool WriteGrants::is_holder(uint64_t session) const {
  const MutexLock lock(mutex_);
  return holders_.contains(session);
}

size_t WriteGrants::holders() const {
  const MutexLock lock(mutex_);
  return holders_.size();
}

}  // namespace voldfs::server
