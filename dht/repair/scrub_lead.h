#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <optional>

#include "brick/base/disk/pacer.h"
#include "dht/repair/scrub.h"

namespace voldfs::dht {

// What each brick has answered to kScrub, by ordinal. Those that are down or of an older release are missing.
using ScrubWishes = std::map<uint16_t, wire::ScrubBody>;
ScrubWishes ask_for_scrub_wishes(const Namespace& ns, const std::atomic<bool>& stop);

// Runs one scrub for all bricks that have asked for one, paces it, and sends them its news. The leader's own brick
// gets them like any other. One thread.
class ScrubLead {
 public:
  struct Setting {
    const Namespace& ns;
    const std::atomic<bool>& stop;
    uint16_t own;
    Pacer& pacer;
    Pacer::Job& job;
    uint32_t news_ms;                  // between two rounds of news
    std::function<void()> after_news;  // called after each but the last
  };

  ScrubLead(Setting setting, ScrubWishes wishes);

  // Success: the members have the outcome, or the bricks are to choose again who scrubs for whom. Errors as of
  // Scrub::run().
  Result<void> run();

 private:
  Result<void> observe(Scrub::Event event);
  ScrubWishes send_news(bool has_ended);
  wire::Request news_for(uint16_t ordinal, bool has_ended) const;
  bool is_better_regrouped(const ScrubWishes& now) const;

  const Setting setting_;
  const ScrubWishes wishes_;  // at the start
  ScrubWishes listeners_;     // just before the last news
  Scrub scrub_;
  int64_t news_at_ms_ = 0;
  // The scrub uses all disks, so it yields to the mounts of any brick. This stands for them at the own pacer.
  std::optional<Pacer::Request> others_mounts_;
  bool regroups_ = false;
};

}  // namespace voldfs::dht
