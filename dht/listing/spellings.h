#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "brick/base/mutex.h"
#include "dht/names/namespace.h"

namespace voldfs::dht {

// Finds a name in any letter case (letter_case.h), for Samba, which asks before it makes a file. Each spelling hashes
// to another brick, so that takes a listing. Its names are kept, together with those that this mount touches from then
// on. Until a brick recalls the listing's grants, the directory can have no others. Some of them may have gone, so a
// match is looked up. Any thread.
class Spellings final : public CacheListener {
 public:
  // Of all directories, at some 100 bytes each. Beyond it the directory that was asked about longest ago goes. One that
  // has more names by itself is listed for each question.
  static constexpr size_t kNamesMax = 1'000'000;

  Spellings(const Namespace& ns, std::shared_ptr<std::atomic<size_t>> kept_page_bytes, size_t names_max = kNamesMax)
      : ns_(ns), kept_page_bytes_(std::move(kept_page_bytes)), names_max_(names_max) {}

  // The name as the directory spells it; of several, `name` itself, or else the lowest. Empty: it has none.
  Result<std::optional<std::string>> find(const NodePtr& dir, std::string_view name, const Caller& caller);
  // Call before this mount makes the name, and again afterwards: a listing that began in between may have missed it.
  void note(const Node& dir, std::string_view name);

  Result<void> changed(const Change& change) override;

 private:
  using Names = std::unordered_multimap<uint64_t, std::string>;  // by the hash of their folded form
  using Matches = std::vector<std::string>;
  struct Directory {
    Id id;
    Names names;
    std::vector<Grant> grants;
  };
  using Directories = std::list<Directory>;

  static size_t weight_of(const Directory& directory);
  static void add(Names& names, uint64_t hash, std::string_view name);
  static Matches matches_in(const Names& names, uint64_t hash);
  bool hold(const NodePtr& dir, const std::vector<Grant>& grants) const;
  std::optional<Matches> known_matches(const NodePtr& dir, uint64_t hash);
  Result<Matches> listed_matches(const NodePtr& dir, uint64_t hash, const Caller& caller);
  // These move what goes into `dropped`, which takes long to free.
  void drop(const Id& dir, Directories& dropped) REQUIRES(mutex_);
  void trim(Directories& dropped) REQUIRES(mutex_);

  const Namespace& ns_;
  const std::shared_ptr<std::atomic<size_t>> kept_page_bytes_;
  const size_t names_max_;
  std::atomic<bool> is_used_ = false;  // most mounts are never asked
  Mutex<LockLevel::kLeaf> mutex_;
  Directories being_listed_ GUARDED_BY(mutex_);  // with the names that were noted meanwhile
  Directories kept_ GUARDED_BY(mutex_);          // the last used first
  std::unordered_map<Id, Directories::iterator> by_id_ GUARDED_BY(mutex_);
  size_t weight_ GUARDED_BY(mutex_) = 0;  // of kept_, in names
};

}  // namespace voldfs::dht
