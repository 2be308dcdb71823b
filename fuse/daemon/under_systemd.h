#pragma once

#include <string>

// Tells systemd of a mount, so that a shutdown ends the processes that use it first, then the mount, then the network.
// systemd knows the mounts of /etc/fstab; it takes one that was made by hand for a local file system, served by a
// process of somebody's login. Without systemd these functions do nothing.
namespace voldfs::fuse {

// Says that the mount needs the network. Call before it is made.
void note_as_network_mount(const std::string& source, const std::string& directory);

// Moves this process out of the login or the service that mounts, with which systemd would end it, into a scope that
// ends after the mount. A process in a mount unit stays there. Either unit then allows as many threads as the machine
// has: by default systemd allows 15 % of those, and each request that waits has one.
void leave_login(const std::string& directory);

// systemd's name for the mount at an absolute path, systemd.unit(5): /srv/my-data is srv-my\x2ddata.mount.
std::string mount_unit(const std::string& directory);

// What leave_login() tells systemd of the scope. systemd refuses the whole scope for a text that is not UTF-8, and for
// the name of a unit that is too long.
struct ScopeProperties {
  std::string description;
  std::string before;  // the scope is stopped after this unit
};
ScopeProperties scope_properties(const std::string& directory);

}  // namespace voldfs::fuse
