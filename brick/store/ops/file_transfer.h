#pragma once

#include <span>
#include <vector>

#include "brick/base/result.h"
#include "brick/store/tables/store.h"
#include "brick/wire/steps.h"

// Reading a file that is to move, and building its copy on the target (docs/design/rebalance.md). The outputs are those
// of the steps in brick/wire/steps.h. Nothing here changes an access time.
namespace voldfs::store {

// Whether another process has the file open or mapped. REQUIRES: no request about the file runs.
Result<bool> is_used_on_host(Store& store, const wire::ObjectRef& file);

Result<std::vector<std::byte>> describe_for_move(Store& store, const wire::ObjectRef& file);
// The first data in the range, up to the next hole.
Result<std::vector<std::byte>> read_extent(Store& store, const wire::DataStep& step);

// Makes an empty object with the file's id and number of links. ENOSPC: the file would break min-free.
Result<wire::Handle> stage_copy(Store& store, uint16_t coordinator, const wire::StageStep& step,
                                std::string_view target);
Result<void> write_extent(Store& store, const wire::DataStep& step, std::span<const std::byte> data);
// Makes the range a hole.
Result<void> clear_extent(Store& store, const wire::DataStep& step);
// Sets size, owner, extended attributes, mode and times.
Result<void> seal_copy(Store& store, const wire::SealStep& step, std::span<const std::byte> xattrs);

// The XXH3_64 of each wire::kHashBlock without its trailing zeros; 0 for a block of zeros. `from_disk`: writes the
// range out and drops it from the page cache first.
Result<std::vector<uint64_t>> hash_blocks(Store& store, const wire::DataStep& step, bool from_disk);

}  // namespace voldfs::store
