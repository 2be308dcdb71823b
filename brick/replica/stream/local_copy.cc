#include "brick/replica/stream/local_copy.h"

#include <spdlog/spdlog.h>

namespace voldfs::replica {

Explained<std::unique_ptr<LocalCopy>> LocalCopy::open(int root, int dot, const Id& host_boot) {
  auto tree = Tree::open(root, dot);
  if (!tree) return explain(tree.error());
  auto journal = Journal::open(**tree, host_boot);
  if (!journal) return explain(journal.error());
  return std::make_unique<LocalCopy>(std::move(*tree), std::move(*journal));
}

LocalCopy::LocalCopy(std::unique_ptr<Tree> tree, std::unique_ptr<Journal> journal)
    : tree_(std::move(tree)), journal_(std::move(journal)), buffer_(journal_->state().position) {}

void LocalCopy::begin_checkpoint(Position position, const CheckpointRecord& record, std::function<void()> done) {
  const auto checkpoint = journal_->begin_checkpoint(position, record.next_key);
  checkpoints_.add([this, checkpoint, position, released = record.released, done = std::move(done)] {
    if (const auto completed = journal_->complete_checkpoint(checkpoint)) {
      if (released != Position{}) journal_->release_before(released);
      const std::lock_guard lock(mutex_);
      checkpointed_ = position;
    } else {
      spdlog::warn("checkpoint_failed position={} error={}", to_string(position), completed.error().code);
    }
    if (done) done();
  });
}

Position LocalCopy::checkpointed() const {
  const std::lock_guard lock(mutex_);
  return checkpointed_;
}

}  // namespace voldfs::replica
