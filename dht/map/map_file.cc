#include "dht/map/map_file.h"

#include "brick/base/text/input_file.h"
#include "brick/base/text/json_limits.h"

namespace voldfs::dht {

Explained<VolumeMap> read_map_file(const std::string& path) {
  const auto text = read_text_file(path, kSmallJson.size_max);
  if (!text) return explain("The volume map " + text.error());
  auto map = VolumeMap::parse(*text);
  if (!map) return explain(path + ": " + map.error());
  return map;
}

}  // namespace voldfs::dht
