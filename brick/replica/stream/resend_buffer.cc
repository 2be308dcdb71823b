#include "brick/replica/stream/resend_buffer.h"

#include <sys/mman.h>

#include <algorithm>
#include <new>

#include "brick/base/check.h"
#include "brick/replica/stream/limits.h"
#include "brick/replica/stream/record.h"

namespace voldfs::replica {

// The memory comes from mmap, because malloc would retain the memory of a full buffer in the arenas of many threads.
// The bytes below `used` never change, so readers need no lock for them.
struct ResendBuffer::Chunk {
  Chunk() {
    void* const memory = ::mmap(nullptr, kChunkBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) throw std::bad_alloc();
    bytes = static_cast<std::byte*>(memory);
  }
  ~Chunk() { ::munmap(bytes, kChunkBytes); }
  Chunk(const Chunk&) = delete;
  Chunk& operator=(const Chunk&) = delete;

  std::byte* bytes;
  size_t used = 0;
  size_t charged = 0;     // This is `used` plus the bytes that the records copy between files.
  Position before, last;  // The positions just before the first record, and of the last record.
};

void ResendBuffer::reset(Position last) {
  const MutexLock lock(mutex_);
  while (!chunks_.empty()) drop_oldest();
  add_chunk(last);
  last_copy_ = last_clone_ = 0;
}

void ResendBuffer::append(Position position, std::initializer_list<std::span<const std::byte>> parts,
                          const CopyWork& copied) {
  size_t size = copied.bytes;
  for (const auto& part : parts) size += part.size();
  CHECK(size - copied.bytes <= kChunkBytes);
  const MutexLock lock(mutex_);
  CHECK(position.index == chunks_.back()->last.index + 1);  // Prefix
  if (chunks_.back()->charged + size > kChunkBytes) add_chunk(chunks_.back()->last);
  Chunk& chunk = *chunks_.back();
  for (const auto& part : parts) {
    std::copy(part.begin(), part.end(), chunk.bytes + chunk.used);
    chunk.used += part.size();
  }
  chunk.charged += size;
  chunk.last = position;
  if (copied.bytes != 0) last_copy_ = position.index;
  if (copied.is_clone) last_clone_ = position.index;
}

// A cursor at the end of a chunk still refers to that chunk. So a chunk is dropped only when a record of a later chunk
// is no longer needed either.
void ResendBuffer::trim(uint64_t index) {
  const MutexLock lock(mutex_);
  while (chunks_.size() > 1 && chunks_.front()->last.index < index) drop_oldest();
}

std::optional<ResendBuffer::Cursor> ResendBuffer::find(Position position) const {
  const auto found = locate(position.index);
  return found && found->first == position ? std::optional(found->second) : std::nullopt;
}

std::optional<ResendBuffer::Cursor> ResendBuffer::find_after(uint64_t index) const {
  const auto found = locate(index);
  return found ? std::optional(found->second) : std::nullopt;
}

std::optional<std::pair<Position, ResendBuffer::Cursor>> ResendBuffer::locate(uint64_t index) const {
  const MutexLock lock(mutex_);
  for (size_t number = chunks_.size(); number-- != 0;) {
    const Chunk& chunk = *chunks_[number];
    if (chunk.before.index > index) continue;
    if (chunk.before.index == index) return std::pair(chunk.before, Cursor{dropped_ + number, 0, index});
    std::span<const std::byte> rest(chunk.bytes, chunk.used);
    while (const auto record = take_record(rest)) {
      const Position position = record->header.position;
      if (position.index == index)
        return std::pair(position, Cursor{dropped_ + number, chunk.used - rest.size(), index});
    }
    break;
  }
  return std::nullopt;
}

std::optional<ResendBuffer::Slice> ResendBuffer::read(Cursor& cursor) const {
  const MutexLock lock(mutex_);
  if (cursor.chunk < dropped_) return std::nullopt;
  const bool is_last = cursor.chunk - dropped_ + 1 == chunks_.size();
  if (!is_last && cursor.offset == chunks_[cursor.chunk - dropped_]->used) cursor = {cursor.chunk + 1, 0, cursor.index};
  const std::shared_ptr<Chunk>& chunk = chunks_[cursor.chunk - dropped_];
  const std::span<const std::byte> all(chunk->bytes + cursor.offset, chunk->used - cursor.offset);
  auto rest = all;
  for (; !rest.empty() && all.size() - rest.size() < kSliceBytes; ++cursor.index) CHECK(take_record(rest));
  cursor.offset = chunk->used - rest.size();
  return Slice{all.first(all.size() - rest.size()), chunk, chunk != chunks_.back() || !rest.empty()};
}

Position ResendBuffer::first() const {
  const MutexLock lock(mutex_);
  return chunks_.front()->before;
}

Position ResendBuffer::last() const {
  const MutexLock lock(mutex_);
  return chunks_.back()->last;
}

bool ResendBuffer::has_copy_after(uint64_t index) const {
  const MutexLock lock(mutex_);
  return last_copy_ > index;
}

bool ResendBuffer::has_clone_after(uint64_t index) const {
  const MutexLock lock(mutex_);
  return last_clone_ > index;
}

size_t ResendBuffer::bytes_after(uint64_t index) const {
  const MutexLock lock(mutex_);
  const auto is_later = [index](const auto& chunk) { return chunk->last.index > index; };
  return static_cast<size_t>(std::count_if(chunks_.begin(), chunks_.end(), is_later)) * kChunkBytes;
}

void ResendBuffer::add_chunk(Position before) {
  if (chunks_.size() == kChunksMax) drop_oldest();
  if (spare_.empty()) spare_.push_back(std::make_shared<Chunk>());
  Chunk& chunk = *chunks_.emplace_back(std::move(spare_.back()));
  spare_.pop_back();
  chunk.used = chunk.charged = 0;
  chunk.before = chunk.last = before;
}

void ResendBuffer::drop_oldest() {
  if (chunks_.front().use_count() == 1 && spare_.size() < kSpareChunksMax) spare_.push_back(chunks_.front());
  chunks_.pop_front();
  ++dropped_;
}

}  // namespace voldfs::replica
