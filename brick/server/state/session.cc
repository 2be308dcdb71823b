#include "brick/server/state/session.h"

#include <chrono>
#include <cstring>

#include "brick/wire/ops.h"

namespace voldfs::server {

Session::Session(std::unique_ptr<SlotFile> slots, uint32_t lease_ms, bool restored)
    : file_(std::move(slots)),
      id_(file_->header().session),
      client_(file_->header().client),
      slot_count_(file_->slots()),
      lease_ms_(lease_ms),
      lease_end_(boottime_ms() + lease_ms),
      to_reclaim_(restored) {
  for (uint32_t i = 0; i < slot_count_; ++i) {
    // A request that began and noted nothing has changed nothing: it may come again with its sequence.
    slots_[i].newest = file_->sequence(i);
  }
  is_restoring_ = file_->header().restores != 0;
  save_lease();
}

void Session::set_restoring() {
  if (!is_restoring_.exchange(true)) file_->note_restore();
}

void Session::end() {
  ended_.store(true);
  notifications_.wake();
}

Session::Entry Session::enter(uint32_t slot, uint64_t sequence, bool once, bool acts, uint64_t connection,
                              int64_t wait_ms) {
  Slot& own = slots_[slot];
  std::unique_lock lock(own.mutex);
  if (sequence < own.newest || connection < own.connection) return Entry::kStale;
  own.connection = connection;
  if (own.running && !own.left.wait_for(lock, std::chrono::milliseconds(wait_ms), [&own] { return !own.running; })) {
    return Entry::kBusy;
  }
  if (ended() || file_->frozen()) return Entry::kGone;
  if (sequence < own.newest || connection < own.connection) return Entry::kStale;
  if (once && file_->state(slot) == SlotState::kDone && file_->sequence(slot) == sequence) return Entry::kReplay;
  own.newest = sequence;
  own.running = true;
  own.acting = acts;
  if (once) file_->begin(slot, sequence);
  return Entry::kRun;
}

void Session::acted(uint32_t slot) {
  Slot& own = slots_[slot];
  {
    std::lock_guard lock(own.mutex);
    own.acting = false;
  }
  own.left.notify_all();
}

void Session::acts(uint32_t slot) {
  Slot& own = slots_[slot];
  std::lock_guard lock(own.mutex);
  own.acting = true;
}

void Session::leave(uint32_t slot) {
  Slot& own = slots_[slot];
  {
    std::lock_guard lock(own.mutex);
    own.running = own.acting = false;
  }
  own.left.notify_all();
}

wire::EntryBody opened_by(const wire::ReplyBuilder& reply) {
  const auto op = static_cast<wire::Op>(reply.header.op);
  const bool opens = op == wire::Op::kOpen || op == wire::Op::kCreate || op == wire::Op::kTmpfile;
  wire::EntryBody entry;
  if (!opens || reply.header.status != 0 || reply.header.body_size != sizeof entry) return {};
  std::memcpy(&entry, reply.body.data(), sizeof entry);
  return entry;
}

wire::EntryBody Session::opened_by(uint32_t slot, uint64_t sequence) const {
  if (file_->state(slot) != SlotState::kDone || file_->sequence(slot) != sequence) {
    wire::EntryBody noted{};
    if (slots_[slot].open_sequence == sequence) noted.open = slots_[slot].open;
    return noted;
  }
  wire::ReplyBuilder reply;
  file_->recall(slot, reply);
  return server::opened_by(reply);
}

uint32_t Session::note_open(uint32_t slot, uint64_t sequence, uint32_t open) {
  Slot& own = slots_[slot];
  const uint32_t earlier = own.open_sequence == sequence ? own.open : 0;
  own.open_sequence = sequence, own.open = open;
  return earlier;
}

bool Session::await_idle(uint32_t within_ms) {
  const auto until = std::chrono::steady_clock::now() + std::chrono::milliseconds(within_ms);
  for (Slot& slot : slots_) {
    std::unique_lock lock(slot.mutex);
    if (!slot.left.wait_until(lock, until, [&slot] { return !slot.acting; })) return false;
  }
  return true;
}

}  // namespace voldfs::server
