#include "dht/mirror/data_copy.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "brick/wire/mirror.h"
#include "dht/mirror/source_link.h"

namespace voldfs::dht {
namespace {

constexpr uint64_t kBlock = wire::kHashBlockBytes;

uint64_t blocks_in(uint64_t bytes) { return (bytes + kBlock - 1) / kBlock; }
uint64_t end_of(const wire::Range& range) { return range.offset + range.size; }
bool is_sparse(const wire::Attr& attr) { return attr.blocks < (attr.size + S_BLKSIZE - 1) / S_BLKSIZE; }

}  // namespace

// The ranges come from the source, so they may overlap, or lie beyond the file's end.
DataCopy::DataCopy(Transfer& transfer, const SnapshotObject& source, Entry live, const std::vector<wire::Range>& ranges,
                   uint64_t offset)
    : transfer_(transfer),
      volume_(transfer.options.volume),
      source_(source),
      live_(std::move(live)),
      live_end_(std::min(live_.attr.size, source.attr.size)),
      has_full_size_(live_.attr.size == source.attr.size) {
  const uint64_t size = source_.attr.size;
  for (const wire::Range& range : ranges) {
    if (range.size == 0 || range.offset >= size) continue;
    const uint64_t begin = std::max(range.offset / kBlock * kBlock, ranges_.empty() ? 0 : end_of(ranges_.back()));
    const uint64_t end = std::min(blocks_in(range.offset + std::min(range.size, size - range.offset)) * kBlock, size);
    if (begin >= end) continue;
    ranges_.push_back({begin, end - begin});
    bytes_left_ += end - begin;
  }
  skip_to(offset);
}

Result<void> DataCopy::advance(const OpenFilePtr& file, uint64_t bytes) {
  file_ = file;
  Result<void> done = std::exchange(has_started_, true) ? Result<void>() : begin();
  if (done && bytes_left_ > bytes && is_sparse(source_.attr)) done = skip_holes();
  if (done) {
    const std::vector<wire::Range> pieces = take_pieces(bytes);
    done = transfer_.options.goal.for_all(pieces.size(), [&](size_t index) { return update(pieces[index]); });
  }
  if (done && ranges_.empty() && !has_full_size_) done = set_size();
  is_done_ = done && ranges_.empty();
  file_.reset();
  return done;
}

// A file that is not sparse is extended last, because the brick saves nothing for an append.
Result<void> DataCopy::begin() {
  const uint64_t had = live_.attr.size, wanted = source_.attr.size;
  if (had > wanted) return set_size();
  if (had == wanted || !is_sparse(source_.attr)) return {};
  // xfs allocates blocks beyond the end of a file that is being appended to, and they would fill the holes.
  const uint64_t end = blocks_in(had) * kBlock;
  if (auto sized = set_size(); !sized || had == 0 || end >= wanted) return sized;
  const auto punched = punch({end, wanted - end});
  return punched == fail(EOPNOTSUPP) ? Result<void>() : punched;
}

// The last block of the file is freed only if the hole covers all of it.
Result<void> DataCopy::punch(wire::Range range) {
  has_changed_ = true;
  return volume_
      .fallocate(file_, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, range.offset, blocks_in(range.size) * kBlock,
                 kAsRoot)
      .map([](const Entry&) {});
}

Result<void> DataCopy::set_size() {
  if (auto allowed = transfer_.may_change(); !allowed) return allowed;
  has_changed_ = has_full_size_ = true;
  return volume_.setattr(live_.node, file_, source_.attr, wire::kSetSize, kAsRoot).map([](const Entry&) {});
}

void DataCopy::skip_to(uint64_t offset) {
  if (offset < source_.attr.size) offset = offset / kBlock * kBlock;
  while (!ranges_.empty() && ranges_.front().offset < offset) {
    wire::Range& first = ranges_.front();
    const uint64_t skipped = std::min(first.size, offset - first.offset);
    first.offset += skipped, first.size -= skipped, bytes_left_ -= skipped;
    if (first.size == 0) ranges_.pop_front();
  }
}

Result<void> DataCopy::skip_holes() {
  const auto wanted = from_source(next_data_of(transfer_.options.goal, source_, offset()));
  const auto live = wanted ? next_live_data(offset()) : wanted;
  return live.map([&](uint64_t next) { skip_to(std::min(*wanted, next)); });
}

std::vector<wire::Range> DataCopy::take_pieces(uint64_t bytes) {
  std::vector<wire::Range> pieces;
  for (uint64_t taken = 0; taken < std::max<uint64_t>(bytes, 1) && !ranges_.empty(); taken += pieces.back().size) {
    const wire::Range& first = ranges_.front();
    pieces.push_back({first.offset, std::min<uint64_t>(first.size, wire::kDataMax)});
    skip_to(end_of(pieces.back()));
  }
  return pieces;
}

Result<uint64_t> DataCopy::next_live_data(uint64_t offset) const {
  if (offset >= live_end_) return UINT64_MAX;
  if (!is_sparse(live_.attr)) return offset;
  const auto data = volume_.lseek(file_, offset, SEEK_DATA, kAsRoot);
  return !data && data.error().code == ENXIO ? UINT64_MAX : data;
}

Result<void> DataCopy::update(wire::Range piece) {
  // Hashes are worth their round trip even for much new data, because a preallocated image is mostly zeros.
  if (piece.offset >= live_end_ && piece.size <= SourceLink::kReadBytes && !is_sparse(source_.attr))
    return fetch(piece);
  const auto wanted = source_hashes(piece);
  const auto live = wanted ? live_hashes(piece) : wanted;
  if (!live) return fail(live.error());

  std::vector<std::pair<Action, wire::Range>> runs;
  for (size_t i = 0; i < wanted->size(); ++i) {
    const uint64_t offset = piece.offset + i * kBlock, size = std::min(kBlock, end_of(piece) - offset);
    const Action action = action_for(offset, (*wanted)[i], live->empty() ? std::nullopt : std::optional((*live)[i]));
    if (action == Action::kNone) continue;
    wire::Range* const last = !runs.empty() && runs.back().first == action ? &runs.back().second : nullptr;
    if (last != nullptr && end_of(*last) == offset && last->size < SourceLink::kReadBytes) last->size += size;
    else runs.emplace_back(action, wire::Range{offset, size});
  }
  return transfer_.options.goal.for_all(runs.size(), [&](size_t index) {
    const auto& [action, range] = runs[index];
    return action == Action::kFetch ? fetch(range) : make_zero(range);
  });
}

Result<std::vector<uint64_t>> DataCopy::source_hashes(wire::Range piece) const {
  const wire::SnapshotReadBody body{.query = wire::SnapshotQuery::kHashes,
                                    .size = static_cast<uint32_t>(piece.size),
                                    .offset = piece.offset,
                                    .dir = source_.dir,
                                    .object = source_.ref};
  const auto reply = from_source(
      transfer_.options.goal.ask(source_.brick, body, source_.name, kAsRoot, wire::bytes_of(transfer_.seed)));
  if (!reply) return fail(reply.error());
  if (reply->data.empty()) return std::vector(blocks_in(piece.size), wire::kHashOfZeros);
  auto hashes = wire::parse_array<uint64_t>(reply->data);
  return hashes && hashes->size() == blocks_in(piece.size) ? hashes : fail(kSourceFailed);
}

Result<std::vector<uint64_t>> DataCopy::live_hashes(wire::Range piece) const {
  std::vector<uint64_t> hashes;
  const auto next = next_live_data(piece.offset);
  if (!next || *next >= end_of(piece)) return next.map([&](uint64_t) { return hashes; });
  std::vector<std::byte> data(piece.size);
  for (size_t done = 0; done < data.size();) {
    const auto read = volume_.read(file_, piece.offset + done, std::span(data).subspan(done), kAsRoot);
    // Overwriting the piece repairs a bad sector. If the brick is offline instead, that write fails too.
    if (read == fail(EIO) && volume_.getattr(live_.node, file_, kAsRoot))
      return std::vector(blocks_in(piece.size), transfer_.seed | 1U);
    if (!read) return fail(read.error());
    if (*read == 0) break;
    done += *read;
  }
  for (size_t at = 0; at < data.size(); at += kBlock)
    hashes.push_back(wire::hash_block(std::span(data).subspan(at, std::min(kBlock, data.size() - at)), transfer_.seed));
  return hashes;
}

DataCopy::Action DataCopy::action_for(uint64_t offset, uint64_t wanted, std::optional<uint64_t> live) const {
  if (wanted != live.value_or(wire::kHashOfZeros)) return wanted == wire::kHashOfZeros ? Action::kZero : Action::kFetch;
  if (wanted != wire::kHashOfZeros || transfer_.options.is_verification) return Action::kNone;
  // Both files have zeros here, but perhaps only one of them has a hole.
  if (is_sparse(source_.attr)) return live && offset < live_end_ ? Action::kZero : Action::kNone;
  return is_sparse(live_.attr) || offset + kBlock > live_end_ ? Action::kZero : Action::kNone;
}

Result<void> DataCopy::fetch(wire::Range range) {
  if (auto allowed = transfer_.may_change(); !allowed) return allowed;
  return from_source(read_chunk(transfer_.options.goal, source_, range)).and_then([&](const auto& data) {
    return write(range.offset, data);
  });
}

Result<void> DataCopy::make_zero(wire::Range range) {
  if (auto allowed = transfer_.may_change(); !allowed) return allowed;
  if (is_sparse(source_.attr)) {
    const auto data = next_live_data(range.offset);
    if (!data || *data >= end_of(range)) return data.map([](uint64_t) {});
    if (const auto punched = punch(range); punched != fail(EOPNOTSUPP)) return punched;
  }
  return write(range.offset, std::vector<std::byte>(range.size));
}

Result<void> DataCopy::write(uint64_t offset, std::span<const std::byte> data) {
  has_changed_ = true;
  while (!data.empty()) {
    const auto written = volume_.write(file_, offset, data, 0, kAsRoot);
    if (!written || written->size == 0) return fail(written ? Error(EIO) : written.error());
    offset += written->size;
    data = data.subspan(written->size);
  }
  if (offset == source_.attr.size) has_full_size_ = true;
  return {};
}

}  // namespace voldfs::dht
