#pragma once

#include <atomic>
#include <memory>

#include "dht/files/content_cache.h"
#include "dht/files/local_reads.h"
#include "dht/files/open_ahead.h"
#include "dht/files/open_file_table.h"
#include "dht/files/write_behind.h"
#include "dht/listing/list_ahead.h"
#include "dht/listing/spellings.h"
#include "dht/names/namespace.h"

namespace voldfs::dht {

// Owns the classes of a mounted volume and connects them. Each member uses only members above it, except through the
// callbacks that the constructor sets. For Volume, the maintenance and tests.
struct Components {
  Components(VolumeMap map, const VolumeOptions& options);
  ~Components();
  Components(const Components&) = delete;
  Components& operator=(const Components&) = delete;

  Topology topology;
  NodeTable nodes;
  const NodePtr root = nodes.get(kRootId, wire::ObjectType::kDirectory);
  Coherence coherence{topology, nodes};
  MetadataCache cache{topology, nodes, coherence.grants()};
  Rpc rpc{topology, coherence};
  BackupCopies backups{topology, rpc};
  Directories directories;
  Router router{topology, rpc, directories};
  LookAhead look_ahead{topology, nodes, coherence.grants(), cache, rpc, directories};
  ReleaseQueue releases{rpc};
  FinishQueue finished_txns{topology, rpc};
  ReplacedQueue replaced_files;
  DirectoryIds directory_ids;
  std::atomic<uint32_t> settle_after_ms = wire::kGrantsMsMax;
  const Namespace names{topology, nodes,         root,           coherence,     cache,
                        rpc,      backups,       directories,    router,        look_ahead,
                        releases, finished_txns, replaced_files, directory_ids, settle_after_ms};
  LockWaits locks{topology, rpc};
  OpenFileTable opens;
  WriteBehind writes;
  ContentCache contents{rpc, coherence.grants()};
  LocalReads local_reads{topology, rpc, coherence.grants()};
  OpenAhead open_ahead{names};
  ListAhead list_ahead{names};
  // Bytes of the pages that open directories keep for their next read. A stream may outlive the volume.
  const std::shared_ptr<std::atomic<size_t>> kept_page_bytes = std::make_shared<std::atomic<size_t>>(0);
  Spellings spellings{names, kept_page_bytes};
};

// Connects to the bricks until one returns the root directory, for `wait_ms` at most.
Explained<void> reach_root(const Namespace& ns, uint32_t wait_ms);

}  // namespace voldfs::dht
