#include "brick/replica/stream/local_copy.h"

#include <algorithm>
#include <system_error>

#include <fcntl.h>
#include <spdlog/spdlog.h>

#include "brick/replica/heal/quarantine_writer.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

Explained<std::unique_ptr<LocalCopy>> LocalCopy::open(int root, int dot, const Id& host_boot) {
  auto tree = Tree::open(root, dot);
  if (!tree) return explain(tree.error());
  auto journal = Journal::open(**tree, host_boot);
  if (!journal) return explain(journal.error());
  auto quarantine = Quarantine::open(dot);
  if (!quarantine) {
    return explain("The folder .voldfs/quarantine cannot be read: " +
                   std::generic_category().message(quarantine.error().code) + ". Check the brick's disk.");
  }
  return std::make_unique<LocalCopy>(std::move(*tree), std::move(*journal), std::move(*quarantine));
}

LocalCopy::LocalCopy(std::unique_ptr<Tree> tree, std::unique_ptr<Journal> journal,
                     std::unique_ptr<Quarantine> quarantine)
    : tree_(std::move(tree)),
      journal_(std::move(journal)),
      quarantine_(std::move(quarantine)),
      buffer_(journal_->state().position) {}

void LocalCopy::accept_repair(std::span<const Item> items, const Reason& reason) {
  const bool is_modified_out_of_band = std::ranges::any_of(items, [this](const Item& item) {
    const auto inode = tree_->open_inode(item.inode, O_PATH);
    return inode && tree_->ctimes().unverified_level(inode->get(), item.inode) == UnverifiedLevel::kAll;
  });
  // The damage is marked first, because a heal may start as soon as the journal demands one.
  mark_damaged(*tree_, *quarantine_, items, is_modified_out_of_band ? Reason(kOutOfBandReason) : reason);
  std::vector<Item> whole;
  whole.reserve(items.size());
  for (const Item& item : items)
    whole.push_back({item.kind, item.inode, {}, 0, item.kind == Item::Kind::kData ? Item::kToEnd : 0});
  journal_->demand_heal(whole);
  sweeps_.request();
}

void LocalCopy::report_damage(const std::string& path, const std::string& reason) {
  QuarantineEntry entry{.is_disputed = true, .path = path, .reason = reason};
  spdlog::warn("copy_damaged path={:?} reason={:?}", entry.path, reason);
  const auto newest = quarantine_->summary().newest_disputed;
  if (newest && newest->reason.text == reason && newest->path == entry.path) return;
  if (const auto saved = quarantine_->has_space(true, {1, 0}) ? quarantine_->save(entry) : fail(EDQUOT); !saved)
    spdlog::warn("dispute_unwritten error={}", saved.error().code);
}

void LocalCopy::begin_checkpoint(Position position, const CheckpointRecord& record, std::function<void()> done) {
  const auto checkpoint = journal_->begin_checkpoint(position, record.next_key);
  checkpoints_.run({}, [this, checkpoint, position, released = record.released, done = std::move(done)] {
    const store::RootScope root;
    if (const auto completed = journal_->complete_checkpoint(checkpoint)) {
      if (released != Position{}) journal_->release_before(released);
      const MutexLock lock(mutex_);
      checkpointed_ = position;
    } else {
      spdlog::warn("checkpoint_failed position={} error={}", to_string(position), completed.error().code);
    }
    if (done) done();
  });
}

Position LocalCopy::checkpointed() const {
  const MutexLock lock(mutex_);
  return checkpointed_;
}

}  // namespace voldfs::replica
