#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "brick/replica/log/history.h"
#include "brick/replica/log/region.h"

// The encoding of a replica's logs and of the messages of a heal. Numbers are unsigned LEB128, and byte strings are
// preceded by their length. There are no type tags, so the reader must ask for the values in the order in which they
// were written. docs/reference/replica-heal.md lists the formats.
//
// Besides numbers and strings, the values are keys (the ids of inodes on all replicas), positions in the stream of
// updates, regions (parts of the files that may have changed), a History (the positions at which a replica has been),
// and a Bookmark (the progress of an interrupted heal).
namespace voldfs::replica {

// Appends encoded values to a buffer that it owns. The methods return the writer, so that calls can be chained.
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

// Decodes what a VarintWriter has written. The bytes must outlive the reader.
//
// The input comes from a disk or from another server, so it may be malformed. The methods return no errors. After
// malformed input they return zero or empty values, and is_valid() is false. So the caller can read a whole message and
// check it once at the end.
class VarintReader {
 public:
  explicit VarintReader(std::span<const std::byte> bytes) : rest_(bytes) {}

  // Reads a number. A value above `max` makes the input invalid.
  uint64_t number(uint64_t max = UINT64_MAX);
  std::span<const std::byte> blob();  // The result points into the input.
  std::string text();
  // Reads a text that must be a valid name of a directory entry.
  std::string entry_name();
  InodeKey key() { return {number(), number()}; }
  Position position() { return {number(), number()}; }
  Region region();
  History history();
  std::optional<Bookmark> bookmark();

  // Marks the input as invalid. Callers use it when a value fails a check of their own.
  void reject();
  // Returns true if unread bytes remain. It is false after malformed input, so a loop over has_more() always ends.
  bool has_more() const { return !rest_.empty(); }
  bool is_valid() const { return is_valid_; }
  // Returns true if the input is valid and all of it has been read.
  bool is_complete() const { return is_valid_ && rest_.empty(); }

 private:
  std::span<const std::byte> rest_;
  bool is_valid_ = true;
};

}  // namespace voldfs::replica
