#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "dht/route/directories.h"

// For a directory whose home has lost it, by a power failure or with its whole disk, while other bricks have copies of
// it, and files in it. It is made again at home from those.
namespace voldfs::dht {

struct LostHome {
  wire::EntryBody body{};         // as the newest copy has it
  std::vector<std::byte> xattrs;  // the same
  std::string name;               // in body.dir.parent; empty: no copy lies under one
  bool is_sure = false;           // every other brick has answered
};

// Asks the bricks that are present for their copies of the directory. ENOENT: none says that `home` is its home.
Result<LostHome> find_lost_home(Directories& dirs, uint16_t home, const Id& id, const Caller& caller);

// Makes the directory at home again, and what home has lost above it. One that is there stays as it is. kDirRemoved:
// home knows that it was removed, or that it must have been. EEXIST, kLeaving: something else has the name there.
Result<void> make_home_again(Directories& dirs, uint16_t home, const LostHome& lost, const Caller& caller);

// Sends home a request about a directory. If home has lost the directory, makes it there again first. `name`: what
// leads to it; without a parent: as the other bricks know it. kDirAbsent, kDirRemoved, ENOENT: it was removed. EIO:
// something else has its name there, until the scrub gives it another.
Result<wire::Reply> call_home(Directories& dirs, uint16_t home, const Id& id, const wire::Request& request,
                              const Caller& caller, const Node::Name& name = {});

// For a name that its authority does not know. True: a directory of that name had its home there, and is there again.
// `copy`: the directory that another brick has under the name; none: the backup is asked.
Result<bool> was_lost_home(Directories& dirs, const NodePtr& dir, std::string_view name, Id copy, const Caller& caller);

// For a directory that was made by hand at a name's authority, `home`. True: it is empty and lay in the place of a lost
// home, so it has been parked; look the name up again.
Result<bool> gives_way_to_lost_home(Directories& dirs, const NodePtr& dir, std::string_view name, uint16_t home,
                                    const wire::EntryBody& found, const Caller& caller);

}  // namespace voldfs::dht
