#pragma once

#include <fuse_lowlevel.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "brick/base/check.h"
#include "brick/base/task_pool.h"
#include "dht/volume.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/coherence/validity.h"
#include "fuse/open/backing_files.h"
#include "fuse/coherence/forgotten_nodes.h"
#include "fuse/ops/failed_calls.h"
#include "fuse/ops/ino32.h"
#include "fuse/options/mount_behaviour.h"
#include "fuse/transport/interrupts.h"
#include "fuse/open/kept_opens.h"
#include "fuse/coherence/kernel_caches.h"
#include "fuse/coherence/known_directories.h"
#include "fuse/coherence/mappable_opens.h"
#include "fuse/ops/mount_metrics.h"
#include "fuse/ops/mount_status.h"
#include "fuse/ops/stub_copies.h"
#include "fuse/coherence/node_limit.h"
#include "fuse/coherence/notifier.h"
#include "fuse/open/second_looks.h"
#include "fuse/protocol/limits.h"
#include "fuse/snapshot/snapshots.h"

namespace voldfs::fuse {

// A mounted volume, as every operation finds it. Set up before the first request, constant from then on; any thread.
struct Mount {
  // These four outlive the volume, whose threads answer a waiting lock request even after the workers have ended.
  std::unique_ptr<fuse_session, decltype(&fuse_session_destroy)> session{nullptr, fuse_session_destroy};
  Interrupts interrupts;
  std::atomic<unsigned> lock_waits = 0;  // kLockWaitsMax
  FailedCalls failed_calls;

  std::atomic<bool> has_unreported_trouble = false;  // Calls hang or fail, and no brick has a report of that.

  std::unique_ptr<Notifier> notifier;
  std::unique_ptr<KernelCoherence> coherence;  // before the volume, whose threads call it to the end
  std::unique_ptr<KernelCaches> caches;        // the same
  std::unique_ptr<KeptOpens> kept_opens;       // the same; closed before the volume ends
  std::unique_ptr<dht::Volume> volume;
  dht::NodePtr root;  // of the volume, or the directory that is mounted
  std::unique_ptr<Snapshots> snapshots;  // if one is mounted, FUSE_ROOT_ID is among their nodes
  MountBehaviour behaviour;
  std::string options;                                        // of -o, as they were given
  bool kernel_passes_through = false, over_io_uring = false;  // agreed upon by INIT
  bool waits_idle = false;                                    // the rings' workers do (idle_wait.h)
  bool reads_ahead_alone = false;          // a READ of several pages is read-ahead, which nobody waits for (ops_io.cc)
  std::unique_ptr<BackingFiles> backings;  // null: no passthrough
  // The kernel writes back and drops the cached pages that FOPEN_DIRECT_IO goes past, and lets such an open be mapped
  // (FUSE_DIRECT_IO_ALLOW_MMAP, Linux 6.6). Otherwise the mount sees to the pages (page_cache.h).
  bool direct_io_is_coherent = false;
  MappableOpens mappable_opens;
  std::unique_ptr<Validities> validities;
  std::unique_ptr<DirectIoPages> direct_io;
  std::unique_ptr<NodeLimit> node_limit;
  SecondLooks second_looks;  // before `later`, which works for it to the end
  TaskPool later;
  ForgottenNodes forgotten_nodes;
  HandleTable handles{kTracesMax};
  KnownDirectories known_directories;
  StubCopies stub_copies;
  RequestCounts requests;
  MountMetrics metrics;               // changes all the time
  std::unique_ptr<Ino32Table> ino32;  // null without enable-ino32

  // REQUIRES: the kernel has looked the node up, and has not forgotten it.
  dht::NodePtr node(uint64_t number) const {
    if (number == FUSE_ROOT_ID) return root;
    dht::NodePtr found = volume->nodes().find(dht::NodeTable::ByNumber{number});
    CHECK(found != nullptr);
    return found;
  }
  // The inode number that programs see for a number of the volume.
  uint64_t shown_inode(uint64_t inode) const { return ino32 ? ino32->number_of(inode) : inode; }
};

}  // namespace voldfs::fuse
