#include "tools/check/repair_pass.h"

#include <fcntl.h>
#include <unistd.h>

#include <system_error>

#include "brick/store/disk/handles/handle.h"

namespace voldfs::check {

RepairPass::RepairPass(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map,
                       Findings& failures)
    : map_(map), names_(scans, map), failures_(failures), bricks_(bricks_in_service(scans, map)) {
  for (const auto& [ordinal, scan] : bricks_) {
    in_flight_.insert(scan->in_transactions.begin(), scan->in_transactions.end());
    for (const auto& directory : scan->directories) {
      if (directory->record && directory->record->state != wire::DirState::kLive) in_flight_.insert(directory->id);
      for (const auto& entry : directory->entries) {
        if (placement().is_shadow(*scan, *entry)) continue;
        if (entry->stub) stubs_[entry->stub->object].push_back(entry.get());
        const bool is_leaving =
            entry->leaving && entry->leaving->parent == directory->id && entry->leaving->name == entry->name;
        if (is_leaving) in_flight_.insert(entry->stub ? entry->stub->object : entry->id.value_or(Id{}));
      }
    }
  }
}

const BrickScan* RepairPass::brick(uint16_t ordinal) const {
  const auto found = bricks_.find(ordinal);
  return found == bricks_.end() ? nullptr : found->second;
}

const BrickScan* RepairPass::brick(const Id& id) const {
  const dht::BrickEntry* entry = map_.brick(id);
  return entry == nullptr ? nullptr : brick(entry->ordinal);
}

const BrickScan* RepairPass::home_of(const wire::DirRecord& dir) const {
  return placement().is_known(dir.id) ? brick(placement().current(dir).home) : nullptr;
}

const std::vector<const ScannedEntry*>& RepairPass::stubs_of(const Id& object) const {
  static const std::vector<const ScannedEntry*> kNone;
  const auto found = stubs_.find(object);
  return found == stubs_.end() ? kNone : found->second;
}

void RepairPass::note(const BrickScan& scan, const std::string& path, const Result<void>& done) {
  has_changed_ = true;  // also by half of a change
  if (done) return;
  failures_.push_back({Severity::kError, "repair", scan.path, path,
                       std::string("could not be repaired: ") + std::generic_category().message(done.error().code),
                       false});
}

Result<unique_fd> open_scanned(const BrickScan& scan, const ScannedDirectory& directory) {
  const std::array<uint8_t, 16> no_key{};  // the index has no MACs
  return store::Handles(scan.root.get(), no_key).open_index_text(directory.index_text, O_RDONLY | O_DIRECTORY);
}

Result<void> remove_empty_directory(const BrickScan& scan, const ScannedDirectory& directory) {
  const ScannedEntry* entry = directory.entry;
  if (entry == nullptr) return system_result(::unlinkat(scan.dot.get(), directory.path_in_dot.c_str(), AT_REMOVEDIR));
  const auto parent = open_scanned(scan, *entry->dir);
  if (!parent) return fail(parent.error());
  return keeping_mtime(parent->get(),
                       [&] { return system_result(::unlinkat(parent->get(), entry->name.c_str(), AT_REMOVEDIR)); });
}

}  // namespace voldfs::check
