#include "dht/mirror/source_link.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <fstream>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/encoding.h"
#include "brick/wire/mirror.h"
#include "brick/wire/steps.h"
#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

// While mounts use a brick, the mirror leaves most of its disk's time to them.
constexpr uint32_t kBusyWindow = 2;
constexpr int64_t kBusyMs = 1'000;
// A shorter outage costs nothing. After a longer one, the round continues from its cursor.
constexpr int64_t kOutageMs = 10'000;
constexpr std::chrono::milliseconds kOutagePause{200};

// Estimates the bytes of a query's answer, or for hashes the work at the disk.
uint64_t weight_of(const wire::SnapshotReadBody& body, size_t data_size) {
  using enum wire::SnapshotQuery;
  switch (body.query) {
    case kRead: return body.size + sizeof(wire::BatchedQuery);
    case kHashes: return std::max<uint64_t>(body.size / 8, 1024);
    case kLookup: return std::min<uint64_t>(data_size / 2, wire::kSnapshotLookupsMax) * sizeof(wire::SnapshotEntry);
    case kChanges: return SourceLink::kReadBytes;
    case kNames: return SourceLink::kReadBytes / 16;
    default: return 1024;
  }
}

// Takes one answer from the front of `in`. The outer error means that it is malformed.
Result<Result<wire::Reply>> take_answer(std::span<const std::byte>& in) {
  wire::BatchedAnswer fixed;
  wire::Reply reply;
  std::string_view body, data;
  if (!encoding::take(in, fixed) || fixed.body_size > wire::kBodyMax ||
      !encoding::take_text(in, fixed.body_size, body) || !encoding::take_text(in, fixed.name_size, reply.name) ||
      !encoding::take_text(in, fixed.name2_size, reply.name2) || !encoding::take_text(in, fixed.data_size, data))
    return fail(EPROTO);
  if (fixed.status != 0)
    return Result<Result<wire::Reply>>(tl::in_place, fail(static_cast<int>(fixed.status & 0xffff)));
  reply.header.body_size = fixed.body_size;
  std::memcpy(reply.body_buffer(), body.data(), body.size());
  encoding::put_text(reply.owned_data, data);
  reply.data = reply.owned_data;
  return Result<Result<wire::Reply>>(tl::in_place, std::move(reply));
}

}  // namespace

bool has_too_much_memory(uint64_t resident_bytes_max) {
  uint64_t pages = 0, resident_pages = 0;
  std::ifstream("/proc/self/statm") >> pages >> resident_pages;
  return resident_pages * static_cast<uint64_t>(::getpagesize()) > resident_bytes_max;
}

Result<wire::Reply> SourceLink::ask(SubvolumeId brick, const wire::SnapshotReadBody& body, std::string_view name,
                                    std::span<const std::byte> data) {
  ++queries_;
  Query query{body, name, data};
  MutexLock lock(mutex_);
  Queue& queue = queues_[brick];
  queue.waiting.push_back(&query);
  while (!query.answer) {
    const bool is_next = !queue.waiting.empty() && queue.waiting.front() == &query;
    if (is_next && queue.in_flight < (boottime_ms() < queue.busy_until_ms ? kBusyWindow : kWindow))
      send_front(brick, queue, lock);
    else query.changed.wait(lock);
  }
  return std::move(*query.answer);
}

