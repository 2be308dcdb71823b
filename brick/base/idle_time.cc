#include "brick/base/idle_time.h"

#include <unistd.h>

#include <fstream>
#include <string>

namespace voldfs {

// proc_stat(5)
std::optional<int64_t> idle_time_us() {
  std::string all;
  int64_t user = 0, nice = 0, system = 0, idle = 0, iowait = 0;
  if (!(std::ifstream("/proc/stat") >> all >> user >> nice >> system >> idle >> iowait)) return std::nullopt;
  return (idle + iowait) * (1'000'000 / ::sysconf(_SC_CLK_TCK));
}

}  // namespace voldfs
