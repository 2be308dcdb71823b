#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "brick/replica/log/history.h"
#include "brick/replica/log/region.h"

// The encoding of the logs and of heal's messages: sequences of LEB128 numbers and counted bytes.
namespace voldfs::replica {

class VarintWriter {
 public:
  VarintWriter& number(uint64_t value);
  VarintWriter& blob(std::span<const std::byte> value);
  VarintWriter& text(const std::string& value) { return blob(std::as_bytes(std::span(value))); }
  VarintWriter& key(const InodeKey& value) { return number(value.term).number(value.serial); }
  VarintWriter& position(const Position& value) { return number(value.term).number(value.index); }
  VarintWriter& region(const Region& value);
  VarintWriter& history(const History& value);
  VarintWriter& bookmark(const std::optional<Bookmark>& value);
  VarintWriter& append(const VarintWriter& other);

  std::span<const std::byte> bytes() const { return bytes_; }
  size_t size() const { return bytes_.size(); }
  void clear() { bytes_.clear(); }

 private:
  std::vector<std::byte> bytes_;
};

// After malformed input all values are empty, and is_valid() is false. The bytes outlive the reader.
class VarintReader {
 public:
  explicit VarintReader(std::span<const std::byte> bytes) : rest_(bytes) {}

  uint64_t number(uint64_t max = UINT64_MAX);
  std::span<const std::byte> blob();
  std::string text();
  std::string entry_name();
  InodeKey key() { return {number(), number()}; }
  Position position() { return {number(), number()}; }
  Region region();
  History history();
  std::optional<Bookmark> bookmark();

  void reject();
  bool has_more() const { return !rest_.empty(); }
  bool is_valid() const { return is_valid_; }
  bool is_complete() const { return is_valid_ && rest_.empty(); }

 private:
  std::span<const std::byte> rest_;
  bool is_valid_ = true;
};

}  // namespace voldfs::replica
