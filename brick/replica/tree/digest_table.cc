#include "brick/replica/tree/digest_table.h"

#include <spdlog/spdlog.h>
#include <xxhash.h>

#include <bit>

#include "brick/store/disk/small_file.h"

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
  constexpr size_t kKeysAtOnce = 256;
  for (InodeKey next = first;;) {
    const auto keys = notes_.keys_from(next, kKeysAtOnce);
    if (!keys || keys->empty()) return keys.map([](const auto&) {});
    for (const InodeKey& key : *keys) {
      if (key >= limit) return {};
      if (auto dropped = put(key, {.origin = get(key).origin}); !dropped) return dropped;
      next = {key.term, key.serial + 1};
    }
  }
}

}  // namespace voldfs::replica
