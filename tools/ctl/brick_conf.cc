#include "tools/ctl/brick_conf.h"

#include <filesystem>

#include "brick/base/config/flag_file.h"

namespace voldfs::ctl {

namespace fs = std::filesystem;

static BrickConf read_conf(const fs::path& file) {
  BrickConf conf{file, file.stem(), {}, ""};
  const auto flags = read_flag_file(file);
  if (!flags) conf.trouble = flags.error();
  else
    for (const FlagSetting& flag : *flags) conf.flags[flag.name] = flag.value.value_or("");
  return conf;
}

std::vector<BrickConf> brick_confs(const std::string& conf_dir) {
  std::vector<BrickConf> confs;
  std::error_code error;
  for (const auto& entry : fs::directory_iterator(conf_dir + "/bricks", error)) {
    if (entry.path().extension() == ".conf") confs.push_back(read_conf(entry.path()));
  }
  return confs;
}

}  // namespace voldfs::ctl
