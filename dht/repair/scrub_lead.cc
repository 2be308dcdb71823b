#include "dht/repair/scrub_lead.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "brick/base/clock.h"

namespace voldfs::dht {
namespace {

ScrubWishes exchange_scrub_news(const Namespace& ns, const std::atomic<bool>& stop, const MakeBrickRequest& make) {
  Caller caller;
  caller.only_if_up = true;
  caller.interrupted = &stop;
  std::vector<uint16_t> bricks = ns.topology.all_ordinals();
  std::erase_if(bricks, [&ns](uint16_t ordinal) { return ns.topology.is_away(ordinal); });
  ScrubWishes wishes;
  for (const Answer& answer : ns.rpc.ask(bricks, make, caller)) {
    const auto wish = answer.status ? answer.reply.body<wire::ScrubBody>() : fail(answer.status.error());
    if (wish) wishes[answer.ordinal] = *wish;
  }
  return wishes;
}

Scrub::Members members_among(const ScrubWishes& wishes) {
  Scrub::Members members;
  for (const auto& [ordinal, wish] : wishes)
    if (wish.ticket != 0) members[ordinal].is_damaged = (wish.flags & wire::kScrubDamaged) != 0;
  return members;
}

wire::WalkCursor earliest_cursor(const ScrubWishes& wishes) {
  std::optional<wire::WalkCursor> earliest;
  for (const auto& [ordinal, wish] : wishes)
    if (wish.ticket != 0) earliest = std::min(wish.cursor, earliest.value_or(wish.cursor));
  return earliest.value_or(wire::WalkCursor{});
}

}  // namespace

ScrubWishes ask_for_scrub_wishes(const Namespace& ns, const std::atomic<bool>& stop) {
  return exchange_scrub_news(ns, stop, [](uint16_t) { return wire::Request(wire::Op::kScrub, wire::ScrubBody{}); });
}

ScrubLead::ScrubLead(Setting setting, ScrubWishes wishes)
    : setting_(std::move(setting)),
      wishes_(std::move(wishes)),
      scrub_(setting_.ns, members_among(wishes_), setting_.stop) {}

Result<void> ScrubLead::run() {
  const wire::WalkCursor from = earliest_cursor(wishes_);
  spdlog::info("scrub_begins bricks={} percent_done={:.0f}", scrub_.members().size(), 100 * Scrub::share_done(from));
  const auto ran = scrub_.run(from, [this](Scrub::Event event) { return observe(event); });
  if (ran) {
    listeners_ = send_news(false);
    send_news(true);
  }
  return regroups_ ? Result<void>() : ran;
}

Result<void> ScrubLead::observe(Scrub::Event event) {
  if (event == Scrub::Event::kMilestone || boottime_ms() >= news_at_ms_) {
    const ScrubWishes now = send_news(false);
    news_at_ms_ = boottime_ms() + setting_.news_ms;
    setting_.after_news();
    regroups_ = is_better_regrouped(now);
    if (regroups_) return fail(ECANCELED);

    others_mounts_.reset();
    for (const auto& [ordinal, wish] : now)
      if (ordinal != setting_.own && (wish.flags & wire::kScrubMountsWork) != 0) others_mounts_.emplace(setting_.pacer);
  }
  if (event == Scrub::Event::kMilestone) setting_.job.resume();
  return setting_.job.pace([this] { return !setting_.stop; }) ? Result<void>() : fail(EINTR);
}

// A member with another ticket has restarted, and may have lost what was mended so far. A brick that has asked late is
// taken in unless a pass would be repeated for it. Otherwise it has the next scrub.
bool ScrubLead::is_better_regrouped(const ScrubWishes& now) const {
  bool has_newcomer = false;
  for (const auto& [ordinal, wish] : now) {
    if (scrub_.members().contains(ordinal) && wish.ticket != wishes_.at(ordinal).ticket) return true;
    if (ordinal < setting_.own && (wish.flags & wire::kScrubLeads) != 0) return true;
    has_newcomer |= wish.ticket != 0 && !scrub_.members().contains(ordinal);
  }
  return has_newcomer && earliest_cursor(now).pass >= scrub_.position().pass;
}

ScrubWishes ScrubLead::send_news(bool has_ended) {
  return exchange_scrub_news(setting_.ns, setting_.stop,
                             [&](uint16_t ordinal) { return news_for(ordinal, has_ended); });
}

wire::Request ScrubLead::news_for(uint16_t ordinal, bool has_ended) const {
  const auto found = scrub_.members().find(ordinal);
  if (found == scrub_.members().end()) return wire::Request(wire::Op::kScrub, wire::ScrubBody{});
  const Scrub::Member& member = found->second;
  wire::ScrubBody news{wishes_.at(ordinal).ticket, scrub_.position()};
  if (scrub_.is_settled()) news.flags |= wire::kScrubSettled;
  if (!has_ended) {
    if (scrub_.is_whole() && member.mended) news.flags |= wire::kScrubCovered;
    return wire::Request(wire::Op::kScrub, news);
  }
  news.flags |= wire::kScrubEnded | (scrub_.is_whole() ? wire::kScrubWhole : 0);
  news.error = member.mended ? 0 : member.mended.error().code;
  // A set may have failed over to an older release, which closes the connection at an unknown request with a payload.
  if (member.unnamed.size() > Scrub::kUnnamedMax || (!member.unnamed.empty() && !listeners_.contains(ordinal)))
    return wire::Request(wire::Op::kScrub, news);
  news.flags |= wire::kScrubUnnamed;
  return wire::Request(wire::Op::kScrub, news, {}, {}, std::as_bytes(std::span(member.unnamed)));
}

}  // namespace voldfs::dht
