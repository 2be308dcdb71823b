#include "brick/replica/verify/comparison_responder.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <ctime>
#include <optional>
#include <set>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/sync_file_system.h"
#include "brick/base/encoding.h"
#include "brick/replica/heal/foreign_entries.h"
#include "brick/replica/heal/heal_options.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/digest_table.h"
#include "brick/replica/verify/limits.h"
#include "brick/replica/verify/low_io_priority.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {
namespace {

// The kernel takes a ctime from somewhere between the coarse clock and the fine clock. This function reads the fine
// clock, and returns that time once the coarse clock has passed it.
Timestamp pass_clock_tick() {
  timespec fine{}, tick{}, coarse{};
  ::clock_gettime(CLOCK_REALTIME, &fine);
  ::clock_getres(CLOCK_REALTIME_COARSE, &tick);
  tick.tv_nsec *= 2;
  ::nanosleep(&tick, nullptr);
  ::clock_gettime(CLOCK_REALTIME_COARSE, &coarse);
  return std::min(Timestamp{fine.tv_sec, fine.tv_nsec}, Timestamp{coarse.tv_sec, coarse.tv_nsec});
}

// Returns no value if the inode is gone or cannot be read.
Result<std::optional<struct stat>> stat_by_key(const Tree& tree, const InodeKey& key) {
  const auto fd = tree.open_inode(key, O_PATH);
  struct stat status {};
  if (fd && ::fstat(fd->get(), &status) == 0) return status;
  const Error error = fd ? Error::from_errno() : fd.error();
  if (error.code == ESTALE || is_disk_error(error)) return std::nullopt;
  return fail(error);
}

Timestamp ctime_in(const struct stat& status) { return {status.st_ctim.tv_sec, status.st_ctim.tv_nsec}; }

Result<void> serve_group(ComparisonResponder responder, HealChannel& channel, Pacer& pacer) {
  std::optional<Pacer::Job> job;
  const auto rest = [&] {
    if (!job) job.emplace(pacer, JobKind::kVerification);
    // Without a callback, the pause cannot be interrupted.
    static_cast<void>(job->pace({}));
  };
  for (;;) {
    const auto request = channel.receive();
    if (!request) return fail(request.error());
    if (request->type == HealMessage::kFinish) return channel.send(HealMessage::kReply, {});
    if (job) job->resume();
    const auto reply = responder.answer(request->type, request->payload, rest);
    if (!reply)
      return reply.error().code == EPROTO ? channel.reject_message() : channel.abort("read the brick", reply.error());
    if (auto sent = channel.send(HealMessage::kReply, reply->bytes()); !sent) return sent;
  }
}

}  // namespace

Result<VarintWriter> ComparisonResponder::answer(HealMessage type, std::span<const std::byte> payload,
                                                 const std::function<void()>& rest) {
  VarintReader request(payload);
  const auto nothing = [] { return VarintWriter(); };
  switch (type) {
    case HealMessage::kProbes: return probe(payload, {});
    case HealMessage::kPacedProbes: return probe(payload, {.rest = rest});
    case HealMessage::kNames: return list_names(payload, {});
    case HealMessage::kPacedNames: return list_names(payload, rest);
    case HealMessage::kPasses: return merge_passes(request);
    case HealMessage::kSurvey: return survey();
    case HealMessage::kCollectEvidence: return collect_evidence(request);
    case HealMessage::kConfirm: return confirm(request).map(nothing);
    case HealMessage::kMarkVerified: return mark_verified(request).map(nothing);
    case HealMessage::kMark: return mark(request).map(nothing);
    case HealMessage::kSwept: {
      const auto depth = static_cast<Depth>(request.number(static_cast<uint64_t>(Depth::kAll)));
      const InodeKey from = request.key(), limit = request.key();
      if (!request.is_complete()) return fail(EPROTO);
      copy_.sweeps.advance(depth, from, limit);
      return nothing();
    }
    default: return fail(EPROTO);
  }
}

