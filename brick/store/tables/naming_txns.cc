#include "brick/store/tables/naming_txns.h"

#include <sys/mman.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <iterator>
#include <utility>

#include "brick/store/disk/mapping/mapped_file.h"

namespace voldfs::store {

Result<std::unique_ptr<NamingTxns>> NamingTxns::open(int dot, const Id& boot) {
  auto memory = map_file(dot, "named", kBytes);
  if (!memory) return fail(memory.error());
  std::unique_ptr<NamingTxns> table(new NamingTxns(*memory, boot));
  if (const auto attached = table->writer_.attach(dot, "named", *memory); !attached) return fail(attached.error());
  return table;
}

NamingTxns::~NamingTxns() { unmap_file(buckets_, kBytes); }

Id NamingTxns::hash(const Id& dir, std::string_view name, const Id& file) const {
  std::array<char, 3 * sizeof(Id) + 255> text;
  char* end = text.data();
  for (const Id* id : {&dir, &file, &boot_}) end = std::copy(id->bytes.begin(), id->bytes.end(), end);
  end = std::copy_n(name.data(), std::min<size_t>(name.size(), 255), end);
  const XXH128_hash_t hash = XXH3_128bits(text.data(), static_cast<size_t>(end - text.data()));
  return Id::from_bytes(&hash);
}

void NamingTxns::note(const Id& dir, std::string_view name, const Id& file, const Id& txn) {
  if (txn.is_none()) return;
  const Id key = hash(dir, name, file);
  const size_t number = IdHash{}(key) % kBuckets;
  std::lock_guard lock(mutexes_[number % kStripes]);
  Bucket& bucket = buckets_[number];
  const auto known = std::find_if(bucket.begin(), std::prev(bucket.end()),
                                  [&](const Entry& entry) { return entry.name == key; });  // or the oldest
  writer_.store(&bucket, sizeof bucket, [&] {
    std::move_backward(bucket.begin(), known, std::next(known));
    bucket.front() = {key, txn};
  });
}

Id NamingTxns::find(const Id& dir, std::string_view name, const Id& file) const {
  const Id key = hash(dir, name, file);
  const size_t number = IdHash{}(key) % kBuckets;
  std::lock_guard lock(mutexes_[number % kStripes]);
  const Bucket& bucket = buckets_[number];
  const auto known = std::find_if(bucket.begin(), bucket.end(), [&](const Entry& entry) { return entry.name == key; });
  return known != bucket.end() ? known->txn : Id{};
}

}  // namespace voldfs::store
