#include "brick/client/ask_replicas.h"

#include <algorithm>
#include <chrono>
#include <optional>

#include "brick/base/mutex.h"
#include "brick/client/background_thread.h"
#include "brick/client/connection.h"
#include "brick/wire/view.h"

namespace voldfs::client {
namespace {

using Replies = std::vector<Result<wire::Reply>>;

// Waits for all replicas, but only for kStragglerMs after a reply that `suffices`. A late one has ETIMEDOUT.
Replies ask_in_parallel(const BrickAddress& set, const ClientOptions& options, wire::Op op,
                        std::span<const std::byte> data, bool (*suffices)(const wire::Reply&)) {
  const size_t count = set.replicas.size();
  Mutex<LockLevel::kUnordered> mutex;  // Guards the next three variables. No other lock is taken while it is held.
  Replies replies;
  size_t answered = 0;
  bool has_enough = false;
  ConditionVariable changed;
  for (size_t i = 0; i < count; ++i) replies.emplace_back(fail(ETIMEDOUT));

  std::vector<std::jthread> threads;
  for (size_t i = 0; i < count; ++i) {
    const auto ask_one = [&, i](const std::stop_token& cut) {
      auto reply = ask_endpoint(set.of_replica(i), options, wire::Request(op, data), cut);
      if (cut.stop_requested()) return;
      const MutexLock lock(mutex);
      has_enough = has_enough || (reply && suffices(*reply));
      replies[i] = std::move(reply);
      ++answered;
      changed.notify_one();
    };
    if (!threads.emplace_back(start_background_thread(ask_one)).joinable()) ask_one({});
  }
  {
    MutexLock lock(mutex);
    changed.wait_for(lock, std::chrono::milliseconds(options.connect_timeout_ms),
                     [&] { return has_enough || answered == count; });
    if (has_enough) changed.wait_for(lock, std::chrono::milliseconds(kStragglerMs), [&] { return answered == count; });
  }
  threads.clear();
  return replies;
}

// Of replies that have all failed. What a replica has said tells more than that another is out of reach.
Error most_telling_error(const Replies& replies) {
  const auto said = std::ranges::find_if(replies, [](const auto& reply) { return !is_unreachable(reply.error()); });
  return (said != replies.end() ? *said : replies.front()).error();
}

bool is_from_primary(const wire::Reply& reply) {
  const auto view = reply.body<wire::ViewBody>();
  return view && view->term != 0 && view->primary == view->replica;
}

}  // namespace

Result<size_t> find_primary(const BrickAddress& set, const ClientOptions& options) {
  const Replies replies = ask_in_parallel(set, options, wire::Op::kViewGet, {}, is_from_primary);
  std::optional<uint64_t> newest_term;
  Result<size_t> primary = fail(wire::kNotPrimary);
  for (size_t i = 0; i < replies.size(); ++i) {
    if (!replies[i]) continue;
    const uint64_t term = replies[i]->body<wire::ViewBody>().value_or(wire::ViewBody{}).term;
    if (term > newest_term) {
      newest_term = term;
      primary = fail(wire::kNotPrimary);
    }
    if (term == newest_term && is_from_primary(*replies[i])) primary = i;
  }
  return newest_term ? primary : fail(most_telling_error(replies));
}

std::vector<Result<std::vector<std::byte>>> ask_replicas(const BrickAddress& set, const ClientOptions& options,
                                                         wire::Op op, std::span<const std::byte> data) {
  std::vector<Result<std::vector<std::byte>>> answers;
  for (auto& reply : ask_in_parallel(set, options, op, data, [](const wire::Reply&) { return false; }))
    answers.push_back(reply.map([](wire::Reply& whole) { return std::move(whole.owned_data); }));
  return answers;
}

Result<std::vector<std::byte>> ask_set(const BrickAddress& set, const ClientOptions& options, wire::Op op,
                                       std::span<const std::byte> data) {
  if (op != wire::Op::kMapGet && op != wire::Op::kMapPut) {
    const auto primary = find_primary(set, options);
    return primary ? ask(set.of_replica(*primary), options, op, data) : fail(primary.error());
  }
  Replies replies = ask_in_parallel(set, options, op, data, [](const wire::Reply& reply) {
    return reply.header.op == static_cast<uint16_t>(wire::Op::kMapGet);
  });
  auto& newest = *std::ranges::max_element(replies, {}, [](const Result<wire::Reply>& reply) {
    return reply ? std::optional<uint64_t>(reply->header.map_version) : std::nullopt;
  });
  if (!newest) return fail(most_telling_error(replies));
  return std::move(newest->owned_data);
}

}  // namespace voldfs::client
