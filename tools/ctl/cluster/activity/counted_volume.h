#pragma once

#include <string>

#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

// A started volume with the counters of its bricks.
struct CountedVolume {
  struct Brick {
    std::string id, name;  // the name is HOST:/PATH
    status::Brick live;    // as from read_counters()

    bool answers() const { return live.operations.has_value(); }
    Json heading() const { return {{"id", id}, {"brick", name}, {"online", answers()}}; }
  };

  // `only_brick` is HOST:/PATH, or empty for all bricks.
  static Explained<CountedVolume> read(const Place& place, const std::string& name, const std::string& only_brick = "");

  std::string id;
  std::vector<Brick> bricks;
  Report report;  // to be filled in; it says already how complete the counters are
};

}  // namespace voldfs::ctl
