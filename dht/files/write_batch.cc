#include "dht/files/write_batch.h"

#include <sys/stat.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "brick/wire/file_state.h"
#include "brick/wire/quota.h"

namespace voldfs::dht {

void copy_attributes(const wire::Attr& from, uint32_t valid, wire::Attr& to) {
  if (valid & wire::kSetMode) to.mode = (to.mode & S_IFMT) | (from.mode & ALLPERMS);
  if ((valid & wire::kSetUid) && from.uid != UINT32_MAX) to.uid = from.uid;
  if ((valid & wire::kSetGid) && from.gid != UINT32_MAX) to.gid = from.gid;
  if (valid & wire::kSetAtime) to.atime = from.atime, to.atime_ns = from.atime_ns;
  if (valid & wire::kSetMtime) to.mtime = from.mtime, to.mtime_ns = from.mtime_ns;
}

WriteBatch::WriteBatch(std::vector<std::byte> storage) : data_(std::move(storage)) {
  data_.clear();
  body_.attr.uid = body_.attr.gid = UINT32_MAX;  // chown(2)'s "leave it"
}

bool WriteBatch::takes(uint64_t offset, size_t size, bool appends) const {
  return (body_.valid == 0 || only_sets_ctime_) && data_.size() + size <= wire::kDataMax &&
         (extents_ == 0 || appends == has_appends_) &&
         (extents_ < wire::kWriteBackExtentsMax || continues_last(offset));
}

size_t WriteBatch::capacity_with(size_t size) const { return std::max(capacity(), std::bit_ceil(data_.size() + size)); }

void WriteBatch::add(uint64_t offset, std::span<const std::byte> data, bool appends) {
  data_.reserve(capacity_with(data.size()));
  data_.insert(data_.end(), data.begin(), data.end());
  if (!continues_last(offset)) body_.offsets[extents_++] = offset;
  body_.sizes[extents_ - 1] += static_cast<uint32_t>(data.size());
  has_appends_ |= appends;
  if (std::exchange(only_sets_ctime_, false)) body_.valid = 0;
}

void WriteBatch::set_attributes(const wire::Attr& attr, uint32_t valid) {
  copy_attributes(attr, valid, body_.attr);
  body_.valid |= valid;
  only_sets_ctime_ = false;
}

void WriteBatch::repeat_mode(uint32_t mode) {
  if (body_.valid != 0) return;  // that change sets ctime
  body_.attr.mode = mode & ALLPERMS;
  body_.valid = wire::kSetMode;
  only_sets_ctime_ = true;
}

// Appends keep their order, so that a crash leaves no hole in a log.
bool WriteBatch::must_follow(const WriteBatch& earlier) const {
  if (has_appends_ || body_.valid != 0 || earlier.body_.valid != 0) return true;
  for (size_t own = 0; own < extents_; ++own)
    for (size_t other = 0; other < earlier.extents_; ++other)
      if (body_.offsets[own] < earlier.end_of(other) && earlier.body_.offsets[other] < end_of(own)) return true;
  return false;
}

std::vector<WriteBatch> WriteBatch::pieces() const {
  std::vector<WriteBatch> pieces;
  std::span<const std::byte> rest = data_;
  for (size_t extent = 0; extent < extents_; ++extent) {
    for (uint64_t at = body_.offsets[extent]; at < end_of(extent);) {
      const uint64_t left = end_of(extent) - at;
      const size_t size = has_appends_ ? left : std::min(left, wire::kQuotaBlock - at % wire::kQuotaBlock);
      pieces.emplace_back().add(at, rest.first(size), has_appends_);
      rest = rest.subspan(size);
      at += size;
    }
  }
  if (body_.valid != 0) pieces.emplace_back().set_attributes(body_.attr, body_.valid);
  return pieces;
}

std::vector<OwnWrites::Range> WriteBatch::ranges() const {
  std::vector<OwnWrites::Range> ranges(extents_);
  for (size_t extent = 0; extent < extents_; ++extent) ranges[extent] = {body_.offsets[extent], end_of(extent)};
  return ranges;
}

wire::Request WriteBatch::request(const wire::ObjectRef& object, uint32_t open) const {
  wire::WriteBackBody body = body_;
  body.object = object, body.open = open;
  wire::Request request(wire::Op::kWriteBack, body, {}, {}, data_);
  request.header().flags |= wire::kRequestFlagFileState;
  return request;
}

}  // namespace voldfs::dht
