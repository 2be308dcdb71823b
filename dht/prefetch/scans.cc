#include "dht/prefetch/scans.h"

#include <algorithm>
#include <iterator>
#include <numeric>
#include <tuple>

namespace voldfs::dht {

bool Scans::Directory::is_before(Order order, uint32_t one, uint32_t other) const {
  if (order == kByName) return std::tie(files[one].name, one) < std::tie(files[other].name, other);
  if (order == kByInode) return std::tie(files[one].inode, one) < std::tie(files[other].inode, other);
  return one < other;
}

void Scans::Directory::sort_new_files() {
  for (const Order order : {kAsListed, kByName, kByInode}) {
    std::vector<uint32_t>& sorted = cursors.at(order).files;
    const auto known = static_cast<uint32_t>(sorted.size());
    const auto by_order = [&](uint32_t one, uint32_t other) { return is_before(order, one, other); };
    sorted.resize(files.size());
    std::iota(sorted.begin() + known, sorted.end(), known);
    std::sort(sorted.begin() + known, sorted.end(), by_order);
    std::inplace_merge(sorted.begin(), sorted.begin() + known, sorted.end(), by_order);
  }
}

// `is_expected`: the first file of this order begins a scan by itself.
void Scans::Directory::advance(Order order, uint32_t file, bool is_expected) {
  Cursor& cursor = cursors.at(order);
  const auto at = std::lower_bound(cursor.files.begin(), cursor.files.end(), file,
                                   [&](uint32_t one, uint32_t other) { return is_before(order, one, other); });
  const auto rank = static_cast<size_t>(at - cursor.files.begin());
  const bool follows = cursor.last && rank > *cursor.last && rank - *cursor.last <= kSkippedMax + 1;
  if (follows) ++cursor.in_order;
  else cursor.in_order = rank == 0 && is_expected && !cursor.last ? kInOrderMin : 1;
  cursor.predicted = std::max(follows ? cursor.predicted : 0, rank + 1);
  cursor.last = rank;
}

Scans::Directory* Scans::find(const Id& dir) {
  const auto found =
      std::find_if(directories_.begin(), directories_.end(), [&](const Directory& each) { return each.id == dir; });
  if (found == directories_.end()) return nullptr;
  directories_.splice(directories_.begin(), directories_, found);
  return &directories_.front();
}

void Scans::listed(const Id& dir, bool is_first_page, std::vector<File> files) {
  if (files.empty() && !is_first_page) return;
  const MutexLock lock(mutex_);
  Directory* directory = find(dir);
  if (directory == nullptr) directory = &directories_.emplace_front(Directory{dir});
  if (is_first_page) {
    files_ -= directory->files.size();
    *directory = Directory{dir};
  }
  files.resize(std::min(files.size(), kFilesMax - directory->files.size()));
  files_ += files.size();
  std::move(files.begin(), files.end(), std::back_inserter(directory->files));
  while (files_ > kFilesMax || directories_.size() > kDirectoriesMax) {
    files_ -= directories_.back().files.size();
    directories_.pop_back();
  }
}

std::vector<std::string> Scans::opened(const Id& dir, std::string_view name) {
  const MutexLock lock(mutex_);
  Directory* const directory = find(dir);
  if (directory == nullptr) return {};
  directory->sort_new_files();
  const std::vector<uint32_t>& by_name = directory->cursors[kByName].files;
  const auto file = std::partition_point(by_name.begin(), by_name.end(),
                                         [&](uint32_t each) { return directory->files[each].name < name; });
  if (file == by_name.end() || directory->files[*file].name != name) return {};

  Order best = kAsListed;
  for (const Order order : {kAsListed, kByName, kByInode}) {
    directory->advance(order, *file, order == usual_);
    if (directory->cursors.at(order).in_order > directory->cursors.at(best).in_order) best = order;
  }
  Cursor& cursor = directory->cursors.at(best);
  usual_ = cursor.in_order > kInOrderMin ? best : kOrders;
  if (cursor.in_order < kInOrderMin) return {};
  const size_t ahead = std::min(kAheadStep * (cursor.in_order - kInOrderMin + 1), kAheadMax);
  std::vector<std::string> names;
  for (const size_t end = std::min(cursor.last.value_or(0) + 1 + ahead, cursor.files.size()); cursor.predicted < end;)
    names.push_back(directory->files[cursor.files[cursor.predicted++]].name);
  return names;
}

}  // namespace voldfs::dht
