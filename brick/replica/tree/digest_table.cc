#include "brick/replica/tree/digest_table.h"

#include <spdlog/spdlog.h>
#include <xxhash.h>

#include <bit>

#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {

uint64_t DigestTable::in_ns(const Timestamp& time) {
  return static_cast<uint64_t>(time.seconds) * 1'000'000'000 + static_cast<uint64_t>(time.nanoseconds);
}

uint64_t DigestTable::origin_of(const Id& voter) { return XXH3_64bits(voter.bytes.data(), voter.bytes.size()) | 1U; }

DigestTable::Note DigestTable::get(const InodeKey& key) {
  const auto record = notes_.get(key);
  if (!record) spdlog::warn("digest_unread key={}:{} error={}", key.term, key.serial, record.error().code);
  return record ? std::bit_cast<Note>(*record) : Note{};
}

Result<void> DigestTable::put(const InodeKey& key, const Note& note) {
  if (get(key) == note) return {};
  const auto written = notes_.put(key, std::bit_cast<KeyTable::Record>(note));
  return written || store::is_full(written.error()) ? Result<void>() : written;
}

Result<void> DigestTable::forget(const InodeKey& key) {
  return notes_.erase(key).map([](const KeyTable::Record&) {});
}

Result<void> DigestTable::drop_digests(const InodeKey& first, const InodeKey& limit) {
  const auto drop = [&](const InodeKey& key) { return put(key, {.origin = get(key).origin}).map([] { return true; }); };
  return notes_.each_key(first, limit, drop).map([](bool) {});
}

}  // namespace voldfs::replica
