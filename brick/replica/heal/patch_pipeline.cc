#include "brick/replica/heal/patch_pipeline.h"

#include <utility>

#include "brick/replica/heal/limits.h"

namespace voldfs::replica {

PatchPipeline::PatchPipeline(HealChannel& channel, HealProgress& progress, size_t batch_steps,
                             std::function<void(const Region&)> wanted, std::function<void()> pace)
    : channel_(channel),
      progress_(progress),
      batch_steps_(batch_steps),
      wanted_(std::move(wanted)),
      pace_(std::move(pace)) {}

Result<void> PatchPipeline::select(const std::shared_ptr<const Subject>& subject) {
  if (auto sent = send_batch_if_full(); !sent || open_.subject == subject) return sent;
  open_.subject = subject;
  append({.kind = PatchStep::Kind::kInode, .data = subject->state, .inode = {subject->key}});
  return {};
}

Result<void> PatchPipeline::add(const std::shared_ptr<const Subject>& subject, const PatchStep& step) {
  if (auto selected = select(subject); !selected) return selected;
  append(step);
  if (step.kind == PatchStep::Kind::kCompare) {
    open_.comparisons.push_back({subject, step.begin, step.end});
    open_.hashed_bytes += step.end - step.begin;
    cost_ += (step.end - step.begin) / kHealBlockBytes;
  }
  return {};
}

Result<void> PatchPipeline::add(PatchStep::Kind kind, const InodeKey& key) {
  return send_batch_if_full().map([&] { append({.kind = kind, .inode = {key}}); });
}

Result<void> PatchPipeline::add_logged_change(const Region& region) {
  return send_batch_if_full().map([&] { append({.kind = PatchStep::Kind::kLoggedChange, .region = region}); });
}

Result<void> PatchPipeline::drain() {
  return send_batch().and_then([&] { return await_batch(); });
}

Result<bool> PatchPipeline::ask(HealMessage type, const VarintWriter& payload) {
  if (const auto drained = drain(); !drained) return fail(drained.error());
  return channel_.send(type, payload.bytes()).and_then([&] { return receive_report({}); });
}

std::optional<PatchPipeline::Comparison> PatchPipeline::take_comparison() {
  if (compared_.empty()) return std::nullopt;
  Comparison first = std::move(compared_.front());
  compared_.pop_front();
  return first;
}

void PatchPipeline::append(const PatchStep& step) {
  step.encode(encoded_);
  ++open_.steps;
  if (step.kind != PatchStep::Kind::kLoggedChange) ++cost_;
}

Result<void> PatchPipeline::send_batch_if_full() {
  pace_();
  const bool is_full =
      open_.steps >= batch_steps_ || encoded_.size() >= kHealBatchBytes || open_.hashed_bytes >= kHealBatchHashedBytes;
  return is_full ? send_batch() : Result<void>();
}

Result<void> PatchPipeline::send_batch() {
  if (auto answered = await_batch(); !answered || open_.steps == 0) return answered;
  if (auto sent = channel_.send(HealMessage::kPatches, encoded_.bytes()); !sent) return sent;
  progress_.bytes_sent += encoded_.size();
  encoded_.clear();
  sent_ = std::exchange(open_, {});
  return {};
}

Result<void> PatchPipeline::await_batch() {
  if (sent_.steps == 0) return {};
  return receive_report(std::exchange(sent_, {}).comparisons).map([](bool) {});
}

Result<bool> PatchPipeline::receive_report(std::vector<Comparison> asked) {
  const auto payload = channel_.receive_reply();
  if (!payload) return fail(payload.error());
  auto report = HealReport::decode(*payload);
  if (!report || report->hashes.size() != asked.size()) return channel_.reject_message();
  for (size_t i = 0; i < asked.size(); ++i) {
    Comparison& comparison = asked[i];
    comparison.hashes = std::move(report->hashes[i]);
    if (comparison.hashes.empty()) continue;
    const uint64_t blocks = (comparison.end - comparison.begin + kHealBlockBytes - 1) / kHealBlockBytes;
    if (comparison.hashes.size() != blocks) return channel_.reject_message();
    compared_.push_back(std::move(comparison));
  }
  for (const Region& region : report->regions) wanted_(region);
  // Keys that are dropped here are not lost, because the target repeats them at each kCollect.
  if (nameless_.size() < kReportEntriesMax) {
    nameless_.insert(nameless_.end(), report->nameless.begin(), report->nameless.end());
  }
  progress_.bytes_read += report->bytes_read;
  return report->has_more;
}

}  // namespace voldfs::replica
