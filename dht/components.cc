#include "dht/components.h"

#include <spdlog/spdlog.h>

#include <chrono>
#include <thread>
#include <utility>

#include "brick/wire/access.h"
#include "dht/listing/dir_stream.h"
#include "dht/names/brick_sync.h"
#include "dht/names/directory_attr.h"
#include "dht/names/object_call.h"
#include "dht/names/volume_remove.h"
#include "dht/util/by_id.h"

namespace voldfs::dht {

Components::Components(VolumeMap map, const VolumeOptions& options)
    : topology(options),
      nodes(options.make_node),
      directories(topology, nodes, coherence, rpc, backups,
                  [this](const NodePtr& dir, int64_t waited_ms, const Caller& caller) {
                    return end_abandoned_removal(names, dir, waited_ms, caller);
                  }),
      replaced_files([this](SubvolumeId holder, const Caller& caller, std::span<const Replacement> own) {
        return free_replaced_files(names, holder, caller, own);
      }),
      opens(topology, rpc, releases, locks,
            [this](const NodePtr& node, const Caller& caller) { return relocate(names, node, caller); }),
      writes(topology, rpc, coherence, options) {
  coherence.listen(cache);
  coherence.listen(look_ahead);
  coherence.listen(writes);
  coherence.listen(spellings);
  topology.start(std::move(map), [this](SubvolumeId ordinal) {
    client::Notifications notifications;
    coherence.subscribe(ordinal, notifications);
    notifications.lock_granted = [this, ordinal](const wire::LockBody& lock) { locks.notified(ordinal, lock); };
    notifications.reclaim = [this](SubvolumeId restarted, bool lost) {
      return opens.reclaim(restarted, lost) && writes.reclaim(restarted);
    };
    notifications.moved = [this](const wire::Link& copy) { opens.follow_later(copy); };
    notifications.is_listing = [this](const wire::DirRef& next) { return stands_in_way_of_flip(names, next); };
    return notifications;
  });
}

// First the threads that send requests by themselves end. Then the subvolumes end, whose threads call the members.
Components::~Components() {
  list_ahead.stop();
  open_ahead.stop();
  writes.stop();
  contents.stop();
  opens.stop();
  locks.stop();
  look_ahead.stop();
  releases.stop();
  finished_txns.tell_all();
  finished_txns.stop();
  replaced_files.tell_all();
  replaced_files.stop();
  for (const SubvolumeId home : backups.stop())
    if (Subvolume* subvolume = topology.subvolume(home)) subvolume->leave_unfinished();
  topology.stop();
  locks.clear();  // its opens leave the table, which ends first
}

namespace {

constexpr int64_t kRootHomeMs = 3'000;  // how long a mount waits for a silent home of the root
constexpr std::chrono::milliseconds kRootPoll{5};

Result<void> fetch_root(const Namespace& ns, SubvolumeId ordinal) {
  const auto reply = ns.rpc.call(ordinal, wire::Request(wire::Op::kDirGet, wire::DirBody{by_id(kRootId)}), Caller{});
  const auto body = reply ? reply->body<wire::EntryBody>() : fail(reply.error());
  if (!body) return fail(body.error());
  if (const auto entry = ns.cache.entry_from(*body, nullptr, {}, ordinal); !entry) return fail(entry.error());
  // The given map may be an old copy. If this fails, the first request that needs a newer map fetches it.
  static_cast<void>(ns.topology.fetch_map(ordinal));
  // Bricks that have files of their own in the root say so now (unite_root). A later stat asks those that are down.
  Caller quick;
  quick.only_if_up = true;
  if (const auto whole = stat_directory(ns, ns.root, quick); !whole)
    spdlog::info("root_incomplete error={}", whole.error().code);
  return {};
}

}  // namespace

// Every brick has the root. Its home has the record that counts, and any other copy is good enough to begin with. So
// home is waited for as long as its connection may be on its way.
Explained<void> reach_root(const Namespace& ns, uint32_t wait_ms) {
  const int64_t begin = boottime_ms();
  const std::shared_ptr<const VolumeMap> map = ns.topology.map();
  std::vector<SubvolumeId> ordinals{map->root_home};
  for (const SubvolumeId ordinal : ns.topology.all_ordinals())
    if (ordinal != map->root_home) ordinals.push_back(ordinal);

  std::string why = "the volume map contains no bricks";
  do {
    for (const SubvolumeId ordinal : ordinals) {
      Subvolume* subvolume = ns.topology.subvolume(ordinal);
      if (!subvolume) continue;
      const auto up = subvolume->connect(0);
      if (up) {
        if (fetch_root(ns, ordinal)) return {};
        why = fmt::format("brick {} does not have the root directory", ordinal);
        continue;
      }
      why = fmt::format("brick {} at {}: {}", ordinal, subvolume->endpoint(), wire::connect_error_text(up.error()));
      if (up.error().code == wire::kAddressRefused || up.error().code == ECANCELED)
        return explain(fmt::format("Volume {} cannot be mounted from here; {}.", map->name, why));
      const bool on_its_way = up.error().code == ETIMEDOUT && boottime_ms() < begin + kRootHomeMs;
      if (ordinal == map->root_home && on_its_way) break;
    }
    std::this_thread::sleep_for(kRootPoll);
  } while (boottime_ms() < begin + wait_ms);
  return explain(fmt::format(
      "No brick of volume {} is available (last attempt: {}). Check that the bricks are running, and that the volume "
      "map and the secret belong to this volume. A key stops working when it is revoked.",
      map->name, why));
}

}  // namespace voldfs::dht
