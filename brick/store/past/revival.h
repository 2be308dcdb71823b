#pragma once

#include "brick/store/past/past.h"
#include "brick/store/tables/store.h"
#include "brick/wire/snapshot.h"

namespace voldfs::store::past {

// Carries out wire::SnapshotStep::kRevive. The snapshots then read the live file again. If it gets no name, its close
// or the next start removes it, which keeps it once more. Any thread.
Result<wire::EntryBody> revive(Past& past, Store& store, uint64_t session, uint32_t snapshot, const Id& file);

// Tells what revive() would open, and changes nothing. Any thread.
Result<wire::RemovedFile> find_removed(Past& past, Store& store, uint32_t snapshot, const Id& file);

}  // namespace voldfs::store::past
