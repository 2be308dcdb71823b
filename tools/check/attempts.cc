#include "tools/check/attempts.h"

#include <fcntl.h>
#include <sys/types.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "brick/base/disk/listing.h"
#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/text/input_file.h"
#include "brick/base/unique_fd.h"
#include "brick/store/entry/mover_files.h"
#include "brick/wire/steps.h"
#include "brick/wire/types.h"
#include "dht/rebalance/journal.h"
#include "tools/check/finding.h"
#include "tools/check/roster.h"
#include "tools/check/scan.h"

namespace voldfs::check {
namespace {

void note_unread_mover_file(BrickScan& scan, const std::string& path, const Error& error) {
  if (error.code != ENOENT)
    scan.find_unreadable("/.voldfs/" + path, "cannot be read: " + std::generic_category().message(error.code));
}

void add_handed_over_files(std::span<const std::byte> steps, std::vector<Id>& files) {
  while (auto step = wire::take_step(steps)) {
    if (step->step != wire::Step::kHandOver) continue;
    if (const auto link = wire::take_value<wire::Link>(step->body)) files.push_back(link->object);
  }
}

void scan_journal(BrickScan& scan) {
  const auto bytes = read_at_most(scan.dot.get(), "mover/journal", SIZE_MAX, O_NOFOLLOW);
  if (!bytes) {
    note_unread_mover_file(scan, "mover/journal", bytes.error());
    return;
  }
  const std::optional<dht::MoverJournal> journal = dht::MoverJournal::decode(std::as_bytes(std::span(*bytes)));
  if (!journal) return;
  scan.committed_attempt = journal->attempt;
  for (const dht::MoverJournal::Phase& phase : journal->phases)
    for (const auto& [brick, steps] : phase) add_handed_over_files(steps, scan.committed_moves);
  scan.find(Severity::kPending, "mover", "/.voldfs/mover/journal",
            "contains the remaining steps of rebalance operation " + journal->attempt.hex() +
                ". The rebalance completes it when the bricks are started");
}

void scan_holds(BrickScan& scan) {
  auto holds = store::read_holds(scan.dot.get());
  if (!holds) {
    note_unread_mover_file(scan, "mover", holds.error());
    return;
  }
  scan.holds = std::move(*holds);
  for (const store::HoldRecord& record : scan.holds) {
    const std::string mover = std::to_string(record.coordinator);
    scan.find(Severity::kPending, "mover", "/.voldfs/mover/holds." + mover,
              "belongs to rebalance operation " + record.attempt.hex() + ". The rebalance on brick " + mover +
                  " finishes it when the bricks are started");
  }
}

void scan_staging(BrickScan& scan, const std::string& mover) {
  const std::string path = "mover/" + mover;
  const auto copies = names_in(scan.dot.get(), path.c_str());
  if (!copies) note_unread_mover_file(scan, path, copies.error());
  else if (!copies->empty())
    scan.find(Severity::kPending, "mover", "/.voldfs/" + path,
              "contains copies of files that were being moved. The rebalance on brick " + mover +
                  " installs or removes them when the bricks are started");
}

}  // namespace

void scan_attempts(BrickScan& scan) {
  const auto names = names_in(scan.dot.get(), "mover");
  if (!names) {
    note_unread_mover_file(scan, "mover", names.error());
    return;
  }
  scan_journal(scan);
  scan_holds(scan);
  for (const std::string& name : *names)
    if (name.find_first_not_of("0123456789") == std::string::npos) scan_staging(scan, name);
}

Attempts::Attempts(const BricksByOrdinal& bricks) {
  for (const auto& [ordinal, scan] : bricks) {
    for (const store::HoldRecord& record : scan->holds) {
      for (const wire::HoldKey& key : record.keys) {
        if (key.kind == wire::HoldKind::kParent) parents_.insert(key.id);
        else if (key.kind != wire::HoldKind::kName) objects_.insert(key.id);
        if (key.kind == wire::HoldKind::kCopy) targets_[key.id] = scan;
      }
      // After a power failure, a journal may be that of an earlier attempt.
      if (record.attempt == scan->committed_attempt)
        committed_.insert(scan->committed_moves.begin(), scan->committed_moves.end());
    }
  }
}

const BrickScan* Attempts::target_of(const Id& file) const {
  const auto found = targets_.find(file);
  return found == targets_.end() ? nullptr : found->second;
}

}  // namespace voldfs::check