Result<VarintWriter> ComparisonResponder::probe(std::span<const std::byte> payload, ProbeHooks hooks) {
  // A full heal has given keys to all files from before the set, unless it had to skip this directory.
  hooks.before_directory = [this](int dir, const InodeKey& key) {
    quarantine_foreign_entries(copy_.tree, copy_.quarantine, dir, key, copy_.quarantine.mark_of(key) == Mark::kNone);
  };
  const auto probes = decode_probes(payload);
  if (!probes) return fail(EPROTO);
  const auto readings = read_probes(copy_.tree, copy_.quarantine, *probes, hooks);
  if (!readings) return fail(readings.error());
  VarintWriter reply;
  for (const Reading& reading : *readings) {
    reply.number(reading.former_digest);
    if (link_features_ & kLinkRepair) reply.number(reading.weight);
    if (link_features_ & kLinkOutOfBand) {
      reply.number(reading.digest).number(reading.core).number(static_cast<uint64_t>(reading.unverified));
      reply.number(static_cast<uint64_t>(reading.error));
    } else if (reading.error != 0) {
      return fail(reading.error);
    }
    if (link_features_ & kLinkMtimes)
      reply.blob(std::as_bytes(std::span(reading.mtime ? &*reading.mtime : nullptr, reading.mtime ? 1 : 0)));
  }
  return reply;
}

Result<VarintWriter> ComparisonResponder::list_names(std::span<const std::byte> payload,
                                                     const std::function<void()>& rest) {
  VarintWriter entries;
  const auto add = [&](const EntryDigest& entry) {
    entries.number(entry.name).number(entry.digest).number(entry.weight);
  };
  return probe(payload, {rest, add}).map([&](VarintWriter reply) { return std::move(reply.append(entries)); });
}

Result<VarintWriter> ComparisonResponder::merge_passes(VarintReader& request) {
  Passes passes;
  std::span<const std::byte> bytes = request.blob();
  if (!encoding::take(bytes, passes) || !request.is_complete()) return fail(EPROTO);
  passes = copy_.sweeps.merge(passes);
  uint64_t remaining = 0;
  for (const auto& [first, limit] : copy_.sweeps.remaining()) {
    const auto count = copy_.tree.count_keys(first, limit);
    if (!count) return fail(count.error());
    remaining += *count;
  }
  return VarintWriter().blob(std::as_bytes(std::span(&passes, 1))).number(remaining);
}

VarintWriter ComparisonResponder::survey() {
  surveyed_ = pass_clock_tick();
  const SweepSchedule::Due due = copy_.sweeps.due();
  const std::vector<QuarantineEntry> unrepaired = copy_.quarantine.unrepaired_entries();
  const bool is_damaged = std::ranges::any_of(unrepaired, [](const auto& each) { return each.mark >= Mark::kDamaged; });
  VarintWriter reply;
  reply.number(static_cast<uint64_t>(due.depth)).key(due.from).number(is_damaged ? 1 : 0);
  for (const QuarantineEntry& entry : unrepaired)
    if (!entry.needs_fsck && !entry.inode.is_none()) reply.key(entry.inode);
  return reply;
}

Result<VarintWriter> ComparisonResponder::collect_evidence(VarintReader& request) {
  std::vector<InodeKey> keys;
  while (request.has_more() && keys.size() < kListedInodesMax) keys.push_back(request.key());
  if (!request.is_complete()) return fail(EPROTO);
  const std::vector<std::string> paths = paths_of(copy_.tree, keys);
  VarintWriter reply;
  for (size_t i = 0; i < keys.size(); ++i) {
    const auto digest_check = check_stored_digests(copy_, keys[i], true);
    if (!digest_check) return fail(digest_check.error());
    reply.number(static_cast<uint64_t>(*digest_check)).number(copy_.tree.digests().get(keys[i]).origin);
    reply.number(static_cast<uint64_t>(copy_.quarantine.mark_of(keys[i])));
    reply.number(copy_.quarantine.needs_fsck(keys[i]) ? 1 : 0).text(paths[i]);
  }
  return reply;
}

