#include "dht/rebalance/file_copies.h"

#include <sys/stat.h>

#include <algorithm>

namespace voldfs::dht {
namespace {

constexpr uint64_t kEndOfFile = INT64_MAX / wire::kHashBlock * wire::kHashBlock;
constexpr uint64_t kHeldBytesMax = 4u << 20;      // are left for the time in which clients wait
constexpr uint64_t kBufferedBytesMax = 4u << 20;  // between the reads and the writes
constexpr int kCopyRoundsMax = 16;

StepPlan::Handler note_failure(FileCopy& file) {
  return [&file](const StepPlan::Outcome& outcome) {
    if (!outcome && file.result) file.result = fail(outcome.error());
  };
}

uint64_t end_of(const wire::Range& range) { return range.offset + range.size; }

Result<void> take_description(FileCopy& file, std::span<const std::byte> output) {
  const auto info = wire::take_value<wire::FileInfo>(output);
  if (!info || info->target_size > output.size()) return fail(EPROTO);
  if (info->attr.nlink != file.links) return fail(EBUSY);
  // A read changes the access time, and is not logged.
  file.has_changed |= info->attr.atime != file.info.attr.atime || info->attr.atime_ns != file.info.attr.atime_ns;
  file.info = *info;
  file.target.assign(output.begin(), output.begin() + info->target_size);
  file.xattrs.assign(output.begin() + info->target_size, output.end());
  return {};
}

}  // namespace

uint64_t FileCopy::pending_bytes() const {
  uint64_t bytes = 0;
  for (const wire::Range& range : pending)
    bytes += end_of(range) < kEndOfFile ? range.size : info.attr.size - std::min(info.attr.size, range.offset);
  return bytes;
}

std::vector<FileCopy*> FileCopies::remaining() const {
  std::vector<FileCopy*> left;
  for (FileCopy& file : files_)
    if (file.result) left.push_back(&file);
  return left;
}

Result<void> FileCopies::track() {
  StepPlan plan;
  for (FileCopy* file : remaining())
    plan.add(run_.own, wire::Step::kTrack, {wire::bytes_of(file->original)}, note_failure(*file));
  return run_.coordinator.run(plan);
}

Result<void> FileCopies::describe() {
  StepPlan plan;
  for (FileCopy* file : remaining()) {
    plan.add(run_.own, wire::Step::kDescribe, {wire::bytes_of(file->original)},
             [file](const StepPlan::Outcome& outcome) {
               file->result =
                   outcome.and_then([&](std::span<const std::byte> output) { return take_description(*file, output); });
             });
  }
  return run_.coordinator.run(plan);
}

Result<void> FileCopies::stage() {
  StepPlan plan;
  for (FileCopy* file : remaining()) {
    if (S_ISREG(file->info.attr.mode)) file->pending = {{0, kEndOfFile}};
    const wire::StageStep step{file->original.id, file->dir, file->info.attr};
    plan.add(target_, wire::Step::kStage, {wire::bytes_of(step), {}, file->target},
             [file](const StepPlan::Outcome& outcome) {
               file->result = value_of<wire::Handle>(outcome).map([&](const wire::Handle& handle) {
                 file->copy = {file->original.id, handle};
               });
             });
  }
  return run_.coordinator.run(plan);
}

Result<void> FileCopies::take_dirty(uint32_t delay_ms) {
  StepPlan plan;
  for (FileCopy* file : remaining()) {
    const wire::PollStep poll{file->original.id, delay_ms, 0};
    plan.add(run_.own, wire::Step::kTakeDirty, {wire::bytes_of(poll)}, [file](const StepPlan::Outcome& outcome) {
      const auto reply = value_of<wire::DirtyReply>(outcome);
      const auto ranges = reply ? wire::parse_array<wire::Range>(outcome->subspan(sizeof *reply)) : fail(reply.error());
      if (!ranges) return void(file->result = fail(ranges.error()));
      file->has_changed |= reply->changed != 0;
      file->pending.insert(file->pending.end(), ranges->begin(), ranges->end());
    });
  }
  return run_.coordinator.run(plan);
}

// Adds to `written` what is to be verified, in whole blocks.
Result<void> FileCopies::copy_data(std::vector<Segment> left, std::vector<Segment>& written) {
  const auto note_written = [&written](FileCopy* file, uint64_t offset, uint64_t size) {
    const uint64_t begin = offset / wire::kHashBlock * wire::kHashBlock;
    const uint64_t end = (offset + size + wire::kHashBlock - 1) / wire::kHashBlock * wire::kHashBlock;
    Segment* const last = written.empty() ? nullptr : &written.back();
    const bool goes_on = last != nullptr && last->file == file && begin >= last->range.offset &&
                         end - last->range.offset <= wire::kHashRangeMax;
    if (goes_on && (begin <= end_of(last->range) + wire::kCopyChunk))
      last->range.size = std::max(last->range.size, end - last->range.offset);
    else written.push_back({file, {begin, end - begin}});
  };
  while (!left.empty()) {
    StepPlan reads, writes;
    std::vector<Segment> rest;
    for (uint64_t buffered = 0; !left.empty() && buffered < kBufferedBytesMax; left.pop_back()) {
      const Segment segment = left.back();
      FileCopy* const file = segment.file;
      if (!file->result) continue;
      buffered += std::min({segment.range.size, uint64_t{wire::kCopyChunk}, file->info.attr.size + 1});
      reads.add(run_.own, wire::Step::kReadData, {wire::bytes_of(wire::DataStep{file->original, segment.range})},
                [&, file](const StepPlan::Outcome& outcome) {
                  const auto extent = value_of<wire::Range>(outcome);
                  if (!extent) return void(file->result = fail(extent.error()));
                  const auto data = outcome->subspan(sizeof *extent);
                  // What a file has grown by is in its log. Following it could take for ever.
                  const uint64_t end = extent->offset + data.size();
                  if (extent->size != 0 && end < file->info.attr.size) rest.push_back({file, {end, extent->size}});
                  if (data.empty()) return;
                  const wire::DataStep step{file->copy, {extent->offset, data.size()}};
                  writes.add(target_, wire::Step::kWriteData, {wire::bytes_of(step), {}, data}, note_failure(*file));
                  note_written(file, extent->offset, data.size());
                });
    }
    const auto copied = run_.coordinator.run(reads).and_then([&] { return run_.coordinator.run(writes); });
    if (auto go = copied.and_then([&] { return checkpoint(); }); !go) return go;
    left.insert(left.end(), rest.begin(), rest.end());
  }
  return {};
}

// A block that differs is copied again. It may have been written since it was read.
Result<void> FileCopies::verify(std::span<const Segment> written) {
  while (!written.empty()) {
    size_t count = 0;
    for (uint64_t bytes = 0; count < written.size() && bytes < wire::kHashRangeMax; ++count)
      bytes += written[count].range.size;
    std::vector<std::array<Result<std::vector<uint64_t>>, 2>> hashes(count);
    StepPlan plan;
    for (size_t i = 0; i < count; ++i) {
      const Segment& segment = written[i];
      if (!segment.file->result) continue;
      const auto ask = [&](SubvolumeId brick, const wire::ObjectRef& file, Result<std::vector<uint64_t>>& into) {
        plan.add(brick, wire::Step::kHashData, {wire::bytes_of(wire::DataStep{file, segment.range})},
                 [&into](const StepPlan::Outcome& outcome) { into = outcome.and_then(wire::parse_array<uint64_t>); });
      };
      ask(run_.own, segment.file->original, hashes[i][0]);
      ask(target_, segment.file->copy, hashes[i][1]);
    }
    if (auto hashed = run_.coordinator.run(plan).and_then([&] { return checkpoint(); }); !hashed) return hashed;
    for (size_t i = 0; i < count; ++i) {
      FileCopy& file = *written[i].file;
      const auto& [original, copy] = hashes[i];
      if (!original || !copy) file.result = fail(original ? copy.error() : original.error());
      else if (original->size() != copy->size()) file.result = fail(EPROTO);
      for (size_t block = 0; file.result && block < original->size(); ++block) {
        if ((*original)[block] == (*copy)[block]) continue;
        const uint64_t offset = written[i].range.offset + block * wire::kHashBlock;
        if (!file.pending.empty() && end_of(file.pending.back()) == offset)
          file.pending.back().size += wire::kHashBlock;
        else file.pending.push_back({offset, wire::kHashBlock});
      }
    }
    written = written.subspan(count);
  }
  return {};
}

// REQUIRES: the files have been described since their logs were last taken.
Result<void> FileCopies::copy_round(bool is_first) {
  std::vector<FileCopy*> changed = remaining();
  std::erase_if(changed, [](const FileCopy* file) { return !file->has_changed && file->pending.empty(); });
  std::vector<Segment> segments, written;
  StepPlan clears, seals;
  for (FileCopy* file : changed) {
    for (const wire::Range& range : std::exchange(file->pending, {})) {
      if (!is_first)
        clears.add(target_, wire::Step::kClearData, {wire::bytes_of(wire::DataStep{file->copy, range})},
                   note_failure(*file));
      if (range.offset < file->info.attr.size) segments.push_back({file, range});
    }
    file->has_changed = false;
    seals.add(target_, wire::Step::kSeal,
              {wire::bytes_of(wire::SealStep{file->copy, file->info.attr}), {}, file->xattrs}, note_failure(*file));
  }
  return run_.coordinator.run(clears)
      .and_then([&] { return copy_data(std::move(segments), written); })
      .and_then([&] { return run_.coordinator.run(seals); })
      .and_then([&] { return verify(written); });
}

Result<void> FileCopies::copy_most() {
  if (auto staged = track().and_then([&] { return describe(); }).and_then([&] { return stage(); }); !staged)
    return staged;
  uint64_t before = UINT64_MAX;
  uint32_t delay_ms = 0;
  for (int round = 0; round < kCopyRoundsMax; ++round) {
    if (auto copied = copy_round(round == 0).and_then([&] { return take_dirty(delay_ms); }); !copied) return copied;
    uint64_t pending = 0;
    for (const FileCopy* file : remaining()) pending += file->pending_bytes();
    if (pending <= kHeldBytesMax) return {};
    // Writers are slowed if the rounds do not shrink.
    if (pending > std::exchange(before, pending) / 2) delay_ms = std::max(2 * delay_ms, uint32_t{1});
    if (auto described = take_dirty(delay_ms).and_then([&] { return describe(); }); !described) return described;
  }
  for (FileCopy* file : remaining())
    if (file->pending_bytes() > kHeldBytesMax) file->result = fail(EBUSY);
  return {};
}

Result<bool> FileCopies::copy_rest() {
  is_held_ = true;
  if (auto described = take_dirty(0).and_then([&] { return describe(); }); !described) return fail(described.error());
  const auto is_behind = [](const FileCopy* file) { return file->has_changed || !file->pending.empty(); };
  if (std::ranges::none_of(remaining(), is_behind)) return false;
  if (auto copied = copy_round(false); !copied) return fail(copied.error());
  for (FileCopy* file : remaining())
    if (!file->pending.empty()) file->result = fail(EBADMSG);
  return true;
}

}  // namespace voldfs::dht
