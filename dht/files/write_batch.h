#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "brick/wire/message.h"
#include "dht/node/own_writes.h"

namespace voldfs::dht {

// Copies the fields that `valid` (wire::kSetWithData) names.
void copy_attributes(const wire::Attr& from, uint32_t valid, wire::Attr& to);

// Gathered writes to one file, and the changes of attributes after them, as far as one request holds them. No I/O.
class WriteBatch {
 public:
  // `storage`: memory to use again. Its content does not count.
  explicit WriteBatch(std::vector<std::byte> storage = {});

  // Whether the write fits behind what is here. A write is never split, so that a crash does not tear an append.
  // A batch has only appends, or none.
  bool takes(uint64_t offset, size_t size, bool appends) const;
  bool has_appends() const { return has_appends_; }
  // Of the first write; UINT64_MAX: there is none.
  uint64_t first_offset() const { return extents_ != 0 ? body_.offsets[0] : UINT64_MAX; }
  bool is_empty() const { return data_.empty() && body_.valid == 0; }
  bool is_full() const { return data_.size() == wire::kDataMax; }
  size_t capacity() const { return data_.capacity(); }  // bytes
  size_t capacity_with(size_t size) const;              // after a write of that size
  // REQUIRES: takes().
  void add(uint64_t offset, std::span<const std::byte> data, bool appends);
  void set_attributes(const wire::Attr& attr, uint32_t valid);
  // A chmod(2) to the mode that the file has. It only sets ctime, so a later write replaces it.
  void repeat_mode(uint32_t mode);

  // Whether it must not be sent before the brick has answered the earlier one.
  bool must_follow(const WriteBatch& earlier) const;
  // Batches that do the same in this order, and of which each may find room without the others: one for each block of
  // the file that is written, or one for all appends; then one for the attributes.
  std::vector<WriteBatch> pieces() const;
  std::vector<OwnWrites::Range> ranges() const;
  // Borrows the data.
  wire::Request request(const wire::ObjectRef& object, uint32_t open) const;
  std::vector<std::byte> take_storage() { return std::move(data_); }

 private:
  uint64_t end_of(size_t extent) const { return body_.offsets[extent] + body_.sizes[extent]; }
  bool continues_last(uint64_t offset) const { return extents_ != 0 && end_of(extents_ - 1) == offset; }

  wire::WriteBackBody body_{};
  size_t extents_ = 0;
  bool has_appends_ = false;
  bool only_sets_ctime_ = false;  // the change of attributes is that of repeat_mode()
  std::vector<std::byte> data_;
};

}  // namespace voldfs::dht
