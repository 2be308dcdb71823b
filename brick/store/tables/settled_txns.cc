#include "brick/store/tables/settled_txns.h"

#include <sys/mman.h>

#include <algorithm>
#include <cstring>
#include <iterator>

#include "brick/store/disk/mapping/mapped_file.h"

namespace voldfs::store {
namespace {

// Both are random.
Id entry_of(const Id& txn, const Id& object) {
  Id entry = txn;
  for (size_t i = 0; i < entry.bytes.size(); ++i) entry.bytes[i] ^= object.bytes[i];
  return entry;
}

}  // namespace

Result<std::unique_ptr<SettledTxns>> SettledTxns::open(int dot) {
  auto memory = map_file(dot, "settled", kBytes);
  if (!memory) return fail(memory.error());
  std::unique_ptr<SettledTxns> table(new SettledTxns(*memory));
  if (const auto attached = table->writer_.attach(dot, "settled", *memory); !attached) return fail(attached.error());
  return table;
}

SettledTxns::~SettledTxns() { unmap_file(buckets_, kBytes); }

SettledTxns::Bucket& SettledTxns::bucket(const Id& entry) const {
  uint32_t hash;
  std::memcpy(&hash, entry.bytes.data(), sizeof hash);
  return buckets_[hash % kBuckets];
}

void SettledTxns::add(const Id& txn, const Id& object) {
  if (txn.is_none()) return;
  const Id entry = entry_of(txn, object);
  std::lock_guard lock(mutex_);
  Id* const entries = bucket(entry).entries;
  Id* const known = std::find(entries, entries + kEntries - 1, entry);  // or the oldest
  writer_.store(entries, sizeof(Bucket), [&] {
    std::move_backward(entries, known, known + 1);
    entries[0] = entry;
  });
}

bool SettledTxns::contains(const Id& txn, const Id& object) const {
  if (txn.is_none()) return false;
  const Id entry = entry_of(txn, object);
  std::lock_guard lock(mutex_);
  const Bucket& known = bucket(entry);
  return std::find(std::begin(known.entries), std::end(known.entries), entry) != std::end(known.entries);
}

}  // namespace voldfs::store
