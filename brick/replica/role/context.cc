#include "brick/replica/role/context.h"

#include "brick/base/config/volume_options.h"

namespace voldfs::replica {

SetGoal goal_of(const store::BrickDirectory& directory) {
  SetGoal goal{directory.replicas()};
  if (const auto count = kMinInSyncOption.stored(directory.map_options())) goal.min_in_sync_option = *count;
  return goal;
}

}  // namespace voldfs::replica
