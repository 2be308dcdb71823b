#include "brick/store/ops/quota_counter.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/clock.h"
#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/entry_marks.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/space/holes.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/store.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

constexpr int64_t kQuotaTickMs = 250, kQuotaSaveMs = 1'000;
constexpr int64_t kRecountPeriod_s = int64_t{30} * 24 * 3600;
constexpr int64_t kQuotaAwaitedMs = 3'000;   // voldctl waits 2 s for the count of a new quota
constexpr int64_t kRecountRetryMs = 60'000;  // after a recount that has met errors; doubled while they stay
constexpr int64_t kAuditRestFactor = 20;     // before a recount that users have caused, in durations of the last
constexpr int64_t kRecountRetryMaxMs = int64_t{24} * 3'600'000;

bool has_figure(const std::vector<wire::QuotaRow>& figures, const Quota& quota) {
  return std::ranges::binary_search(figures, quota.number, {}, &wire::QuotaRow::number);
}

// Ids are random, so this is the share of the directories that come before it.
double share_of_ids_below(const Id& id) { return (id.bytes[0] * 65536.0 + id.bytes[1] * 256.0 + id.bytes[2]) / 0x1p24; }

// Whether a quota without a figure has labels already, from a primary that had a newer map. Its scan would change no
// label, and so count nothing.
bool has_uncounted_labels(Store& store, const QuotaTable& table, const std::vector<wire::QuotaRow>& figures) {
  return std::ranges::any_of(table.limits, [&](const Quota& quota) {
    if (has_figure(figures, quota)) return false;
    const auto dir = store.directories().find_in_tree(quota.directory);
    return dir && read_quota_label((*dir)->fd()) == quota.number;
  });
}

}  // namespace

QuotaCounter::QuotaCounter(Store& store) : store_(store), ledger_(store.quotas()), disk_(disk()), file_(store.dot()) {
  take_table();
  awaited_until_ms_ = 0;  // a start is no command
  if (!ledger_.is_on()) return;
  const auto saved = file_.read();
  if (saved) {
    ledger_.restore(saved->rows, saved->outers,
                    saved->is_exact && saved->generation == generation_ && !store.owes_scrub() &&
                        !has_uncounted_labels(store, *store.map_document().quotas, saved->rows));
    counted_generation_ = saved->generation;
    counted_at_s_ = saved->counted_at_s;
  } else {
    ledger_.recount().note_failure(saved.error(), kQuotaFileName);
  }
  save(false);
}

void QuotaCounter::take_table() {
  const uint64_t taken = store_.directory().maps_taken();
  if (std::exchange(maps_taken_, taken) == taken) return;
  const MapDocument map = store_.map_document();
  // A restored map may bring back a quota whose labels are outdated. One that an older mount has passed on lacks
  // `nests`.
  const uint64_t generation = map.quotas->generation + IdHash{}(map.incarnation) + (map.quotas->nests ? 1ULL << 63 : 0);
  if (generation != generation_) ledger_.request_recount();
  const std::vector<wire::QuotaRow> figures = ledger_.rows();
  const auto is_new = [&](const Quota& quota) { return !has_figure(figures, quota); };
  if (generation != generation_ || std::ranges::any_of(map.quotas->limits, is_new))
    awaited_until_ms_ = boottime_ms() + kQuotaAwaitedMs;
  const bool is_late = ledger_.is_on() && has_uncounted_labels(store_, *map.quotas, figures);
  ledger_.set_table(*map.quotas, map.version, has_prompt_block_counts(store_.root()));
  if (is_late) ledger_.request_recount();  // only now, so that all of the recount knows the quota
  generation_ = generation;
  thread_.notify();
}

void QuotaCounter::heed_map() {
  const MutexLock lock(mutex_);
  if (thread_.stop_token().stop_requested()) return;
  take_table();
  if (ledger_.is_on() && std::exchange(may_start_, false)) thread_.start("quota_counter", [this] { run(); });
}

void QuotaCounter::stop(bool is_orderly) {
  {
    const MutexLock lock(mutex_);
    thread_.stop();
  }
  thread_.join();
  if (is_orderly && ledger_.is_on()) save(ledger_.is_exact());
}

void QuotaCounter::run() {
  const DiskScope bound(&disk_);
  const RootScope root;
  while (thread_.wait(ledger_.is_on() ? std::optional(kQuotaTickMs) : std::nullopt)) {
    if (!ledger_.is_on()) continue;
    if (is_time_to_recount()) recount();
    label_trees();
    save_if_due();
  }
}

bool QuotaCounter::goes_on() const { return ledger_.is_on() && !thread_.stop_token().stop_requested(); }

bool QuotaCounter::is_time_to_recount() const {
  if (generation_ != counted_generation_) return true;
  // A date that is further ahead than this comes from a wrong clock, and would put the recount off until then.
  constexpr int64_t kAheadSecondsMax = int64_t{24} * 3600;
  const int64_t now_s = ::time(nullptr);
  const bool is_old = now_s - kRecountPeriod_s > counted_at_s_ || now_s + kAheadSecondsMax < counted_at_s_;
  const bool is_due = ledger_.recount().is_due() || is_old;
  const bool is_wanted = ledger_.audit().is_requested() && boottime_ms() >= audit_from_ms_;
  return (is_due || is_wanted) && boottime_ms() >= recount_from_ms_;
}

