#include "brick/replica/net/primary_searches.h"

#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "brick/base/clock.h"
#include "brick/replica/net/limits.h"

namespace voldfs::replica {

PrimarySearches::Entry::Entry(PrimarySearches& all, const Id& client, const std::string& address, bool may_mount)
    : all_(all) {
  const Searcher searcher{client, address.empty() ? 0 : XXH3_64bits(address.data(), address.size())};
  const auto is_this = [&](const Searcher& missed) {
    return missed.client == client || (missed.host != 0 && missed.host == searcher.host);
  };
  const int64_t now_ms = boottime_ms();
  const MutexLock lock(all_.mutex_);
  at_ = all_.list_.insert(all_.list_.end(), {searcher, address, may_mount, now_ms, now_ms});
  if (std::ranges::any_of(all_.missed_, is_this)) all_.missed_.clear();
}

PrimarySearches::Entry::~Entry() {
  const MutexLock lock(all_.mutex_);
  all_.list_.erase(at_);
}

void PrimarySearches::Entry::note_question() {
  const MutexLock lock(all_.mutex_);
  at_->asked_ms = boottime_ms();
}

std::set<std::string> PrimarySearches::lasting() const {
  std::set<std::string> addresses;
  const int64_t now_ms = boottime_ms();
  const MutexLock lock(mutex_);
  for (const Search& search : list_)
    if (now_ms - search.since_ms >= kLastingSearchMs && now_ms - search.asked_ms < kMountSilenceMs)
      addresses.insert(search.address);
  return addresses;
}

std::vector<Searcher> PrimarySearches::mounts() const {
  std::vector<Searcher> found;
  const int64_t now_ms = boottime_ms();
  const MutexLock lock(mutex_);
  for (const Search& search : list_)
    if (search.may_mount && now_ms - search.asked_ms < kMountSilenceMs) found.push_back(search.searcher);
  return found;
}

void PrimarySearches::miss(std::vector<Searcher> mounts) {
  const MutexLock lock(mutex_);
  missed_ = std::move(mounts);
}

bool PrimarySearches::misses_mounts() const {
  const MutexLock lock(mutex_);
  return !missed_.empty();
}

}  // namespace voldfs::replica
