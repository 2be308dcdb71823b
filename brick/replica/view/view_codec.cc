#include "brick/replica/view/view_codec.h"

#include <utility>

#include "brick/base/encoding.h"

namespace voldfs::replica::views {
namespace {

using encoding::put;
using encoding::take;

// Terms and times are below this, so that sums of them cannot overflow.
constexpr uint64_t kNumberLimit = uint64_t{1} << 62;

struct PromiseBytes {
  uint64_t promised;
  Id promised_to;
};
static_assert(sizeof(PromiseBytes) == 24);

struct ViewBytes {
  Id lineage, founder, primary, boot;
  uint64_t term, number;
  uint32_t min_in_sync;
  uint8_t owes_scrub, in_sync_count, voter_count, old_voter_count;
};
static_assert(sizeof(ViewBytes) == 88);

struct HeartbeatBytes {
  uint64_t asked_ms, lease_end_ms;
  Position position;
  Id bound_to, successor;
  Claim claim;
  Condition condition;
  uint8_t rank, wants_lease, can_store, is_eligible;
  uint8_t load, reserved;
};
static_assert(sizeof(HeartbeatBytes) == 72);

void put_record(std::vector<std::byte>& bytes, const VoteRecord& record) {
  put(bytes, PromiseBytes{record.promised, record.promised_to});
  if (!record.view) return;
  const View& view = *record.view;
  put(bytes, ViewBytes{view.lineage, view.founder, view.primary, view.boot, view.term, view.number, view.min_in_sync,
                       view.owes_scrub, static_cast<uint8_t>(view.in_sync.size()),
                       static_cast<uint8_t>(view.voters.size()), static_cast<uint8_t>(view.old_voters.size())});
  for (const auto* list : {&view.in_sync, &view.voters, &view.old_voters}) {
    for (const Id& id : *list) put(bytes, id);
  }
}

Result<View> decode_view(std::span<const std::byte> bytes) {
  ViewBytes fixed{};
  if (!take(bytes, fixed)) return fail(EBADMSG);
  View view{.lineage = fixed.lineage,
            .term = fixed.term,
            .number = fixed.number,
            .primary = fixed.primary,
            .in_sync = std::vector<Id>(fixed.in_sync_count),
            .voters = std::vector<Id>(fixed.voter_count),
            .old_voters = std::vector<Id>(fixed.old_voter_count),
            .min_in_sync = fixed.min_in_sync,
            .boot = fixed.boot,
            .owes_scrub = fixed.owes_scrub != 0,
            .founder = fixed.founder};
  for (auto* list : {&view.in_sync, &view.voters, &view.old_voters}) {
    for (Id& id : *list) {
      if (!take(bytes, id)) return fail(EBADMSG);
    }
  }
  if (!bytes.empty() || !is_well_formed(view)) return fail(EBADMSG);
  return view;
}

}  // namespace

std::vector<std::byte> encode_record(const VoteRecord& record) {
  std::vector<std::byte> bytes;
  put_record(bytes, record);
  return bytes;
}

Result<VoteRecord> decode_record(std::span<const std::byte> bytes) {
  PromiseBytes promise{};
  if (!take(bytes, promise) || promise.promised >= kNumberLimit) return fail(EBADMSG);
  if (bytes.empty()) return VoteRecord{promise.promised, promise.promised_to, std::nullopt};
  Result<View> view = decode_view(bytes);
  if (!view || view->term > promise.promised) return fail(EBADMSG);
  return VoteRecord{promise.promised, promise.promised_to, std::move(*view)};
}

std::vector<std::byte> encode_heartbeat(const Heartbeat& heartbeat) {
  const Report& report = heartbeat.report;
  std::vector<std::byte> bytes;
  put(bytes,
      HeartbeatBytes{static_cast<uint64_t>(heartbeat.asked_ms), static_cast<uint64_t>(heartbeat.lease_end_ms),
                     heartbeat.position, report.bound_to, report.successor, report.claim, report.condition, report.rank,
                     report.wants_lease, report.can_store, report.is_eligible, heartbeat.load.encode(), 0});
  put_record(bytes, report.stored);
  return bytes;
}

Result<Watermarks> decode_watermarks(std::span<const std::byte> bytes) {
  Watermarks marks;
  if (!take(bytes, marks) || !bytes.empty() || marks.sender.joined(marks.receiver).promised >= kNumberLimit)
    return fail(EBADMSG);
  return marks;
}

Result<Heartbeat> decode_heartbeat(std::span<const std::byte> bytes) {
  HeartbeatBytes fixed{};
  if (!take(bytes, fixed) || fixed.claim > Claim::kPrimary || fixed.condition > Condition::kExact) return fail(EBADMSG);
  if (fixed.asked_ms >= kNumberLimit || fixed.lease_end_ms >= kNumberLimit) return fail(EBADMSG);
  Result<VoteRecord> stored = decode_record(bytes);
  if (!stored) return fail(stored.error());
  const std::optional<View>& view = stored->view;
  if (fixed.claim == Claim::kPrimary && !(view && stored->has_promised(view->term, view->primary)))
    return fail(EBADMSG);
  return Heartbeat{.report = {.stored = std::move(*stored),
                              .claim = fixed.claim,
                              .wants_lease = fixed.wants_lease != 0,
                              .bound_to = fixed.bound_to,
                              .can_store = fixed.can_store != 0,
                              .is_eligible = fixed.is_eligible != 0,
                              .rank = fixed.rank,
                              .condition = fixed.condition,
                              .successor = fixed.successor},
                   .position = fixed.position,
                   .asked_ms = static_cast<int64_t>(fixed.asked_ms),
                   .lease_end_ms = static_cast<int64_t>(fixed.lease_end_ms),
                   .load = DiskLoad::decode(fixed.load)};
}

}  // namespace voldfs::replica::views
