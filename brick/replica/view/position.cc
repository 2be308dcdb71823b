#include "brick/replica/view/position.h"

namespace voldfs::replica {

std::string to_string(const Position& position) {
  return std::to_string(position.term) + "." + std::to_string(position.index);
}

}  // namespace voldfs::replica
