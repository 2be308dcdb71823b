#pragma once

#include <string>

// What is said in several places of a name that nobody has, with the verb that lists those that there are. Not the
// nearest one: in a script that deletes volumes, one that was deleted before is not a slip of the pen.
namespace voldfs::mgmt {

// A refused command may have one of these in the field "code" of its reply. Programs act on the code, and people read
// the sentence beside it.
inline constexpr const char* kUnknownCommand = "unknown-command";
inline constexpr const char* kSearchUnfinished = "search-unfinished";     // Repeating the command continues the search.
inline constexpr const char* kNeededBySnapshots = "needed-by-snapshots";  // The field "snapshots" names them.

inline std::string no_volume(const std::string& name) {
  return "Volume " + name + " does not exist. To list the volumes, run: voldctl volume list.";
}

inline std::string no_key(const std::string& volume, const std::string& name) {
  return "Volume " + volume + " has no key named " + name + ". To list its keys, run: voldctl volume key " + volume +
         " list.";
}

inline std::string no_peer(const std::string& name) {
  return name + " is not a peer of this cluster. To list the peers, run: voldctl pool list.";
}
inline std::string quotas_are_off(const std::string& volume) {
  return "Quotas are off for volume " + volume + ". Turn them on: voldctl volume quota " + volume + " enable.";
}

}  // namespace voldfs::mgmt
