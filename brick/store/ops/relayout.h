#pragma once

#include <string>

#include "brick/base/result.h"
#include "brick/store/tables/store.h"
#include "brick/wire/steps.h"

// A brick's part in the flip and the handover of a directory (docs/design/rebalance.md). All calls can be repeated, and
// leave the directory's times as they are.
//
// A *shadow* is a file's stub on a brick that is not its name's authority. No client sees it.
namespace voldfs::store {

// Makes or replaces the shadow, or removes it if the link has no object. EEXIST: another object is in the way.
// kDirAbsent: the brick is not a member.
Result<void> put_shadow(Store& store, const wire::LinkStep& step, const std::string& name);

// Makes the name lead to the subdirectory here, and counts it.
Result<void> promote_subdirectory(Store& store, const wire::SubdirectoryStep& step, const std::string& name);
// The reverse, at the former authority.
Result<void> demote_subdirectory(Store& store, const wire::SubdirectoryStep& step, const std::string& name);

// Gives the copy the epoch, home and backup, and the roles that follow from them. Nothing is taken back.
Result<void> set_record(Store& store, const wire::RecordStep& step);

}  // namespace voldfs::store
