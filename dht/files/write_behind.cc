#include "dht/files/write_behind.h"

#include <chrono>
#include <future>
#include <utility>

#include "brick/base/config/volume_options.h"
#include "brick/wire/file_state.h"
#include "dht/files/file_ops.h"

namespace voldfs::dht {

WriteBehind::WriteBehind(const Topology& topology, Rpc& rpc, Coherence& coherence, const VolumeOptions& options)
    : mount_option_(options.write_behind),
      context_{topology, rpc, coherence, [this](const Id& file) { stamp(activities_.at(slot_of(file)).written); },
               int64_t{options.write_behind_bytes}} {}

bool WriteBehind::is_on() const {
  const auto map = context_.topology.map();
  return mount_option_.value_or(kWriteBehindOption.in(map->options)) && !kReadOnlyOption.in(map->options);
}

// Never sets it back.
void WriteBehind::stamp(std::atomic<uint64_t>& time) {
  const uint64_t now = ++clock_;
  for (uint64_t before = time.load(); before < now && !time.compare_exchange_weak(before, now);) {
  }
}

WriteBehind::BufferPtr WriteBehind::find(const Id& file) const {
  const MutexLock lock(mutex_);
  const auto found = buffers_.find(file);
  return found != buffers_.end() ? found->second : nullptr;
}

std::vector<WriteBehind::BufferPtr> WriteBehind::all() const {
  std::vector<BufferPtr> buffers;
  const MutexLock lock(mutex_);
  buffers.reserve(buffers_.size());
  for (const auto& [file, buffer] : buffers_) buffers.push_back(buffer);
  return buffers;
}

// Only if no other change has overlapped the request that brought the grant, because the buffer must know the size.
void WriteBehind::adopt(const BufferPtr& buffer, uint64_t since, uint32_t own_bypasses) {
  const Id& file = buffer->file()->node()->id();
  const Activity& activity = activities_.at(slot_of(file));
  const MutexLock lock(mutex_);
  if (is_draining_ || activity.bypasses != own_bypasses || activity.bypassed > since) return;
  buffers_.try_emplace(file, buffer);
  schedule_tick();
}

// REQUIRES: it is empty, and gathers no more.
void WriteBehind::forget(const BufferPtr& buffer) {
  const MutexLock lock(mutex_);
  const auto found = buffers_.find(buffer->file()->node()->id());
  if (found != buffers_.end() && found->second == buffer) buffers_.erase(found);
}

Result<void> WriteBehind::finish(const BufferPtr& buffer, const Caller& caller) {
  if (!buffer) return {};
  buffer->stop_gathering();
  return buffer->flush(caller).map([&] { forget(buffer); });
}

void WriteBehind::created(const Created& made, uint64_t since) {
  if (made.write_grant.may_be_kept)
    adopt(std::make_shared<WriteBuffer>(context_, made.file, made.write_grant, made.entry.attr, true), since, 0);
}

Result<wire::WriteReply> WriteBehind::write(const OpenFilePtr& file, uint64_t offset, std::span<const std::byte> data,
                                            uint32_t io_flags, const Caller& caller) {
  constexpr uint32_t kThrough = wire::kIoSync | wire::kIoDataSync | wire::kIoDirect;
  const bool is_of_mapping = (io_flags & ~wire::kIoWasRead) == 0;  // nobody would repeat that write after an error
  const bool may_fail = file->sync_failed() || file->lock_lost() || file->refused_writes().is_due_to_write();
  if ((io_flags & kThrough) || may_fail || !is_on()) io_flags &= ~wire::kIoGather;
  const BufferPtr buffer = io_flags & wire::kIoGather ? find(file->node()->id()) : nullptr;
  if (buffer && buffer->file() == file)
    if (const auto gathered = buffer->write(offset, data, io_flags & wire::kIoAppend, caller)) return *gathered;
  return bypass(*file->node(), caller, [&]() -> Result<wire::WriteReply> {
    if (const auto intact = file->check_written_back(); !intact) return fail(intact.error());
    const auto place = io_flags & wire::kIoAppend ? std::nullopt : std::optional(offset);
    const auto fitted = is_of_mapping ? Result<void>() : file->refused_writes().report_to_write(place);
    if (!fitted) return fail(fitted.error());
    const uint64_t since = now();
    Grant grant;
    auto written = write_file(context_.rpc, file, offset, data, io_flags, caller, grant);
    if (written && written->size == data.size() && grant.may_be_kept)
      adopt(std::make_shared<WriteBuffer>(context_, file, grant, written->attr, false), since, 1);
    return written;
  });
}

std::optional<Entry> WriteBehind::set_attributes(const NodePtr& node, const wire::Attr& attr, uint32_t valid,
                                                 uint32_t mode_bits) {
  const BufferPtr buffer = find(node->id());
  // The buffer's link count would bring a removed file back to life.
  const auto changed =
      buffer && !node->removed() && is_on() ? buffer->set_attributes(attr, valid, mode_bits) : std::nullopt;
  if (!changed) return std::nullopt;
  Entry entry;
  entry.node = node;
  entry.attr = *changed;
  return entry;
}

Result<void> WriteBehind::flush(const Node& node, const Caller& caller) {
  const BufferPtr buffer = node.is_file() ? find(node.id()) : nullptr;
  return buffer ? buffer->flush(caller) : Result<void>();
}

Result<void> WriteBehind::flush(const Node& dir, std::string_view name, const Caller& caller) {
  for (const BufferPtr& buffer : all()) {
    const Node::Name has = buffer->file()->node()->name();
    if (has.parent.get() != &dir || has.name != name) continue;
    if (auto flushed = buffer->flush(caller); !flushed) return flushed;
    if (auto intact = buffer->file()->check_written_back(); !intact) return intact;
    if (auto fitted = buffer->file()->refused_writes().check(); !fitted) return fitted;
  }
  return {};
}

std::optional<Result<void>> WriteBehind::send_with_sync(const OpenFilePtr& file, bool data_only) {
  const BufferPtr buffer = find(file->node()->id());
  return buffer && buffer->file() == file ? buffer->send_with_sync(data_only) : std::nullopt;
}

// In this order, because a batch is stamped before it leaves its buffer.
bool WriteBehind::may_lack_writes(const Node& node, uint64_t since) const {
  if (!node.is_file()) return false;
  const BufferPtr buffer = find(node.id());
  return (buffer && !buffer->is_empty()) || activities_.at(slot_of(node.id())).written > since;
}

// It may be the last close, and after that nobody would hear of an error. So the buffer ends.
Result<void> WriteBehind::close(const OpenFilePtr& file, const Caller& caller) {
  const BufferPtr buffer = find(file->node()->id());
  if (auto sent = finish(buffer && buffer->file() == file ? buffer : nullptr, caller); !sent) return sent;
  return file->check_written_back().and_then([&] { return file->refused_writes().report_to_close(caller.pid); });
}

void WriteBehind::release(const OpenFilePtr& file, std::function<void()> done) {
  const BufferPtr buffer = find(file->node()->id());
  if (!buffer || buffer->file() != file) return done();
  buffer->drain(std::move(done));
  if (buffer->is_empty()) forget(buffer);
}

bool WriteBehind::drain_all(int64_t wait_ms) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(wait_ms);
  {
    const MutexLock lock(mutex_);
    is_draining_ = true;
  }
  std::vector<std::future<void>> drains;
  for (const BufferPtr& buffer : all()) {
    const auto drained = std::make_shared<std::promise<void>>();
    drains.push_back(drained->get_future());
    buffer->drain([drained] { drained->set_value(); });
  }
  return std::ranges::all_of(
      drains, [&](const auto& drain) { return drain.wait_until(deadline) == std::future_status::ready; });
}

Result<void> WriteBehind::changed(const Change& change) {
  if (change.what & Change::kWriteGrant)
    if (const BufferPtr buffer = find(change.node->id())) buffer->drain(change.reply->defer());
  return {};
}

bool WriteBehind::reclaim(SubvolumeId ordinal) {
  const std::vector<BufferPtr> buffers = all();
  return std::ranges::all_of(
      buffers, [ordinal](const BufferPtr& buffer) { return buffer->file()->brick() != ordinal || buffer->reclaim(); });
}

void WriteBehind::schedule_tick() {
  if (std::exchange(is_ticking_, true)) return timer_.see_to_thread();
  timer_.run(std::chrono::milliseconds(WriteBuffer::kGatherMs), [this] { tick(); });
}

void WriteBehind::tick() {
  for (const BufferPtr& buffer : all())
    if (!buffer->tick()) forget(buffer);
  const MutexLock lock(mutex_);
  is_ticking_ = false;
  if (!buffers_.empty()) schedule_tick();
}

void WriteBehind::stop() {
  context_.is_stopping = true;
  timer_.stop();
  context_.senders.stop();
}

}  // namespace voldfs::dht
