#include "brick/store/tables/label_audit.h"

namespace voldfs::store {

void LabelAudit::begin() {
  const MutexLock lock(mutex_);
  is_requested_ = false;
  evidence_ = Evidence{};
}

void LabelAudit::note(uint64_t inode, bool is_founded) {
  const MutexLock lock(mutex_);
  if (!evidence_ || evidence_->founded.contains(inode)) return;
  if (is_founded) evidence_->founded.insert(inode);
  if (is_founded && evidence_->doubted.contains(inode)) --evidence_->unfounded;
  if (!is_founded && evidence_->doubted.insert(inode)) ++evidence_->unfounded;
}

bool LabelAudit::conclude() {
  const MutexLock lock(mutex_);
  if (evidence_) evidence_->is_whole = true;
  return evidence_ && evidence_->unfounded != 0;
}

bool LabelAudit::refutes(uint64_t inode) const {
  const MutexLock lock(mutex_);
  return evidence_ && evidence_->is_whole && evidence_->doubted.contains(inode) && !evidence_->founded.contains(inode);
}

void LabelAudit::end() {
  const MutexLock lock(mutex_);
  evidence_.reset();
}

}  // namespace voldfs::store
