#include "dht/files/write_buffer.h"

#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "brick/client/limits.h"
#include "brick/wire/hints.h"
#include "dht/files/file_call.h"

namespace voldfs::dht {
namespace {

// Of one file; beyond, a write waits. A recall has to wait for all of them.
constexpr size_t kQueuedBatchesMax = kThreadsPerBrick + 2;
// The brick's word that it has room counts for this long. Then a write goes through, and asks again.
constexpr int64_t kRoomConfirmedMs = 1'000;
// ext4 and xfs take files of this size. Beyond it a write goes through, so that EFBIG is its own.
constexpr uint64_t kGatheredEndMax = uint64_t{1} << 40;

}  // namespace

WriteBuffer::WriteBuffer(WriteContext& context, OpenFilePtr file, const Grant& grant, const wire::Attr& attr,
                         bool is_new)
    : context_(context),
      file_(std::move(file)),
      grant_(grant),
      is_new_(is_new),
      confirmed_ms_(boottime_ms()),
      attr_(attr) {}

WriteBuffer::~WriteBuffer() { context_.free_bytes += static_cast<int64_t>(charged_bytes_); }

// A recall voids the grant before it calls drain(), which takes the mutex. So it finds all that was gathered.
bool WriteBuffer::may_gather() {
  gathers_ = gathers_ && !is_lost_ && boottime_ms() < confirmed_ms_ + kRoomConfirmedMs &&
             context_.coherence.may_gather(file_->node()->id(), grant_);
  return gathers_;
}

bool WriteBuffer::charge(size_t bytes) {
  if (bytes != 0 && (context_.free_bytes -= static_cast<int64_t>(bytes)) < 0) {
    context_.free_bytes += static_cast<int64_t>(bytes);
    return false;
  }
  charged_bytes_ += bytes;
  return true;
}

// Null: the mount's memory is used up.
WriteBuffer::Queued* WriteBuffer::open_batch() {
  if (!queue_.empty() && queue_.back().stage == Stage::kOpen) return &queue_.back();
  if (!charge(sizeof(Queued))) return nullptr;
  std::vector<std::byte> storage;
  if (!spares_.empty()) {
    storage = std::move(spares_.back());
    spares_.pop_back();
  }
  return &queue_.emplace_back(Queued{WriteBatch(std::move(storage)), ++last_number_, boottime_ms()});
}

void WriteBuffer::seal() {
  if (!queue_.empty() && queue_.back().stage == Stage::kOpen) queue_.back().stage = Stage::kSealed;
}

void WriteBuffer::discard(Queue::iterator queued) {
  size_t freed = sizeof(Queued);
  if (gathers_ && queued->batch.capacity() == wire::kDataMax) spares_.push_back(queued->batch.take_storage());
  else freed += queued->batch.capacity();
  queue_.erase(queued);
  charged_bytes_ -= freed;
  context_.free_bytes += static_cast<int64_t>(freed);
}

void WriteBuffer::drop_spares() {
  const size_t freed = std::exchange(spares_, {}).size() * wire::kDataMax;
  charged_bytes_ -= freed;
  context_.free_bytes += static_cast<int64_t>(freed);
}

std::optional<Result<wire::WriteReply>> WriteBuffer::write(uint64_t offset, std::span<const std::byte> data,
                                                           bool appends, const Caller& caller) {
  if (data.empty() || data.size() > wire::kDataMax) return std::nullopt;
  MutexLock lock(mutex_);
  if (auto room = await(lock, caller, [this]() REQUIRES(mutex_) { return queue_.size() < kQueuedBatchesMax; }); !room)
    return fail(room.error());
  if (appends) offset = attr_.size;
  // A write may take set-id bits away, which depends on who writes.
  if (!may_gather() || offset > kGatheredEndMax || (attr_.mode & (S_ISUID | S_ISGID))) return std::nullopt;
  if (!queue_.empty() && !queue_.back().batch.takes(offset, data.size(), appends)) seal();
  Queued* const open = open_batch();
  if (open == nullptr) return std::nullopt;
  if (!charge(open->batch.capacity_with(data.size()) - open->batch.capacity())) {
    if (open->batch.is_empty()) discard(std::prev(queue_.end()));
    return std::nullopt;
  }
  open->batch.add(offset, data, appends);
  open->thread = caller.pid;
  if (!std::exchange(has_writes_, true)) sole_writer_ = caller.pid;
  else if (sole_writer_ != caller.pid) sole_writer_ = 0;
  attr_.size = std::max(attr_.size, offset + data.size());
  if (open->batch.is_full()) seal();
  send_in_background();
  return wire::WriteReply{offset, static_cast<uint32_t>(data.size()), 0, attr_};
}

std::optional<wire::Attr> WriteBuffer::set_attributes(wire::Attr attr, uint32_t valid, uint32_t mode_bits) {
  valid &= ~(wire::kSetCtime | wire::kKillPrivileges);  // the brick sets the one itself, and there are no privileges
  if (!is_new_ || valid == 0 || (valid & ~wire::kSetWithData)) return std::nullopt;
  const MutexLock lock(mutex_);
  attr.mode = (attr.mode & mode_bits) | (attr_.mode & ~mode_bits);
  const uint32_t modes = attr_.mode | (valid & wire::kSetMode ? attr.mode : 0);
  if (!may_gather() || queue_.size() >= kQueuedBatchesMax || (modes & (S_ISUID | S_ISGID))) return std::nullopt;
  Queued* const open = open_batch();
  if (open == nullptr) return std::nullopt;
  if (valid == wire::kSetMode && attr.mode == attr_.mode) open->batch.repeat_mode(attr.mode);
  else open->batch.set_attributes(attr, valid);
  copy_attributes(attr, valid, attr_);
  attr_.blocks = (attr_.size + S_BLKSIZE - 1) / S_BLKSIZE;  // a file without blocks would be taken for one hole
  return attr_;
}

void WriteBuffer::stop_gathering() {
  const MutexLock lock(mutex_);
  gathers_ = false;
}

bool WriteBuffer::is_empty() const {
  const MutexLock lock(mutex_);
  return queue_.empty();
}

// The oldest batch that is not sent, if it may be now.
WriteBuffer::Queue::iterator WriteBuffer::claim_next() {
  const auto next =
      std::find_if(queue_.begin(), queue_.end(), [](const Queued& each) { return each.stage != Stage::kSent; });
  if (next == queue_.end() || next->stage == Stage::kOpen ||
      std::any_of(queue_.begin(), next, [&](const Queued& sent) { return next->batch.must_follow(sent.batch); }))
    return queue_.end();
  next->stage = Stage::kSent;
  return next;
}

void WriteBuffer::send_in_background() {
  for (auto next = claim_next(); next != queue_.end(); next = claim_next())
    context_.senders.run_in_lane(grant_.brick, [self = shared_from_this(), next] { self->send(next, false); });
}

Result<wire::Reply> WriteBuffer::call(const WriteBatch& batch, bool only_if_up, uint16_t hints) {
  if (is_lost_) return fail(EIO);
  // Its offset counts what is lost, so it would leave a hole in a log.
  if (const int refusal = refusal_; refusal != 0 && batch.has_appends()) return fail(refusal);
  Caller writer;
  writer.uid = file_->opener().uid, writer.gid = file_->opener().gid;
  writer.only_if_up = only_if_up;
  writer.interrupted = &context_.is_stopping;
  writer.revoked = &is_lost_;
  const auto make = [&](const wire::ObjectRef& object, uint32_t open) {
    wire::Request request = batch.request(object, open);
    request.header().flags |= hints;
    // It is not writer.pid, because the caches assume that a caller is still in its system call.
    request.header().pid = sole_writer_;
    return request;
  };
  const std::vector<OwnWrites::Range> ranges = batch.ranges();
  const OwnWrites::Write writing(file_->own_writes(), ranges);
  return call_file(context_.rpc, file_, true, make, writer);
}

// For a batch that has found no room as a whole. An error is of another kind.
Result<void> WriteBuffer::send_what_fits(const Queued& queued, bool only_if_up) {
  stop_gathering();
  std::optional<Error> refusal;
  uint64_t lost_from = UINT64_MAX;
  for (const WriteBatch& piece : queued.batch.pieces()) {
    const auto reply = call(piece, only_if_up, 0);
    if (reply) continue;
    if (!is_lack_of_room(reply.error())) return fail(reply.error());
    refusal = reply.error();
    lost_from = std::min(lost_from, piece.first_offset());
  }
  if (!refusal) return {};
  refusal_ = refusal->code;
  announce_loss(*refusal, file_->note_refused_write_back(*refusal, lost_from, queued.thread));
  return {};
}

void WriteBuffer::report_loss(Error error) {
  is_lost_ = true;
  const bool is_of_disk = error.code == EFBIG || error.code == EROFS;
  if (file_->note_failed_write_back(is_of_disk ? error : Error(EIO))) announce_loss(error, true);
}

void WriteBuffer::announce_loss(Error error, bool is_news) {
  if (is_news)
    spdlog::warn("gathered_writes_lost file={} brick={} error={}", file_->node()->id().hex(), grant_.brick, error.code);
  context_.coherence.writes_lost(file_->node(), grant_.brick);
}

// No other thread changes a batch that is sent.
std::optional<wire::Reply> WriteBuffer::send(Queue::iterator queued, bool only_if_up, uint16_t hints) {
  auto reply = call(queued->batch, only_if_up, hints);
  Result<void> sent;
  if (!reply) sent = is_lack_of_room(reply.error()) ? send_what_fits(*queued, only_if_up) : fail(reply.error());
  const bool is_put_off = only_if_up && !sent && sent.error().code == EHOSTDOWN;
  if (!sent && !is_put_off) report_loss(sent.error());
  context_.written(file_->node()->id());

  MutexLock lock(mutex_);
  if (reply && (reply->header.flags & wire::kReplyFlagWriteGrant)) confirmed_ms_ = boottime_ms();
  else gathers_ = false;
  if (is_put_off) queued->stage = Stage::kSealed;
  else discard(queued);
  send_in_background();
  std::vector<std::function<void()>> due;
  if (queue_.empty()) due.swap(when_empty_);
  lock.unlock();
  progress_.notify_all();
  for (const auto& done : due) done();
  if (!reply) return std::nullopt;
  return std::move(*reply);
}

Result<void> WriteBuffer::await(NativeLock<LockLevel::kUnordered>& lock, const Caller& caller,
                                const std::function<bool()>& is_done) {
  while (!progress_.wait_for(lock, std::chrono::milliseconds(client::kInterruptMs), is_done)) {
    context_.senders.see_to_thread();
    if (context_.topology.is_up(grant_.brick)) continue;
    // The request only waits for the brick, by the same rules and limits as any other.
    lock.unlock();
    const auto back = context_.rpc.call(grant_.brick, wire::Request(wire::Op::kStatfs), caller);
    lock.lock();
    if (!back && !is_done()) return fail(back.error());
  }
  return {};
}

Result<void> WriteBuffer::flush(const Caller& caller) {
  MutexLock lock(mutex_);
  const uint64_t last = last_number_;
  seal();
  if (const auto next = claim_next(); next != queue_.end()) {  // by this thread, which saves two wake-ups
    lock.unlock();
    send(next, true);
    lock.lock();
  }
  return await(lock, caller, [&]() REQUIRES(mutex_) { return queue_.empty() || queue_.front().number > last; });
}

// Reads and recalls wait for a batch. So it carries no sync of earlier writes, which could take long.
std::optional<Result<void>> WriteBuffer::send_with_sync(bool data_only) {
  Durability& durability = file_->durability();
  const uint64_t begun = durability.begin_sync() + 1;  // the batch is one more write
  if (!durability.is_clean() || file_->sync_failed() || file_->lock_lost()) return std::nullopt;
  MutexLock lock(mutex_);
  if (queue_.size() != 1) return std::nullopt;
  seal();
  const auto only = claim_next();
  if (only == queue_.end()) return std::nullopt;
  lock.unlock();

  const auto reply = send(only, true, data_only ? wire::kRequestFlagDataSync : wire::kRequestFlagSync);
  if (!reply) return std::nullopt;
  const auto synced = reply->body<wire::SyncReply>();
  if (!synced) return std::nullopt;  // an older brick
  if (const Error error(static_cast<int>(synced->status)); error.code != 0) {
    if (!error.is_errno()) return std::nullopt;
    file_->set_sync_failed();
    return fail(error);
  }
  if (reply->asked_brick == file_->brick()) durability.end_sync(begun, reply->header.verifier);
  return Result<void>();
}

void WriteBuffer::drain(std::function<void()> done) {
  MutexLock lock(mutex_);
  gathers_ = false;
  if (queue_.empty()) {
    lock.unlock();
    return done();
  }
  when_empty_.push_back(std::move(done));
  seal();
  send_in_background();
}

bool WriteBuffer::tick() {
  const MutexLock lock(mutex_);
  if (queue_.empty()) {
    drop_spares();
    return may_gather();
  }
  if (boottime_ms() >= queue_.back().begun_ms + kGatherMs) seal();
  send_in_background();
  context_.senders.see_to_thread();
  return true;
}

bool WriteBuffer::reclaim() {
  if (is_lost_ || is_empty()) return true;
  const auto reclaimed = file_->reclaim_write_grant();
  if (!reclaimed && reclaimed.error().code == EHOSTDOWN) return false;
  if (!reclaimed) is_lost_ = true;  // the next batch reports it
  return true;
}

}  // namespace voldfs::dht
