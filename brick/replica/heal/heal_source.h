#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>

#include "brick/base/result.h"
#include "brick/replica/heal/heal_host.h"
#include "brick/replica/heal/heal_options.h"
#include "brick/replica/heal/quarantine.h"
#include "brick/replica/log/journal.h"
#include "brick/replica/net/link.h"

// This folder implements the heal. The replicas of a set store the same files, and one of them, the primary, streams
// its updates to the others. A heal makes a replica that has missed updates, has crashed or is new (the target) equal
// to the primary (the source), while the primary keeps serving clients. This header and heal_target.h are the entry
// points, and docs/design/heal.md has the full design.
//
// A heal goes through these steps:
//
//   1. The replicas find the newest position in the stream that both have been at. Their change logs (see
//      log/journal.h) list what has changed since. Without such a position, a full heal compares all inodes.
//   2. In a round, the primary describes each listed inode in a patch, and the target makes its copy match. Inodes
//      are identified by keys, which are the same on all replicas, so a renamed file is moved and not copied.
//   3. The primary locks nothing, so clients change files during the round. The next round handles these changes. If
//      the rounds do not shrink, the primary slows the writers down.
//   4. After a small round, the primary freezes (blocks) updates and runs a last round. The target is then exactly at
//      the frozen position, and applies the stream's updates from there.
//
// The primary's copy may be the damaged one. So before the target destroys data whose loss no logged update accounts
// for, it saves that data in its quarantine.
//
// The other headers divide the work as follows:
//
//   on the primary   patch_maker.h, patch_pipeline.h, source_damage.h, read_check.h, deferral.h, heal_host.h,
//                    timed_freeze.h
//   on the target    patch_applier.h, file_patcher.h, directory_patcher.h, name_changer.h, staging.h, heal_recorder.h
//   messages         heal_channel.h, patch.h
//   quarantine       quarantine.h, quarantine_writer.h, logged_changes.h, foreign_entries.h
//   shared           work_list.h, tree_reading.h, inode_path.h, heal_options.h, limits.h
namespace voldfs::replica {

// The progress of one heal, for the status. The heal's thread writes it, and any thread may read it.
struct HealProgress {
  std::atomic<bool> is_full = false;     // The heal compares all inodes, not only those in the logs.
  std::atomic<uint32_t> round = 0;       // The number of rounds that have started.
  std::atomic<uint64_t> items_done = 0;  // The number of inodes that have been processed.
  std::atomic<uint64_t> items_left = 0;  // An estimate of the inodes that remain in this round.
  std::atomic<uint64_t> bytes_read = 0;  // The file data that both replicas together have read.
  std::atomic<uint64_t> bytes_sent = 0;
  std::atomic<double> item_done = 0;  // The finished fraction of the current file, from 0 to 1.

  // Returns an estimate of the finished fraction of the heal, from 0 to 1.
  double done() const {
    const auto done = static_cast<double>(items_done.load());
    return (done + item_done.load()) / (done + static_cast<double>(std::max<uint64_t>(items_left.load(), 1)));
  }
};

// Runs a heal on the primary. It makes the tree (the copy of the files) of the replica that runs serve_heal() at the
// other end of `link` equal to `tree`, which may change meanwhile. Peer calls it on the thread that serves that
// replica, and the call blocks until the heal ends. Another thread can cancel it with Link::shut_down().
//
// On success, the target has been registered with host.follow(), so that it gets all later updates. On failure, the
// result is an error message for the administrator. In both cases updates are unfrozen and writers run at full speed
// when the function returns.
Explained<void> heal(Tree& tree, Journal& journal, Quarantine& quarantine, Link& link, HealHost& host,
                     HealProgress& progress, const HealOptions& options = {});

}  // namespace voldfs::replica