Result<void> ComparisonResponder::confirm(VarintReader& request) {
  while (request.has_more()) {
    const InodeKey key = request.key();
    DigestTable::Note note{.attributes = request.number(), .content = request.number()};
    const auto found = request.is_valid() ? stat_by_key(copy_.tree, key) : fail(EPROTO);
    if (!found) return fail(found.error());
    const std::optional<struct stat>& status = *found;
    if (!status) continue;
    // The digests describe a single state only if the inode has not changed since the survey. Some file systems store
    // only whole seconds.
    const Timestamp ctime = ctime_in(*status);
    const bool is_unchanged = ctime.nanoseconds == 0 ? ctime.seconds < surveyed_.seconds : ctime < surveyed_;
    note.ctime_ns = DigestTable::in_ns(ctime);
    if (auto put = copy_.tree.digests().put(key, is_unchanged ? note : DigestTable::Note{}); !put) return put;
  }
  return {};
}

Result<void> ComparisonResponder::mark_verified(VarintReader& request) {
  while (request.has_more()) {
    const InodeKey key = request.key();
    if (!request.is_valid()) return fail(EPROTO);
    if (auto lowered = copy_.tree.ctimes().lower_unverified_level(key, UnverifiedLevel::kNone); !lowered)
      return lowered;
  }
  return {};
}

// If the disk is full, the marks last only until the process exits. The next process starts with a sweep, which finds
// the damage again.
Result<void> ComparisonResponder::mark(VarintReader& request) {
  std::set<InodeKey> intact;
  Result<void> saved;
  while (request.has_more()) {
    QuarantineEntry entry{.path = request.text(), .reason = request.text(), .inode = request.key()};
    entry.mark = static_cast<Mark>(request.number(static_cast<uint64_t>(Mark::kWithheld)));
    if (!request.is_valid()) return fail(EPROTO);
    if (entry.mark == Mark::kNone) intact.insert(entry.inode);
    else if (auto raised = copy_.quarantine.raise(entry); !raised) saved = raised;
  }
  const auto closed = copy_.quarantine.close_entries([&](const auto& entry) { return intact.contains(entry.inode); });
  if (saved) saved = closed;
  if (!saved && !store::is_full(saved.error())) return saved;
  if (!saved) spdlog::warn("dispute_unwritten error={}", saved.error().code);
  return sync_file_system(copy_.tree.dot()) == 0 ? Result<void>() : fail_errno();
}

Result<DigestCheck> check_stored_digests(const ComparedCopy& copy, const InodeKey& key, bool with_content) {
  const DigestTable::Note note = copy.tree.digests().get(key);
  mode_t mode = 0;
  const auto holds = [&] {
    return stat_by_key(copy.tree, key).map([&](const std::optional<struct stat>& status) {
      if (status) mode = status->st_mode;
      return status && note.holds_at(ctime_in(*status));
    });
  };
  if (const auto held = holds(); !held || !*held) return held.map([](bool) { return DigestCheck::kUnknown; });
  std::vector<Probe> probes{{Item::Kind::kAttributes, key}};
  if (with_content && S_ISDIR(mode)) probes.push_back({Item::Kind::kEntry, key, 0, 1});
  if (with_content && S_ISREG(mode)) probes.push_back({Item::Kind::kData, key, 0, INT64_MAX});
  const auto readings = read_probes(copy.tree, copy.quarantine, probes);
  if (!readings) return fail(readings.error());
  return holds().map([&](bool still_holds) {
    if (!still_holds || !std::ranges::all_of(*readings, &Reading::is_readable)) return DigestCheck::kUnknown;
    const Reading& attributes = readings->front();
    const bool fits = (attributes.digest == note.attributes || attributes.former_digest == note.attributes) &&
                      (probes.size() == 1 || readings->back().summand() == note.content);
    return fits ? DigestCheck::kMatch : DigestCheck::kMismatch;
  });
}

Explained<void> serve_comparison(const ComparedCopy& copy, Link& link, Pacer& pacer) {
  const LowIoPriority priority;
  HealChannel channel(link, HealOptions().silence_ms);
  return serve_group({copy, link.features()}, channel, pacer) ? Explained<void>() : explain(channel.failure());
}

}  // namespace voldfs::replica
