#include "dht/rebalance/hard_links.h"
#include <algorithm>

namespace voldfs::dht {

std::optional<MovingFile> HardLinks::add(MovingFile file, uint32_t links) {
  const Id id = file.object.id;
  if (id < floor_ || (ceiling_ && id >= *ceiling_)) return std::nullopt;
  const auto [at, is_new] = files_.try_emplace(id, file);
  std::vector<MovingFile::Name>& names = at->second.names;
  const auto is_same = [&file](const MovingFile::Name& known) {
    return known.dir == file.names.front().dir && known.name == file.names.front().name;
  };
  if (!is_new && std::ranges::any_of(names, is_same)) return std::nullopt;  // renamed away and back during the walk
  if (!is_new) names.push_back(std::move(file.names.front()));
  ++names_;
  if (names.size() >= links) {
    names_ -= names.size();
    return std::move(files_.extract(at).mapped());
  }
  while (names_ > names_max_ && files_.size() > 1) {
    const auto last = std::prev(files_.end());
    ceiling_ = last->first;
    names_ -= last->second.names.size();
    files_.erase(last);
  }
  return std::nullopt;
}

}  // namespace voldfs::dht
