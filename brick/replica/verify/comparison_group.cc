#include "brick/replica/verify/comparison_group.h"

#include <algorithm>
#include <system_error>

#include "brick/base/encoding.h"
#include "brick/replica/heal/heal_options.h"

namespace voldfs::replica {

ComparisonGroup::ComparisonGroup(const ComparedCopy& own, const Id& self, std::vector<std::shared_ptr<Link>> links)
    : own_(own, kLinkFeatures),
      own_sweeps_(own.sweeps),
      own_changes_(own.changes),
      links_(std::move(links)),
      voters_{self} {
  for (const auto& link : links_) {
    voters_.push_back(link->peer());
    channels_.emplace_back(*link, HealOptions().silence_ms);
  }
}

// Sending kFinish only keeps the secondaries from logging a failure.
ComparisonGroup::~ComparisonGroup() {
  for (HealChannel& channel : channels_)
    if (channel.failure().empty() && channel.send(HealMessage::kFinish, {})) static_cast<void>(channel.receive_reply());
}

bool ComparisonGroup::knows(size_t replica, uint64_t link_feature) const {
  return replica == 0 || (links_[replica - 1]->features() & link_feature);
}

bool ComparisonGroup::do_all_know(uint64_t link_feature) const {
  return std::ranges::all_of(links_, [&](const auto& link) { return (link->features() & link_feature) != 0; });
}

std::string ComparisonGroup::explain_failure(Error error) const {
  for (const HealChannel& channel : channels_)
    if (!channel.failure().empty()) return channel.failure();
  return "The verification cannot continue: " + std::generic_category().message(error.code) + ".";
}

// Returns the message type to send to the replica, or no value if its release does not know the request.
std::optional<HealMessage> ComparisonGroup::as_known_to(size_t replica, HealMessage type) const {
  if (type == HealMessage::kProbes) return type;
  if (type == HealMessage::kPacedProbes) return knows(replica, kLinkPasses) ? type : HealMessage::kProbes;
  const uint64_t feature = type >= HealMessage::kPasses         ? kLinkPasses
                           : type == HealMessage::kMarkVerified ? kLinkOutOfBand
                                                                : kLinkRepair;
  return knows(replica, feature) ? std::optional(type) : std::nullopt;
}

// A walk that has been interrupted finishes its request without further pauses.
void ComparisonGroup::rest() {
  if (pacing_.job != nullptr && !pacing_.job->pace(pacing_.goes_on)) pacing_ = {};
}

Result<void> ComparisonGroup::ask(HealMessage type, const VarintWriter& request, const Take& take, size_t first,
                                  size_t limit) {
  std::vector<size_t> asked;
  for (size_t replica = first; replica < std::min(limit, voters_.size()); ++replica) {
    const std::optional<HealMessage> known = as_known_to(replica, type);
    if (!known) continue;
    if (auto sent = replica == 0 ? Result<void>() : channels_[replica - 1].send(*known, request.bytes()); !sent)
      return sent;
    asked.push_back(replica);
  }
  const auto own = first == 0 ? own_.answer(type, request.bytes(), [this] { rest(); }) : VarintWriter();
  if (!own) return fail(own.error());
  for (const size_t replica : asked) {
    const auto reply = replica == 0 ? own->bytes() : channels_[replica - 1].receive_reply();
    if (!reply) return fail(reply.error());
    VarintReader reader(*reply);
    if (take) take(replica, reader);
    if (!reader.is_complete()) return fail(EPROTO);
  }
  // The time spent waiting for the secondaries includes their own pauses, so it must not count as work.
  if (pacing_.job != nullptr && supports_passes()) pacing_.job->resume();
  return {};
}

Reading ComparisonGroup::take_reading(size_t replica, VarintReader& reply) const {
  Reading reading{reply.number(), knows(replica, kLinkRepair) ? reply.number() : 0};
  if (knows(replica, kLinkOutOfBand)) {
    if (const uint64_t digest = reply.number(); do_all_know(kLinkOutOfBand)) reading.digest = digest;
    reading.core = reply.number();
    reading.unverified = static_cast<UnverifiedLevel>(reply.number(static_cast<uint64_t>(UnverifiedLevel::kAll)));
    reading.error = static_cast<int>(reply.number(INT32_MAX));
  }
  if (auto bytes = knows(replica, kLinkMtimes) ? reply.blob() : std::span<const std::byte>(); !bytes.empty()) {
    if (!encoding::take(bytes, reading.mtime.emplace()) || !reading.mtime->is_valid()) reply.reject();
  }
  if (!supports_repair()) reading.weight = reading.digest == Reading::kAbsent ? 1 : 0;
  return reading;
}

Result<std::vector<std::vector<Reading>>> ComparisonGroup::read(std::span<const Probe> probes, size_t first) {
  std::vector<std::vector<Reading>> all(probes.size());
  const auto take = [&](size_t replica, VarintReader& reply) {
    for (std::vector<Reading>& readings : all) readings.push_back(take_reading(replica, reply));
  };
  const HealMessage type = pacing_.job != nullptr ? HealMessage::kPacedProbes : HealMessage::kProbes;
  return ask(type, encode_probes(probes), take, first).map([&] { return std::move(all); });
}

Result<std::vector<ComparisonGroup::Listing>> ComparisonGroup::read_names(const Probe& probe) {
  std::vector<Listing> all;
  const auto take = [&](size_t replica, VarintReader& reply) {
    Listing& listing = all.emplace_back(Listing{take_reading(replica, reply), {}});
    while (reply.has_more()) listing.entries.push_back({reply.number(), reply.number(), reply.number(2)});
  };
  const HealMessage type = pacing_.job != nullptr ? HealMessage::kPacedNames : HealMessage::kNames;
  return ask(type, encode_probes({&probe, 1}), take).map([&] { return std::move(all); });
}

Result<uint64_t> ComparisonGroup::exchange_passes(const Passes& passes) {
  uint64_t keys_left = 0;
  const auto take = [&](size_t, VarintReader& reply) {
    std::span<const std::byte> bytes = reply.blob();
    if (Passes theirs; encoding::take(bytes, theirs)) own_sweeps_.merge(theirs);
    else reply.reject();
    keys_left = std::max(keys_left, reply.number());
  };
  return ask(HealMessage::kPasses, VarintWriter().blob(std::as_bytes(std::span(&passes, 1))), take).map([&] {
    return keys_left;
  });
}

Result<ComparisonGroup::Survey> ComparisonGroup::survey() {
  Survey survey;
  const auto take = [&](size_t replica, VarintReader& reply) {
    const SweepSchedule::Due due{static_cast<Depth>(reply.number(static_cast<uint64_t>(Depth::kAll))), reply.key()};
    if (due.from != kEndOfKeys)
      survey.due = {std::max(survey.due.depth, due.depth), std::min(survey.due.from, due.from)};
    if (reply.number(1) == 0 && due.from == kEndOfKeys) survey.intact.push_back(voters_[replica]);
    while (reply.has_more()) survey.marked.insert(reply.key());
  };
  return ask(HealMessage::kSurvey, {}, take).map([&] { return std::move(survey); });
}

Result<void> ComparisonGroup::collect_evidence(std::span<Difference> differences) {
  if (differences.empty()) return {};
  VarintWriter request;
  for (const Difference& difference : differences) request.key(difference.inode);
  return ask(HealMessage::kCollectEvidence, request, [&](size_t replica, VarintReader& reply) {
    for (Difference& difference : differences) {
      difference.evidence[replica] = {
          static_cast<DigestCheck>(reply.number(static_cast<uint64_t>(DigestCheck::kMatch))), reply.number(),
          static_cast<Mark>(reply.number(static_cast<uint64_t>(Mark::kWithheld))), reply.number(1) == 1, reply.text()};
    }
  });
}

Result<void> ComparisonGroup::confirm(std::span<const Digests> matched) {
  VarintWriter request;
  for (const Digests& each : matched) request.key(each.inode).number(each.attributes).number(each.content);
  return matched.empty() ? Result<void>() : ask(HealMessage::kConfirm, request);
}

Result<void> ComparisonGroup::mark_verified(std::span<const InodeKey> keys) {
  VarintWriter request;
  for (const InodeKey& key : keys) request.key(key);
  return keys.empty() ? Result<void>() : ask(HealMessage::kMarkVerified, request);
}

Result<void> ComparisonGroup::mark(size_t replica, std::span<const QuarantineEntry> entries) {
  VarintWriter request;
  for (const QuarantineEntry& entry : entries)
    request.text(entry.path).text(entry.reason.text).key(entry.inode).number(static_cast<uint64_t>(entry.mark));
  return entries.empty() ? Result<void>() : ask(HealMessage::kMark, request, {}, replica, replica + 1);
}

Result<void> ComparisonGroup::note_swept(Depth depth, const InodeKey& from, const InodeKey& limit) {
  return ask(HealMessage::kSwept, VarintWriter().number(static_cast<uint64_t>(depth)).key(from).key(limit));
}

}  // namespace voldfs::replica
