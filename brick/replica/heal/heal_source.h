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

namespace voldfs::replica {

// Any thread may read it while the heal runs.
struct HealProgress {
  std::atomic<bool> is_full = false;
  std::atomic<uint32_t> round = 0;
  std::atomic<uint64_t> items_done = 0;  // inodes
  std::atomic<uint64_t> items_left = 0;  // in this round; an estimate
  std::atomic<uint64_t> bytes_read = 0;  // of file data, on both replicas
  std::atomic<uint64_t> bytes_sent = 0;
  std::atomic<double> item_done = 0;  // how far the file is that is being compared, from 0 to 1

  double done() const {
    const auto done = static_cast<double>(items_done.load());
    return (done + item_done.load()) / (done + static_cast<double>(std::max<uint64_t>(items_left.load(), 1)));
  }
};

// At the primary: makes the tree of the replica that runs serve_heal() equal to ours, while ours changes. On success it
// has called host.follow(). It always leaves the host thawed and the writers at full speed. Link::shut_down() cancels.
Explained<void> heal(Tree& tree, Journal& journal, Quarantine& quarantine, Link& link, HealHost& host,
                     HealProgress& progress, const HealOptions& options = {});

}  // namespace voldfs::replica
