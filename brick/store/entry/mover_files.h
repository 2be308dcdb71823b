#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/store/tables/store.h"
#include "brick/wire/steps.h"

// The files in `.voldfs/mover` (disk-format.md, "Movers"). Blocking. The calls for one coordinator come one at a time.
namespace voldfs::store {

struct HoldRecord {
  uint16_t coordinator = 0;
  Id attempt;
  std::vector<wire::HoldKey> keys;
};

// Makes the record durable, and with it all earlier changes of names and attributes.
Result<void> write_holds(const Store& store, const HoldRecord& record);
// A record that was never completed is left out.
Result<std::vector<HoldRecord>> read_holds(const Store& store);
Result<std::vector<HoldRecord>> read_holds(int dot);  // of a brick that is not served, from its `.voldfs`
// Makes all earlier changes of names and attributes durable. REQUIRES: the coordinator has a record.
Result<void> sync_under_holds(const Store& store, uint16_t coordinator);
// Removes the coordinator's record. From then on a restart does not bring the holds back.
Result<void> remove_holds(const Store& store, uint16_t coordinator);
// Removes the copies that the coordinator has staged, and makes remove_holds() durable.
Result<void> clean_up_attempt(const Store& store, uint16_t coordinator);

// Opens the folder of the coordinator's staged copies, and makes it if it is missing.
Result<unique_fd> open_staging(const Store& store, uint16_t coordinator);
std::string staged_name(const Id& file, uint32_t link);

// Writes a piece of this brick's journal, which is `whole.size` bytes long. The last piece syncs it, unless it is
// empty.
Result<void> write_journal(const Store& store, const wire::Range& whole, std::span<const std::byte> piece);
// Syncs it first, so that what is acted upon cannot be lost. Empty: the end.
Result<std::vector<std::byte>> read_journal(const Store& store, const wire::Range& range);
Result<bool> has_journal(const Store& store);  // one that is not empty

Result<void> write_report(const Store& store, std::string_view report);
Result<std::string> read_report(const Store& store);  // empty: there is none

// Sentences about what is on the brick outside of the tree and would be lost with it.
Result<std::vector<std::string>> list_leftovers(const Store& store);

}  // namespace voldfs::store