void SourceLink::send_front(SubvolumeId brick, Queue& queue, NativeLock<LockLevel::kLeaf>& lock) {
  const auto wake_next = [&] {
    if (!queue.waiting.empty()) queue.waiting.front()->changed.notify_one();
  };
  std::vector<Query*> batch;
  for (uint64_t weight = 0; !queue.waiting.empty(); queue.waiting.pop_front()) {
    Query* const next = queue.waiting.front();
    weight += weight_of(next->body, next->data.size());
    if (!batch.empty() && weight > kReadBytes) break;
    batch.push_back(next);
  }
  ++queue.in_flight;
  wake_next();
  lock.unlock();
  auto answers = send(brick, batch);
  lock.lock();
  --queue.in_flight;

  if (answers) {
    if (queue.mount_requests && *queue.mount_requests != answers->mount_requests)
      queue.busy_until_ms = boottime_ms() + kBusyMs;
    queue.mount_requests = answers->mount_requests;
  }
  const size_t answered = answers ? answers->replies.size() : batch.size();
  for (size_t i = 0; i < answered; ++i) {
    batch[i]->answer.emplace(answers ? std::move(answers->replies[i]) : fail(answers.error()));
    batch[i]->changed.notify_one();
  }
  queue.waiting.insert(queue.waiting.begin(), batch.begin() + static_cast<ptrdiff_t>(answered), batch.end());
  wake_next();
}

Result<SourceLink::Answers> SourceLink::send(SubvolumeId brick, const std::vector<Query*>& batch) {
  if (has_too_much_memory(resident_bytes_max_)) return fail(ENOMEM);
  std::vector<std::byte> queries;
  for (const Query* query : batch) {
    if (query->name.size() > wire::kNameMax) return fail(EPROTO);
    wire::append_bytes(queries,
                       wire::bytes_of(wire::BatchedQuery{query->body, static_cast<uint32_t>(query->name.size()),
                                                         static_cast<uint32_t>(query->data.size())}));
    encoding::put_text(queries, query->name);
    wire::append_bytes(queries, query->data);
  }
  if (queries.size() > wire::kDataMax) return fail(EPROTO);
  const wire::SnapshotReadBody body{.query = wire::SnapshotQuery::kBatch};
  const auto reply = call(brick, wire::Request(wire::Op::kSnapshotRead, body, {}, {}, queries));
  const auto told = reply ? reply->body<wire::BatchReply>() : fail(reply.error());
  if (!told) return fail(told.error());

  Answers answers{.mount_requests = told->mount_requests};
  for (std::span<const std::byte> rest = reply->data; !rest.empty();) {
    auto answer = take_answer(rest);
    if (!answer || answers.replies.size() == batch.size()) return fail(EPROTO);
    answers.replies.push_back(std::move(*answer));
  }
  // A full page of names fits only into a reply of its own.
  if (const Query& first = *batch.front(); answers.replies.empty())
    answers.replies.push_back(
        call(brick, wire::Request(wire::Op::kSnapshotRead, first.body, first.name, {}, first.data)));
  return answers;
}

Result<wire::Reply> SourceLink::call(SubvolumeId brick, const wire::Request& request) {
  for (std::optional<int64_t> until_ms; lost_brick_ == 0; std::this_thread::sleep_for(kOutagePause)) {
    wire::Reply refusal;
    auto reply = rpc_.call(brick, request, unless_down({}), &refusal);
    if (reply) {
      const uint64_t bytes = sizeof reply->header + reply->header.body_size + reply->data.size();
      bytes_received_ += bytes;
      wait_for_bandwidth(bytes);
      return reply;
    }
    const bool is_refusal = refusal.header.magic == wire::kReplyMagic && reply.error().is_errno();
    if (is_refusal || reply.error().code == wire::kDirAbsent || brick == 0) return reply;
    if (!until_ms) until_ms = boottime_ms() + kOutageMs;
    if (boottime_ms() >= *until_ms) lost_brick_ = brick;
  }
  return fail(EHOSTDOWN);
}

void SourceLink::wait_for_bandwidth(uint64_t bytes) {
  if (bwlimit_ == 0) return;
  MutexLock lock(mutex_);
  const int64_t now_us = monotonic_us();
  allowed_at_us_ = std::max(allowed_at_us_, now_us) + static_cast<int64_t>(bytes * 1'000'000 / bwlimit_);
  const std::chrono::microseconds pause(allowed_at_us_ - now_us);
  lock.unlock();
  std::this_thread::sleep_for(pause);
}

}  // namespace voldfs::dht
