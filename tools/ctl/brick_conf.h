#pragma once

#include <map>
#include <string>
#include <vector>

namespace voldfs::ctl {

// A brick of this machine, as its flags in CONF/bricks/ID.conf tell.
struct BrickConf {
  std::string file, id;
  std::map<std::string, std::string> flags;
  std::string trouble;  // why the file could not be read; empty: it was
  std::string flag(const std::string& name) const { return flags.contains(name) ? flags.at(name) : ""; }
  std::string path() const { return flag("path"); }
};

std::vector<BrickConf> brick_confs(const std::string& conf_dir);

}  // namespace voldfs::ctl
