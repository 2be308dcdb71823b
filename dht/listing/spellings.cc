#include "dht/listing/spellings.h"

#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "dht/listing/dir_stream.h"
#include "dht/listing/letter_case.h"
#include "dht/names/name_ops.h"

namespace voldfs::dht {
namespace {

uint64_t hash_of_folded(const std::u32string& folded) {
  return XXH3_64bits(folded.data(), folded.size() * sizeof(char32_t));
}

class GrantCollector final : public ListingObserver {
 public:
  explicit GrantCollector(std::vector<Grant>& grants) : grants_(grants) {}
  // That of the set comes first.
  void started(uint64_t /*changes*/, const Grant& set) override { grants_ = {set}; }
  void read(const Grant& grant) override { grants_.push_back(grant); }

 private:
  std::vector<Grant>& grants_;
};

}  // namespace

size_t Spellings::weight_of(const Directory& directory) {
  constexpr size_t kOfEmpty = 4;
  return kOfEmpty + directory.names.size() + directory.grants.size();
}

void Spellings::add(Names& names, uint64_t hash, std::string_view name) {
  const auto [first, end] = names.equal_range(hash);
  if (std::none_of(first, end, [name](const auto& known) { return known.second == name; })) names.emplace(hash, name);
}

Spellings::Matches Spellings::matches_in(const Names& names, uint64_t hash) {
  Matches matches;
  for (auto [each, end] = names.equal_range(hash); each != end; ++each) matches.push_back(each->second);
  return matches;
}

// Whether no other mount can have made a name since the listing.
bool Spellings::hold(const NodePtr& dir, const std::vector<Grant>& grants) const {
  if (grants.empty() || !are_names_at_authorities(ns_, *dir)) return false;
  const auto was_listed = [&](SubvolumeId ordinal) {  // otherwise this mount has let the set grow
    return ns_.topology.is_gone(ordinal) ||
           std::any_of(grants.begin() + 1, grants.end(), [&](const Grant& grant) { return grant.brick == ordinal; });
  };
  return std::ranges::all_of(set_of(dir), was_listed) &&
         Grants::Delivery(ns_.coherence.grants()).seconds(dir->id(), grants) > 0;
}

void Spellings::drop(const Id& dir, Directories& dropped) {
  const auto found = by_id_.find(dir);
  if (found == by_id_.end()) return;
  weight_ -= weight_of(*found->second);
  dropped.splice(dropped.end(), kept_, found->second);
  by_id_.erase(found);
}

void Spellings::trim(Directories& dropped) {
  while (weight_ > names_max_) drop(kept_.back().id, dropped);
}

void Spellings::note(const Node& dir, std::string_view name) {
  if (!is_used_) return;
  const uint64_t hash = hash_of_folded(fold_case(name));
  Directories dropped;
  const MutexLock lock(mutex_);
  for (Directory& listed : being_listed_)
    if (listed.id == dir.id()) add(listed.names, hash, name);
  const auto found = by_id_.find(dir.id());
  if (found == by_id_.end()) return;
  weight_ -= weight_of(*found->second);
  add(found->second->names, hash, name);
  weight_ += weight_of(*found->second);
  trim(dropped);
}

// Also a repair that a lookup sets off may make a name.
Result<void> Spellings::changed(const Change& change) {
  if ((change.what & Change::kName) != 0 && change.origin == Change::Origin::kOwn) note(*change.node, change.name);
  return {};
}

std::optional<Spellings::Matches> Spellings::known_matches(const NodePtr& dir, uint64_t hash) {
  MutexLock lock(mutex_);
  const auto found = by_id_.find(dir->id());
  if (found == by_id_.end()) return std::nullopt;
  kept_.splice(kept_.begin(), kept_, found->second);
  Matches matches = matches_in(found->second->names, hash);
  const std::vector<Grant> grants = found->second->grants;
  lock.unlock();
  if (!hold(dir, grants)) return std::nullopt;
  return matches;
}

Result<Spellings::Matches> Spellings::listed_matches(const NodePtr& dir, uint64_t hash, const Caller& caller) {
  is_used_ = true;
  Directories dropped;
  MutexLock lock(mutex_);
  drop(dir->id(), dropped);
  const auto noted = being_listed_.insert(being_listed_.end(), {dir->id(), {}, {}});
  lock.unlock();
  dropped.clear();

  Directory listed{dir->id(), {}, {}};
  DirStream stream(ns_, dir, kept_page_bytes_, std::make_unique<GrantCollector>(listed.grants));
  const auto read = stream.read(0, 0, caller, [&](const ListedEntry& entry) {
    const uint64_t own = hash_of_folded(fold_case(entry.name));
    const bool is_dot = entry.name == "." || entry.name == "..";
    if (!is_dot && (own == hash || listed.names.size() < names_max_)) add(listed.names, own, entry.name);
    return true;
  });
  const bool is_worth_keeping = read && hold(dir, listed.grants);

  lock.lock();
  for (const auto& [own, name] : noted->names) add(listed.names, own, name);
  being_listed_.erase(noted);
  if (!read) return fail(read.error());
  Matches matches = matches_in(listed.names, hash);
  if (is_worth_keeping && weight_of(listed) <= names_max_) {
    drop(dir->id(), dropped);  // of a thread that has listed it at the same time
    weight_ += weight_of(listed);
    by_id_[dir->id()] = kept_.insert(kept_.begin(), std::move(listed));
    trim(dropped);
  }
  lock.unlock();
  return matches;
}

Result<std::optional<std::string>> Spellings::find(const NodePtr& dir, std::string_view name, const Caller& caller) {
  const std::u32string folded = fold_case(name);
  const uint64_t hash = hash_of_folded(folded);
  auto known = known_matches(dir, hash);
  auto matches = known ? Result<Matches>(std::move(*known)) : listed_matches(dir, hash, caller);
  // A mover has changed the directory's layout during the listing.
  for (int tries = 0; !matches && matches.error().code == ESTALE && tries < kRetriesMax; ++tries)
    matches = listed_matches(dir, hash, caller);
  if (!matches) return fail(matches.error());
  std::ranges::sort(*matches, {}, [name](std::string_view match) { return std::pair(match != name, match); });
  for (std::string& match : *matches) {
    if (fold_case(match) != folded) continue;
    const auto found = lookup(ns_, dir, match, caller, nullptr);
    if (found) return std::move(match);
    if (found.error().code != ENOENT) return fail(found.error());
  }
  return std::nullopt;
}

}  // namespace voldfs::dht
