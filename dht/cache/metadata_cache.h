#pragma once

#include <string_view>

#include "dht/cache/change.h"
#include "dht/cache/known_entries.h"
#include "dht/cache/known_listings.h"
#include "dht/cache/recent_names.h"
#include "dht/subvolume/topology.h"

namespace voldfs::dht {

// The names, attributes and listings that the daemon caches, here and in the nodes. Each cached item carries its grant
// and is checked against it when it is used, so a recall needs no search. Any thread.
class MetadataCache final : public CacheListener {
 public:
  MetadataCache(const Topology& topology, NodeTable& nodes, const Grants& grants)
      : entries(nodes, grants, recent_names), listings(grants), topology_(topology), nodes_(nodes), grants_(grants) {}

  // Turns a reply's EntryBody into a node and attributes, and notes the object's location, name and record in the node.
  // `dir` is null if no name is known. `grant`: of the reply (grant_of); it covers the name only if the name's
  // authority has answered. EPROTO: the body is a stub, or has no id.
  Result<Entry> entry_from(const wire::EntryBody& body, const NodePtr& dir, std::string_view name, SubvolumeId ordinal,
                           const Grant& grant = {});

  Result<void> changed(const Change& change) override;

  RecentNames recent_names;  // for a rename: what its two names led to
  KnownEntries entries;      // for lookups and stats
  KnownListings listings;    // for listings of small directories

 private:
  void own_attributes_changed(const Change& change);

  const Topology& topology_;
  NodeTable& nodes_;
  const Grants& grants_;
};

}  // namespace voldfs::dht
