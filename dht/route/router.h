#pragma once

#include <functional>
#include <string_view>

#include "dht/route/directories.h"

namespace voldfs::dht {

using MakeDirRequest = std::function<wire::Request(const wire::DirRef& dir)>;

// What to do if the brick does not have the directory (kDirAbsent).
enum class IfAbsent {
  kNoEntry,      // then it has none of its names either: ENOENT
  kMaterialize,  // the operation makes a name there: make the directory first
};

// Sends a request about a name to the brick that it hashes to, and resolves that brick's refusals: an older copy of the
// directory, none at all, a removal under way, an older epoch. Blocking; any thread.
class Router {
 public:
  Router(Topology& topology, Rpc& rpc, Directories& directories)
      : topology_(topology), rpc_(rpc), directories_(directories) {}

  // To the name's authority. `asked` gets the brick that has answered.
  Result<wire::Reply> call_name(const NodePtr& dir, std::string_view name, IfAbsent absent, const MakeDirRequest& make,
                                const Caller& caller, SubvolumeId* asked = nullptr, wire::Reply* refusal = nullptr);
  // To a given brick. `epoch`: the directory's, read before the brick was chosen by it. If that is no longer the
  // directory's epoch, kEpochOld is returned, after the node has got the newer one.
  Result<wire::Reply> call_dir(SubvolumeId ordinal, const NodePtr& dir, IfAbsent absent, const MakeDirRequest& make,
                               const Caller& caller, wire::Reply* refusal = nullptr, uint32_t epoch = wire::kAnyEpoch);

 private:
  Result<bool> has_flipped(const NodePtr& dir, uint32_t epoch, uint64_t map_version, const Caller& caller);
  template <class Join>
  auto join_if_it_lives(const Join& join, const NodePtr& dir, Patience& patience, const Caller& caller)
      -> decltype(join());

  Topology& topology_;
  Rpc& rpc_;
  Directories& directories_;
};

}  // namespace voldfs::dht