// A request counts what it moves within the tree or into it. Otherwise files move only from the tree to parked/, and
// from both to open/, which is the order of the walk.
void QuotaCounter::recount() {
  const int64_t begun_ms = boottime_ms();
  counted_generation_ = generation_;
  ledger_.recount().begin();
  Count count{{store_.directory().pacer(), JobKind::kQuotaCount}};
  drain_requests(count);  // they may have begun while quotas were off
  ledger_.audit().begin();
  scan_all_directories(count);
  drain_requests(count);
  if (ledger_.audit().conclude()) scan_all_directories(count);
  ledger_.audit().end();
  drain_requests(count);
  scan_parked(count);
  scan_entries(count, store_.open_dir(),
               [this](const std::string& name) { const CountedInode met(&ledger_, store_.open_dir(), name.c_str()); });
  drain_requests(count);
  if (!goes_on() || counted_generation_ != generation_) return;
  const uint32_t failures = ledger_.recount().end();
  const int64_t took_ms = boottime_ms() - begun_ms;
  counted_at_s_ = ::time(nullptr);
  retry_ms_ = failures == 0 ? 0 : std::clamp(2 * retry_ms_, kRecountRetryMs, kRecountRetryMaxMs);
  recount_from_ms_ = boottime_ms() + retry_ms_;
  audit_from_ms_ = boottime_ms() + kAuditRestFactor * took_ms;
  spdlog::info("quotas_counted ms={} failures={}", took_ms, failures);
}

void QuotaCounter::scan_all_directories(Count& count) {
  for (Id after; goes_on();) {
    const auto ids = store_.directories().list(after, SIZE_MAX);
    if (!ids) ledger_.recount().note_failure(ids.error(), ".voldfs/index");
    if (!ids || ids->empty()) break;
    for (const Id& id : *ids) {
      count.job.set_progress(share_of_ids_below(id));
      label_directory(store_, id);
      run_queued_scans(count);  // first, because only they know the former label
      if (goes_on()) scan_directory(count, id, nullptr);
    }
    after = ids->back();
  }
}

// Nobody knows the size of a tree before it is counted, so the progress assumes that it has all names.
void QuotaCounter::label_trees() {
  if (ledger_.is_exact()) return;  // no scan is queued
  Count count{{store_.directory().pacer(), JobKind::kQuotaCount}};
  count.names_expected = static_cast<double>(ledger_.rows().front().usage.at_least_zero().objects() + 1);
  run_queued_scans(count);
}

void QuotaCounter::run_queued_scans(Count& count) {
  while (const auto scan = goes_on() ? ledger_.scans().take() : std::nullopt) {
    // The first scan of a quota labels its directory, which queues the scan of the entries.
    label_directory(store_, scan->directory);
    if (!scan->is_first) scan_directory(count, scan->directory, &*scan);
    if (ledger_.scans().is_last(*scan)) {
      drain_requests(count);  // a rename may still have to label what it has moved
      scan_parked(count);
    }
    if (!goes_on()) ledger_.request_recount();
    ledger_.scans().end(*scan);
  }
}

void QuotaCounter::scan_directory(Count& count, const Id& id, const QuotaScan* scan) {
  pace(count);
  const auto dir = store_.directories().find_in_tree(id);
  if (!dir && dir.error().is_errno()) ledger_.recount().note_failure(dir.error(), id.hex());
  if (!dir) return;
  scan_entries(count, (*dir)->fd(), [&](const std::string& name) {
    if ((*dir)->is_own_name(name)) return;
    const auto lock = store_.name_locks().name(id, name);
    label_entry(store_, **dir, name, scan);
  });
}

// A parked directory is not among its parent's entries.
void QuotaCounter::scan_parked(Count& count) {
  const int parked = store_.parked();
  scan_entries(count, parked, [&](const std::string& name) {
    const auto id = get_id_at(parked, name.c_str());
    if (id && store_.directories().find(*id)) return label_directory(store_, *id);
    const auto lock = store_.name_locks().object(id.value_or(Id{}));
    if (read_name_mark_at(parked, name.c_str()).value_or(std::nullopt)) return label_orphan(store_, parked, name);
    const CountedInode met(&ledger_, parked, name.c_str());  // which also reports what cannot be read
  });
}

void QuotaCounter::scan_entries(Count& count, int dir, const std::function<void(const std::string&)>& visit) {
  const auto read = each_entry(dir, ".", [&](const dirent& entry) {
    visit(entry.d_name);
    ledger_.scans().note_scanned();
    if (count.names_expected > 0) count.job.set_progress(++count.names_met / count.names_expected);
    save_if_due();
    pace(count);
    return goes_on();
  });
  if (!read && read.error().code != ENOENT)
    ledger_.recount().note_failure(read.error(), get_id(dir).value_or(Id{}).hex());
}

void QuotaCounter::pace(Count& count) {
  if (boottime_ms() < awaited_until_ms_) return count.job.resume();
  const auto may_rest = [this] {
    save_if_due();
    return goes_on() && boottime_ms() >= awaited_until_ms_;
  };
  static_cast<void>(count.job.pace(may_rest));  // the walk asks goes_on() itself
}

void QuotaCounter::drain_requests(Count& count) {
  ledger_.requests().drain(thread_.stop_token());
  count.job.resume();
}

void QuotaCounter::save_if_due() {
  if (boottime_ms() >= save_at_ms_) save(false);
}

void QuotaCounter::save(bool is_exact) {
  const RootScope root;
  QuotaFile::Content content{counted_generation_, counted_at_s_, is_exact};
  content.rows = ledger_.rows(&content.outers);
  const auto saved = file_.write(content);
  if (std::exchange(is_saved_, saved.has_value()) && !saved)
    spdlog::warn("quotas_unsaved error={}", saved.error().code);
  save_at_ms_ = boottime_ms() + kQuotaSaveMs;
}

}  // namespace voldfs::store
