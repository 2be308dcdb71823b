#pragma once

#include <atomic>

#include "dht/cache/metadata_cache.h"
#include "dht/node/directory_ids.h"
#include "dht/node/refs.h"
#include "dht/prefetch/look_ahead.h"
#include "dht/route/deferred.h"
#include "dht/route/router.h"

namespace voldfs::dht {

// The operations on names are protocols between bricks, and keep no state of their own. So they are functions, and this
// lists the classes of the lower rooms that they work with. It owns nothing.
struct Namespace {
  Topology& topology;
  NodeTable& nodes;
  const NodePtr& root;
  Coherence& coherence;
  MetadataCache& cache;
  Rpc& rpc;
  BackupCopies& backups;
  Directories& directories;
  Router& router;
  LookAhead& look_ahead;
  ReleaseQueue& releases;
  FinishQueue& finished_txns;
  ReplacedQueue& replaced_files;
  DirectoryIds& directory_ids;
  // After this long a transaction's driver counts as dead, and any client that meets the transaction ends it.
  const std::atomic<uint32_t>& settle_after_ms;
};

}  // namespace voldfs::dht
