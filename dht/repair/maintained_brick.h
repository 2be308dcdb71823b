#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/disk/pacer.h"
#include "brick/client/brick_client.h"
#include "brick/wire/scrub_mailbox.h"

namespace voldfs::dht {

// What there is to do, as the brick tells it.
struct Chores {
  bool unclean = false, adopted = false, overdue = false;
  uint64_t clients_died = 0;
};

// The brick that a maintenance looks after. It outlives the maintenance.
struct MaintainedBrick {
  uint16_t ordinal = 0;
  std::function<Chores()> chores;
  std::function<std::string()> map;  // the newest that the brick has met
  std::vector<uint8_t> secret;
  Pacer* pacer = nullptr;
  wire::ScrubMailbox* scrub_mailbox = nullptr;
  std::function<std::optional<wire::WalkCursor>(wire::StoredWalk)> load_cursor;
  std::function<void(wire::StoredWalk, const std::optional<wire::WalkCursor>&)> save_cursor;
  std::function<void()> adopted_done;  // called after a walk that has succeeded; one more follows
  std::function<void()> scrub_begins;
  std::function<void()> scrub_settled;          // as Scrub::is_settled()
  std::function<void(bool is_whole)> scrubbed;  // as Scrub::is_whole()
  std::function<void(std::vector<Id> unnamed)> scrub_unfinished;
};

// `server`: a server::BrickServer, which this layer does not know.
MaintainedBrick maintained_brick(auto& server, uint32_t overdue_ms) {
  MaintainedBrick brick;
  brick.ordinal = server.identity().ordinal;
  brick.chores = [&server, overdue_ms] {
    const auto chores = server.chores(overdue_ms);
    return Chores{chores.unclean, chores.adopted, chores.overdue, chores.clients_died};
  };
  brick.map = [&server] { return server.map(); };
  brick.secret = server.keyring().current;
  brick.pacer = &server.pacer();
  brick.scrub_mailbox = &server.scrub_mailbox();
  brick.load_cursor = [&server](wire::StoredWalk walk) { return server.load_cursor(walk); };
  brick.save_cursor = [&server](wire::StoredWalk walk, const auto& cursor) { server.save_cursor(walk, cursor); };
  brick.adopted_done = [&server] { server.adopted_done(); };
  brick.scrub_begins = [&server] { server.scrub_begins(); };
  brick.scrub_settled = [&server] { server.scrub_settled(); };
  brick.scrubbed = [&server](bool is_whole) { server.scrubbed(is_whole); };
  brick.scrub_unfinished = [&server](std::vector<Id> unnamed) { server.scrub_unfinished(std::move(unnamed)); };
  return brick;
}

struct MaintenanceOptions {
  uint32_t look_ms = 2'000;           // between two looks
  uint32_t settle_after_ms = 10'000;  // a transaction that is older has a dead driver
  uint32_t again_ms = 30'000;         // until what has failed is tried again
  uint32_t orphans_ms = 10'000;       // between two looks for orphans, at least; and as long as one takes
  uint32_t leave_ms = 60'000;         // with nothing to do for so long, the volume is unmounted
  uint32_t away_after_ms = 300'000;   // a brick that is down for so long is not waited for
  uint32_t cursor_ms = 10'000;        // between two stores of a walk's cursor
  uint32_t gather_ms = 10'000;        // a scrub waits so long for unclean bricks that have not asked for one
  client::ClientOptions client;
};

}  // namespace voldfs::dht
