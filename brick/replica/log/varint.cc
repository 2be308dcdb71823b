#include "brick/replica/log/varint.h"

#include "brick/replica/log/limits.h"
#include "brick/replica/tree/item_codec.h"

namespace voldfs::replica {

VarintWriter& VarintWriter::number(uint64_t value) {
  for (; value >= 0x80; value >>= 7) bytes_.push_back(static_cast<std::byte>(value | 0x80));
  bytes_.push_back(static_cast<std::byte>(value));
  return *this;
}

VarintWriter& VarintWriter::blob(std::span<const std::byte> value) {
  number(value.size());
  bytes_.insert(bytes_.end(), value.data(), value.data() + value.size());
  return *this;
}

VarintWriter& VarintWriter::region(const Region& value) {
  number(static_cast<uint64_t>(value.kind)).key(value.inode);
  if (value.kind == Region::Kind::kEntry) text(value.name);
  if (value.kind == Region::Kind::kData) number(value.begin).number(value.end - value.begin);
  if (value.is_key_range()) key(value.limit);
  return *this;
}

VarintWriter& VarintWriter::history(const History& value) {
  number(value.runs.size());
  for (const History::Run& run : value.runs) number(run.term).number(run.first).number(run.last);
  return *this;
}

VarintWriter& VarintWriter::bookmark(const std::optional<Bookmark>& value) {
  if (!value) return number(0);
  return number(1).key(value->cursor).position(value->since).position(value->until).number(value->block);
}

VarintWriter& VarintWriter::append(const VarintWriter& other) {
  bytes_.insert(bytes_.end(), other.bytes_.begin(), other.bytes_.end());
  return *this;
}

uint64_t VarintReader::number(uint64_t max) {
  uint64_t value = 0;
  for (size_t i = 0; i < rest_.size(); ++i) {
    const auto byte = static_cast<uint64_t>(rest_[i]);
    if (i == 9 && byte > 1) break;  // The number has more than 64 bits.
    value |= (byte & 0x7f) << (7 * i);
    if (value > max) break;
    if (byte < 0x80) {
      rest_ = rest_.subspan(i + 1);
      return value;
    }
  }
  reject();
  return 0;
}

std::span<const std::byte> VarintReader::blob() {
  const uint64_t size = number();
  if (size > rest_.size()) {
    reject();
    return {};
  }
  const auto value = rest_.first(size);
  rest_ = rest_.subspan(size);
  return value;
}

std::string VarintReader::text() {
  const auto value = blob();
  return value.empty() ? std::string() : std::string(reinterpret_cast<const char*>(value.data()), value.size());
}

std::string VarintReader::entry_name() {
  std::string name = text();
  if (!is_entry_name(name)) reject();
  return name;
}

Region VarintReader::region() {
  const uint64_t kind = number(static_cast<uint64_t>(Region::Kind::kWhole));
  if (kind == 0) reject();
  Region value{static_cast<Region::Kind>(kind), key()};
  if (value.kind == Region::Kind::kEntry) value.name = entry_name();
  if (value.kind == Region::Kind::kData) {
    value.begin = number();
    value.end = value.begin + number(UINT64_MAX - value.begin);
  }
  if (value.is_key_range()) value.limit = key();
  return value;
}

History VarintReader::history() {
  History value;
  for (uint64_t left = number(kRunsMax); left > 0; --left) value.runs.push_back({number(), number(), number()});
  return value;
}

std::optional<Bookmark> VarintReader::bookmark() {
  if (number(1) == 0) return std::nullopt;
  return Bookmark{key(), position(), position(), number()};
}

void VarintReader::reject() {
  is_valid_ = false;
  rest_ = {};
}

}  // namespace voldfs::replica
