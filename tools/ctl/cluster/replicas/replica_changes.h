#pragma once

#include <optional>
#include <string>

#include "dht/map/replica_shape.h"
#include "tools/ctl/cluster/client/volume_change.h"

// The forms of `voldctl volume` that change which replicas a volume has. `volume` is from Reading::state.
namespace voldfs::ctl {

// The shape that `replica COPIES` and `arbiter N` name, if any. Refuses gluster's other kinds of volumes.
Explained<std::optional<dht::ReplicaShape>> shape_on_line(const std::string& verb, const VerbLine& line);

Explained<Report> create_replicated(const Place& place, const std::string& name, const dht::ReplicaShape& shape,
                                    const Arguments& bricks, bool force);
Explained<Report> add_replicas(const Place& place, const Json& volume, const dht::ReplicaShape& shape,
                               const Arguments& bricks, bool force);
Explained<Report> remove_replicas(const Place& place, const Json& volume, const dht::ReplicaShape& shape,
                                  const Arguments& bricks);
// `pair` is OLD and NEW.
Explained<Report> replace_replica(const Place& place, const std::string& verb, const std::string& name,
                                  const Arguments& pair, bool force);
Explained<Report> reset_brick(const Place& place, const VerbLine& line);

// Waits until the volume's sets from the ordinal `first` on have all their replicas in sync, or for a bounded time.
// Sets that do not serve by then become pending in the report; those that still heal get a note.
Report await_sets(const Place& place, const std::string& name, Report report, size_t first = 0);

}  // namespace voldfs::ctl
