#include "brick/replica/heal/heal_target.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "brick/base/check.h"
#include "brick/replica/heal/heal_channel.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/heal/patch_applier.h"
#include "brick/replica/log/change_log.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {
namespace {

// Answers the requests of one heal.
class HealTarget {
 public:
  HealTarget(Tree& tree, Journal& journal, Quarantine& quarantine, Link& link, const HealOptions& options)
      : journal_(journal),
        quarantine_(quarantine),
        channel_(link, options.silence_ms),
        applier_(tree, journal, quarantine, link.peer(), options.work_max),
        announces_deferral_((link.features() & kLinkClones) != 0) {}

  Explained<void> run() {
    while (!has_finished_) {
      const auto served = channel_.receive().and_then([&](const auto& request) { return serve(request); });
      if (served) continue;
      if (const auto& path = applier_.path_without_space(); path && store::is_full(served.error())) {
        channel_.abort("The quarantine does not have enough space to save the disputed copy of " + *path +
                       ". Free up disk space, or copy the entries that you need and then discard them with "
                       "voldctl volume quarantine.");
      }
      if (channel_.failure().empty()) channel_.abort("write " + applier_.failed_path(), served.error());
      return explain(channel_.failure());
    }
    if (const auto closed = applier_.close_repaired_entries(); !closed)
      spdlog::warn("dispute_unwritten error={}", closed.error().code);
    return {};
  }

 private:
  Result<void> serve(const HealChannel::Received& request) {
    if (request.type == HealMessage::kHistory) {
      return channel_.send(HealMessage::kReply,
                           VarintWriter().history(journal_.history()).bookmark(journal_.bookmark()).bytes());
    }
    if (has_begun_ == (request.type == HealMessage::kBegin)) return channel_.reject_message();
    // The copy stays usable while the primary only reads its log.
    const bool changes = request.type != HealMessage::kBegin && request.type != HealMessage::kReadLog;
    if (changes && !std::exchange(is_changing_, true)) {
      if (auto begun = journal_.begin_heal().and_then([&] { return applier_.open(); }); !begun) return begun;
    }
    // A partly healed copy must never be elected.
    CHECK(!changes || journal_.state().condition == Condition::kUnusable);
    const auto report = answer(request);
    return report ? channel_.send(HealMessage::kReply, report->encode().bytes()) : fail(report.error());
  }

  Result<HealReport> answer(const HealChannel::Received& request) {
    VarintReader reader(request.payload);
    switch (request.type) {
      case HealMessage::kBegin:
        return begin(reader).map([&](HealReport report) { return with_marked(std::move(report)); });
      case HealMessage::kReadLog: return read_log();
      case HealMessage::kPatches: {
        const auto batch = PatchBatch::decode(request.payload);
        return batch ? applier_.apply(*batch) : channel_.reject_message();
      }
      case HealMessage::kCollect: return applier_.collect();
      case HealMessage::kCheckpoint: return checkpoint(reader);
      case HealMessage::kRetry: return retry();
      case HealMessage::kFindLost: return find_lost(reader);
      case HealMessage::kFinish: return finish(reader);
      default: return channel_.reject_message();
    }
  }

  Result<HealReport> begin(VarintReader& reader) {
    const auto start = static_cast<HealStart>(reader.number(static_cast<uint64_t>(HealStart::kSinceBookmark)));
    const Position since = reader.position();
    applier_.set_may_be_provisional(!announces_deferral_ || reader.number(1) == 1);
    if (!reader.is_complete()) return channel_.reject_message();
    has_begun_ = true;
    cursor_.block = end_block_ = journal_.changes().seal();
    if (start == HealStart::kNothing) return HealReport{};
    if (start == HealStart::kSinceBookmark) {
      const auto bookmark = journal_.bookmark();
      if (!bookmark) return channel_.reject_message();
      cursor_.block = bookmark->block;
    } else if (const auto found = journal_.changes().find(since)) {
      cursor_ = *found;
    } else {
      return give_up_log(found.error());
    }
    return read_log();
  }

  // Adds the marked inodes to the report. Every heal repairs them, so that it may close their quarantine entries.
  HealReport with_marked(HealReport report) const {
    for (const QuarantineEntry& entry : quarantine_.unrepaired_entries()) {
      if (entry.mark != Mark::kTied && !entry.needs_fsck && !entry.inode.is_none())
        report.regions.push_back({Region::Kind::kWhole, entry.inode, key_after(entry.inode)});
    }
    return report;
  }

  HealReport read_log() {
    HealReport report;
    while (cursor_.block < end_block_ && report.regions.size() < kReportEntriesMax) {
      const auto regions = journal_.changes().read(cursor_);
      if (!regions) return give_up_log(regions.error());
      report.regions.insert(report.regions.end(), regions->begin(), regions->end());
    }
    report.has_more = cursor_.block < end_block_;
    return report;
  }

  static HealReport give_up_log(Error error) {
    spdlog::warn("change_log_incomplete error={}", error.code);
    return {{Region::all_from(store::kRootKey)}};
  }

  Result<HealReport> checkpoint(VarintReader& reader) {
    std::optional<Bookmark> bookmark = reader.bookmark();
    if (!reader.is_complete()) return channel_.reject_message();
    if (bookmark) bookmark->cursor = std::min(bookmark->cursor, applier_.first_postponed());
    return journal_.checkpoint_heal(bookmark).map([] { return HealReport{}; });
  }

  Result<HealReport> retry() {
    // A file system may reuse the blocks of removed files only once their removal is on the disk.
    const auto synced = applier_.first_postponed() == kEndOfKeys ? Result<void>() : journal_.checkpoint_heal({});
    return synced.map([&] { return applier_.retry(); });
  }

  Result<HealReport> find_lost(VarintReader& reader) {
    std::vector<InodeKey> keys;
    while (reader.has_more() && keys.size() < kReportEntriesMax) keys.push_back(reader.key());
    return reader.is_complete() ? applier_.find_lost(keys) : channel_.reject_message();
  }

  Result<HealReport> finish(VarintReader& reader) {
    const Position position = reader.position();
    const bool is_provisional = reader.has_more() && reader.number(1) == 1;
    if (!reader.is_complete()) return channel_.reject_message();
    if (const auto finished = applier_.finish(); !finished) return fail(finished.error());
    journal_.end_heal(position, is_provisional);
    has_finished_ = true;
    return HealReport{};
  }

  Journal& journal_;
  const Quarantine& quarantine_;
  HealChannel channel_;
  PatchApplier applier_;
  const bool announces_deferral_;  // True if the primary says at the start whether the heal may be provisional.
  bool has_begun_ = false, is_changing_ = false, has_finished_ = false;
  ChangeLog::Cursor cursor_;
  uint64_t end_block_ = 0;  // The end of this replica's change log when the heal started.
};

}  // namespace

Explained<void> serve_heal(Tree& tree, Journal& journal, Quarantine& quarantine, Link& link,
                           const HealOptions& options) {
  return HealTarget(tree, journal, quarantine, link, options).run();
}

}  // namespace voldfs::replica
