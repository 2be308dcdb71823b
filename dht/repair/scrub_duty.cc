#include "dht/repair/scrub_duty.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "brick/base/clock.h"

namespace voldfs::dht {

bool ScrubDuty::wants_look(const Chores& chores) const {
  return is_volunteer_ || (is_owed(chores) && boottime_ms() >= not_before_ms_);
}

void ScrubDuty::look(const Namespace& ns, const Chores& chores, Housework::Attendance attendance) {
  // Not begun in vain: users wait for its end.
  const bool are_enough =
      chores.unclean ? attendance != Housework::Attendance::kIncomplete : attendance == Housework::Attendance::kAll;
  const bool may_lead = is_owed(chores) && are_enough && boottime_ms() >= not_before_ms_;
  if (!is_volunteer_ && !may_lead) return;
  if (!is_volunteer_) volunteer();
  brick_.scrub_mailbox->set_role(may_lead ? wire::kScrubMayLead : 0);
  auto news = heed_news();
  is_under_way_ = may_lead || news.position;
  if (!is_under_way_) job_.reset();
  if (may_lead && !news.position && !news.has(wire::kScrubEnded)) {
    lead_unless_led(ns);
    news = heed_news();
  }
  if (news.has(wire::kScrubEnded)) end(std::move(news));
}

void ScrubDuty::volunteer() {
  began_ms_ = saved_ms_ = boottime_ms();
  brick_.scrub_begins();
  saved_ = brick_.load_cursor(wire::StoredWalk::kScrub).value_or(wire::WalkCursor{});
  brick_.scrub_mailbox->open(saved_);
  is_volunteer_ = true;
}

void ScrubDuty::leave() {
  if (is_volunteer_) brick_.scrub_mailbox->close();
  is_volunteer_ = is_under_way_ = is_settled_ = false;
  gathers_since_ms_.reset();
  job_.reset();
}

wire::ScrubMailbox::News ScrubDuty::heed_news() {
  auto news = brick_.scrub_mailbox->read();
  if (news.position) {
    if (!job_) job_.emplace(*brick_.pacer, JobKind::kScrub);
    job_->set_progress(Scrub::share_done(*news.position));
  }
  if (news.has(wire::kScrubSettled) && !std::exchange(is_settled_, true)) brick_.scrub_settled();
  const bool is_time = news.covered.pass != saved_.pass || boottime_ms() - saved_ms_ >= options_.cursor_ms;
  if (news.covered != saved_ && is_time) {
    brick_.save_cursor(wire::StoredWalk::kScrub, news.covered);
    saved_ = news.covered;
    saved_ms_ = boottime_ms();
  }
  return news;
}

void ScrubDuty::lead_unless_led(const Namespace& ns) {
  ScrubWishes wishes = ask_for_scrub_wishes(ns, stop_);
  const auto leads = [](const auto& each) { return (each.second.flags & wire::kScrubLeads) != 0; };
  if (std::ranges::any_of(wishes, leads)) return;
  if (waits_for_others(ns, wishes)) return job_.reset();

  brick_.scrub_mailbox->set_role(wire::kScrubMayLead | wire::kScrubLeads);
  Pacer::Job& job = job_ ? *job_ : job_.emplace(*brick_.pacer, JobKind::kScrub);
  const auto heed = [this] { heed_news(); };
  const auto led =
      ScrubLead({ns, stop_, brick_.ordinal, *brick_.pacer, job, options_.look_ms / 2, heed}, std::move(wishes)).run();
  brick_.scrub_mailbox->set_role(led ? wire::kScrubMayLead : 0);
  gathers_since_ms_.reset();
  if (led) return;
  // It stays a volunteer, for another brick may succeed.
  if (!stop_) spdlog::info("scrub_interrupted error={}", led.error().code);
  not_before_ms_ = boottime_ms() + options_.again_ms;
}

bool ScrubDuty::waits_for_others(const Namespace& ns, const ScrubWishes& wishes) {
  const auto own = wishes.find(brick_.ordinal);
  if (own == wishes.end() || own->second.ticket == 0) return true;  // the brick stops, or a scrub has just ended
  bool is_one_missing = false;
  for (const auto& [ordinal, wish] : wishes) {
    if (ordinal < brick_.ordinal && wish.ticket != 0 && (wish.flags & wire::kScrubMayLead) != 0) return true;
    is_one_missing |= wish.ticket == 0 && ns.topology.is_unclean(ordinal);
  }
  if (!gathers_since_ms_) gathers_since_ms_ = boottime_ms();
  return is_one_missing && boottime_ms() - *gathers_since_ms_ < options_.gather_ms;
}

void ScrubDuty::end(wire::ScrubMailbox::News news) {
  leave();
  if (news.error == 0) {
    misses_bricks_ = !news.has(wire::kScrubWhole);
    if (!misses_bricks_) brick_.save_cursor(wire::StoredWalk::kScrub, std::nullopt);
    spdlog::info("scrubbed brick={} whole={}", brick_.ordinal, !misses_bricks_);
    return brick_.scrubbed(!misses_bricks_);
  }
  spdlog::info("scrub_unfinished brick={} error={}", brick_.ordinal, news.error);
  if (news.has(wire::kScrubUnnamed)) brick_.scrub_unfinished(std::move(news.unnamed));
  // A disk may be full or read-only for days. Then users have the disks for as long as the scrub had them.
  const bool may_last = news.error == ENOSPC || news.error == EDQUOT || news.error == EROFS;
  const int64_t now_ms = boottime_ms() + 1;  // rounded up
  not_before_ms_ = now_ms + std::max<int64_t>(options_.again_ms, may_last ? now_ms - began_ms_ : 0);
}

}  // namespace voldfs::dht
