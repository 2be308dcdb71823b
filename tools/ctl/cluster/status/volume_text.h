#pragma once

#include <string>

#include "tools/ctl/cluster/client/state_source.h"

// What voldctl prints of volumes, in the columns of `gluster`.
namespace voldfs::ctl {

// The value of brick.write-protect that is in effect.
bool wants_write_protection(const Json& map);
// A sentence if the brick runs without the write protection that its volume asks for. Otherwise it is empty.
std::string missing_protection_text(const Json& map, const status::Brick& live);

std::string volume_info_text(const std::string& name, const Json& volume);
// `bricks`: what is known of each now, by its id.
// `task`: from task_summary_text(); empty if there is none.
std::string volume_status_text(const std::string& name, const Json& volume, const status::Bricks& bricks, bool detail,
                               const std::string& task = "");
// "yes", "no", "local" for the unix socket, or "?" for a client that has not come back after the brick's restart.
std::string encryption_word(const status::Client& client);
std::string volume_clients_text(const std::string& name, const Json& volume, const status::Bricks& bricks);
std::string volume_tasks_text(const std::string& name, const std::string& task);
std::string option_help_text();

}  // namespace voldfs::ctl
