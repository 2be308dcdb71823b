#pragma once

#include <string>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/store/tables/store.h"
#include "brick/wire/steps.h"

// The changes of entries that follow the commit of a move (docs/design/rebalance.md). Each can be repeated, and leaves
// the directory's times as they are.
namespace voldfs::store {

// Gives one link of the staged copy its path, over a stub. Anything else that lies there is parked.
Result<void> install_copy(Store& store, const wire::MoverBody& mover, const wire::InstallStep& step,
                          const std::string& name);

// Points the name's stub at the copy.
Result<void> repoint_stub(Store& store, const wire::LinkStep& step, const std::string& name);

// Removes one name of the original. If the link is pending, a stub of the copy takes its place in the same step.
// The blocks of a large one are freed when the returned descriptor is closed.
Result<unique_fd> drop_original(Store& store, const wire::LinkStep& step, const std::string& name);

}  // namespace voldfs::store
