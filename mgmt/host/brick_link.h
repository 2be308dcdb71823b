#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "brick/base/disk/disk_health.h"
#include "brick/base/host.h"
#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/status/status.h"
#include "brick/wire/ops.h"
#include "mgmt/state/brick_instance.h"

// What management says to bricks themselves, over their unix socket or TCP, with the volume's secret: so it works in
// either direction with every voldmgmt dead. Any thread.
namespace voldfs::mgmt {

struct BrickContact {
  Id volume;
  std::string secret;  // 64 hexadecimal digits
  BrickInstance brick;
  // Until that time, in seconds since 1970, a brick that has missed a rotation is asked with this one.
  std::string previous_secret{};
  int64_t previous_until = 0;
};

// Where a brick is to listen, HOST:PORT.
inline std::string endpoint_of(const dht::BrickEntry& brick) { return endpoint_text(brick.host, brick.port); }

// One request without a session. Returns the payload of the reply.
Result<std::string> call_brick(const BrickContact& contact, int64_t timeout_ms, wire::Op op,
                               std::string_view data = "");

// Sets `disk`, and `trouble` if the disk has a fault.
void note_disk(const std::string& path, DiskHealth health, status::Brick& brick);

// kCounters adds operations, uptime_s and open_files to a status, which makes it several times as large.
enum class BrickDetail { kStatus, kCounters };

// A brick is unsure if its host does not answer, or the brick has not in time, which is for all of them together.
status::Bricks ask_bricks(const std::vector<BrickContact>& bricks, uint32_t timeout_ms,
                          BrickDetail detail = BrickDetail::kStatus);

// Hands the brick a map, which it keeps if it is newer than its own, and tells its clients of.
// ESTALE: its own is newer, or neither descends from the other.
Result<void> push_map(const BrickContact& brick, const std::string& map, uint32_t timeout_ms);

// Gives a replica a command (kReplicaCommand). Returns its answer, an object. The error is its refusal, or says that it does not answer.
Explained<nlohmann::json> command_replica(const BrickContact& replica, const nlohmann::json& command, uint32_t timeout_ms);

}  // namespace voldfs::mgmt
