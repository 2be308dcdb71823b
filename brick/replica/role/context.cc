#include "brick/replica/role/context.h"

#include <charconv>

namespace voldfs::replica {

SetGoal goal_of(const store::BrickDirectory& directory) {
  SetGoal goal{directory.replicas()};
  const auto options = directory.map_options();
  if (const auto option = options.find("cluster.min-in-sync"); option != options.end()) {
    const std::string& text = option->second;
    uint32_t number = 0;
    if (std::from_chars(text.data(), text.data() + text.size(), number).ptr == text.data() + text.size())
      goal.min_in_sync_option = number;
  }
  return goal;
}

}  // namespace voldfs::replica
