#include "brick/base/config/snapshot_schedule.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>
#include <ctime>
#include <optional>
#include <set>

#include "brick/base/text/user_text.h"

namespace voldfs {
namespace {

struct PeriodUnit {
  char letter = 0;
  int64_t seconds = 0;
};

constexpr int64_t kScheduleDayS = 86'400;
constexpr std::array<PeriodUnit, 5> kPeriodUnits{
    {{'w', 7 * kScheduleDayS}, {'d', kScheduleDayS}, {'h', 3'600}, {'m', 60}, {'s', 1}}};
constexpr int64_t kFirstMondayS = -3 * kScheduleDayS;     // from where periods are counted
constexpr int64_t kOverdueMinS = 60, kOverdueMaxS = 900;  // for how long a snapshot may be late

int64_t period_at(const SnapshotSchedule::Rule& rule, int64_t time_s) {
  return (time_s - kFirstMondayS) / rule.period_s;
}

std::optional<SnapshotSchedule::Rule> parse_keep_rule(std::string_view text) {
  const char* const end = text.data() + text.size();
  uint32_t count = 0, length = 0;  // they stay 0 after an error
  const char* const times = std::from_chars(text.data(), end, count).ptr;
  if (count == 0 || times == end || *times != 'x') return std::nullopt;
  const char* const letter = std::from_chars(times + 1, end, length).ptr;
  if (length == 0 || end - letter != 1) return std::nullopt;
  const auto* const unit = std::ranges::find(kPeriodUnits, *letter, &PeriodUnit::letter);
  if (unit == kPeriodUnits.end()) return std::nullopt;
  return SnapshotSchedule::Rule{count, length * unit->seconds};
}

std::string period_text(int64_t period_s) {
  const PeriodUnit unit =
      *std::ranges::find_if(kPeriodUnits, [&](const PeriodUnit& each) { return period_s % each.seconds == 0; });
  return fmt::format("{}{}", period_s / unit.seconds, unit.letter);
}

// The newest first, by number: times may be wrong.
std::vector<Snapshot> scheduled_after(const SnapshotList& list, uint32_t number) {
  std::vector<Snapshot> found(list.snapshots.rbegin(), list.snapshots.rend());
  std::erase_if(found, [&](const Snapshot& each) { return !each.is_scheduled || each.number <= number; });
  return found;
}

void keep_by_rule(const SnapshotSchedule::Rule& rule, const std::vector<Snapshot>& newest_first,
                  std::set<uint32_t>& kept) {
  std::map<int64_t, uint32_t> first_of;
  for (const Snapshot& each : newest_first) {
    const int64_t period = period_at(rule, each.created_s);
    if (first_of.size() < rule.count || first_of.contains(period)) first_of[period] = each.number;
  }
  for (const auto& [period, number] : first_of) kept.insert(number);
}

}  // namespace

std::string snapshot_timestamp(int64_t time_s) {
  const std::time_t time = time_s;
  std::tm utc{};
  ::gmtime_r(&time, &utc);
  std::array<char, 64> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "_GMT-%Y.%m.%d-%H.%M.%S", &utc)};
}

Explained<SnapshotSchedule> SnapshotSchedule::parse(std::string_view text) {
  SnapshotSchedule schedule;
  if (trim_blanks(text) == "off") return schedule;
  uint64_t total = 0;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.find(',', begin), text.size());
    const std::string_view word = trim_blanks(text.substr(begin, end - begin));
    const auto rule = parse_keep_rule(word);
    if (!rule) {
      return explain(
          quote_for_message(word) +
          " is not a valid schedule rule. Specify off, or counts and periods such as 24x1h,30x1d. The units are s, "
          "m, h, d and w.");
    }
    if (std::ranges::count(schedule.rules, rule->period_s, &Rule::period_s) != 0)
      return explain("The schedule has two rules for the period " + period_text(rule->period_s) + ".");
    total += rule->count;
    if (total >= kSnapshotsMax) {
      return explain(fmt::format("A schedule can keep at most {} snapshots.", kSnapshotsMax - 1));
    }
    schedule.rules.push_back(*rule);
    begin = end + 1;
  }
  std::ranges::sort(schedule.rules, {}, &Rule::period_s);
  return schedule;
}

Explained<SnapshotSchedule> SnapshotSchedule::of(const std::map<std::string, std::string>& options) {
  const auto found = options.find(kSnapshotKeepOption);
  return found == options.end() ? SnapshotSchedule{} : parse(found->second);
}

std::string SnapshotSchedule::to_string() const {
  std::vector<std::string> words;
  words.reserve(rules.size());
  for (const Rule& rule : rules) words.push_back(fmt::format("{}x{}", rule.count, period_text(rule.period_s)));
  return is_off() ? "off" : joined(words, ",");
}

bool SnapshotSchedule::is_due(const SnapshotList& list, int64_t now_s) const {
  const std::vector<Snapshot> sound = scheduled_after(list, list.broken_through);
  return std::ranges::any_of(rules, [&](const Rule& rule) {
    return sound.empty() || period_at(rule, sound.front().created_s) != period_at(rule, now_s);
  });
}

std::vector<Snapshot> SnapshotSchedule::expired(const SnapshotList& list) const {
  const std::vector<Snapshot> sound = scheduled_after(list, list.broken_through);
  if (is_off() || sound.empty()) return {};
  std::vector<Snapshot> all = scheduled_after(list, 0);
  std::set<uint32_t> kept{sound.front().number};
  for (const Rule& rule : rules) {
    keep_by_rule(rule, sound, kept);
    // A broken one takes no sound one's place. It still stays its time, or the loss would pass unnoticed.
    keep_by_rule(rule, all, kept);
  }
  std::erase_if(all, [&](const Snapshot& each) { return kept.contains(each.number); });
  return {all.rbegin(), all.rend()};
}

bool SnapshotSchedule::is_missed(int64_t newest_s, int64_t since_s, int64_t now_s) const {
  if (is_off()) return false;
  const int64_t period_s = rules.front().period_s, late_s = std::clamp(period_s, kOverdueMinS, kOverdueMaxS);
  return std::abs(now_s - since_s) > late_s && std::abs(now_s - newest_s) > period_s + late_s;
}

}  // namespace voldfs
