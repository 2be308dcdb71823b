#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace voldfs::mgmt {

// By a brick's path: the process that holds its lock, or none.
using BrickPids = std::map<std::string, std::optional<pid_t>>;

// As process_of_brick() for each path, for callers that must answer while a disk hangs: another thread looks, and is
// left behind after `timeout_ms`. The paths that it has not got through by then are missing in the result; all are, if
// too many such threads hang already. Any thread.
BrickPids find_brick_pids(std::vector<std::string> paths, int64_t timeout_ms);

// The voldbrick that was started with this flag file. This touches no brick's disk, so it also finds a process whose
// disk has failed, hangs, or was unmounted lazily. It looks at every process of the host. Any thread.
std::optional<pid_t> process_with_flag_file(const std::string& flag_file);

}  // namespace voldfs::mgmt
