#include "mgmt/member/log_handle.h"

#include <sys/statvfs.h>

#include <algorithm>
#include <thread>

namespace voldfs::mgmt {

std::shared_ptr<Consensus> LogHandle::get() const {
  const MutexLock lock(mutex_);
  return log_;
}

bool LogHandle::is_still_open(const std::weak_ptr<Consensus>& log) const {
  const auto running = get();
  return running && running == log.lock();
}

void LogHandle::await_applied() const {
  if (const auto running = get()) running->await_applied();
}

ConsensusStatus LogHandle::status() const {
  const auto running = get();
  return running ? running->status() : ConsensusStatus{};
}

std::string LogHandle::trouble() const {
  const MutexLock lock(mutex_);
  return trouble_;
}

bool LogHandle::is_empty() const {
  const auto running = get();
  return running && running->status().last_index == 0;
}

bool LogHandle::is_disk_full() const {
  struct statvfs space {};
  return ::statvfs(local_.options().state_dir.c_str(), &space) == 0 && space.f_bfree * space.f_frsize < kSegmentSize;
}

bool LogHandle::is_voter() const {
  const uint64_t mine = local_.identity().voter;
  const std::vector<Member> members = status().members;
  return std::ranges::any_of(
      members, [&](const Member& member) { return member.voter == mine && member.role == MemberRole::kVoter; });
}

bool LogHandle::is_pair_with(const Peer& peer) const {
  const uint64_t mine = local_.identity().voter;
  const std::vector<Member> members = status().members;
  return members.size() == 2 && std::ranges::all_of(members, [&](const Member& member) {
           return member.role == MemberRole::kVoter && (member.voter == mine || member.voter == peer.voter);
         });
}

void LogHandle::set(std::unique_ptr<Consensus> log) {
  const MutexLock lock(mutex_);
  log_ = std::move(log);
  trouble_.clear();
}

void LogHandle::close() {
  std::shared_ptr<Consensus> closing;
  {
    const MutexLock lock(mutex_);
    closing.swap(log_);
  }
  // Every other holder waits for one answer at most.
  while (closing && closing.use_count() > 1) std::this_thread::sleep_for(std::chrono::milliseconds(1));
}

void LogHandle::set_trouble(std::string trouble) {
  const MutexLock lock(mutex_);
  trouble_ = std::move(trouble);
}

}  // namespace voldfs::mgmt
