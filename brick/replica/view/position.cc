#include "brick/replica/view/position.h"

namespace voldfs::replica {

std::string to_string(const Position& position) {
  return std::to_string(position.term) + "." + std::to_string(position.index);
}

const char* to_string(Condition condition) {
  switch (condition) {
    case Condition::kUnusable: return "unusable";
    case Condition::kLostCache: return "lost-cache";
    case Condition::kInexact: return "inexact";
    case Condition::kExact: return "exact";
  }
  return "unknown";
}

}  // namespace voldfs::replica
