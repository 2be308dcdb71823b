#include "brick/store/tables/linked_labels.h"

#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/tables/name_tally.h"

namespace voldfs::store {
namespace {

Result<void> edit_tally(QuotaLedger& ledger, CountedInode& file, uint32_t names,
                        const std::function<void(NameTally&)>& edit) {
  const auto stored = read_name_shares(file.fd());
  if (!stored) return fail(stored.error());
  std::vector<NameTally::Share> shares = *stored;
  for (NameTally::Share& share : shares) share.quota = ledger.tree().meaning_of(share.quota);
  NameTally tally(file.label(), names, shares);
  edit(tally);
  tally.prefer_inner([&](uint32_t inner, uint32_t outer) { return ledger.tree().is_within(inner, outer); });
  if (auto set = file.set_label(tally.label()); !set) return set;
  shares = tally.others();
  return shares == *stored ? Result<void>() : file.set_attribute(kXattrQuotaNames, std::as_bytes(std::span(shares)));
}

// kUncounted: it is one of the brick's own directories.
Result<uint32_t> quota_of_names_in(const QuotaLedger& ledger, int dir) {
  const auto id = get_id(dir);
  if (!id) return id.error().code == ENODATA ? Result<uint32_t>(kUncounted) : fail(id.error());
  return read_quota_label(dir).map([&](uint32_t label) { return ledger.tree().meaning_of(label); });
}

// Returns `result`, which is that of the call that was to remove the name.
int after_name_removed(int result, QuotaLedger& ledger, CountedInode& file, int dir, const char* name) {
  if (result != 0 || !file || file.status().st_nlink == 1 || S_ISDIR(file.status().st_mode)) return result;
  const auto done = quota_of_names_in(ledger, dir).and_then([&](uint32_t quota) {
    return relabel_for(ledger, file, {quota, std::nullopt});
  });
  if (!done) ledger.recount().note_failure(done.error(), name);
  return result;
}

}  // namespace

Result<void> relabel_for(QuotaLedger& ledger, CountedInode& file, const NameChange& change) {
  const auto names = static_cast<uint32_t>(file.status().st_nlink);
  if (names <= 1) return change.to ? file.set_label(*change.to) : Result<void>();
  ledger.audit().note(file.status().st_ino, true);
  // During a scan nobody knows under which quota the name is tallied.
  const bool meets_scan = (change.from && ledger.scans().is_labeling(*change.from)) ||
                          (change.to && ledger.scans().is_labeling(*change.to));
  return edit_tally(ledger, file, change.from ? names : names - 1, [&](NameTally& tally) {
    const bool was_mixed = tally.is_mixed();
    if (change.from && change.to) tally.move(*change.from, *change.to);
    else if (change.from) tally.remove(*change.from);
    else if (change.to) tally.add(*change.to);
    if (meets_scan && (was_mixed || tally.is_mixed())) tally.doubt();
    if (tally.is_unsure() && (meets_scan || change.from)) ledger.audit().request();
  });
}

Result<void> relabel_met(QuotaLedger& ledger, CountedInode& file, uint32_t quota, const QuotaScan* scan) {
  const auto names = static_cast<uint32_t>(file.status().st_nlink);
  if (names == 0) return {};
  const uint64_t inode = file.status().st_ino;
  const auto done = edit_tally(ledger, file, names, [&](NameTally& tally) {
    if (names == 1 || ledger.audit().refutes(inode)) tally = NameTally(quota, names, {});
    else if (scan != nullptr && (tally.has(scan->former) || !tally.has(quota))) tally.move(scan->former, quota);
    else tally.meet(quota);
    if (names == 1 || scan == nullptr) return;
    if (scan->number != quota) tally.doubt();  // a second scan will move the name again
    if (tally.is_unsure()) ledger.audit().request();
  });
  if (names > 1) ledger.audit().note(inode, file.label() == quota);
  return done;
}

int unlink_counted(QuotaLedger* ledger, int dir, const char* name) {
  if (ledger == nullptr) return disk().unlinkat(dir, name, 0);
  const RequestEpochs::Pass pass(ledger->requests());  // the end of a session removes files outside of any request
  CountedInode removed(ledger, dir, name);
  return after_name_removed(disk().unlinkat(dir, name, 0), *ledger, removed, dir, name);
}

int rename_counted(QuotaLedger& ledger, int from_dir, const char* from, int to_dir, const char* to, unsigned flags) {
  CountedInode replaced(flags == 0 ? &ledger : nullptr, to_dir, to);
  return after_name_removed(disk().renameat2(from_dir, from, to_dir, to, flags), ledger, replaced, to_dir, to);
}

}  // namespace voldfs::store
