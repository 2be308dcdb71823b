#pragma once

#include "brick/server/state/operation.h"
#include "brick/store/tables/directories.h"
#include "brick/store/ops/names_create.h"

// Operations on names in directories. The directories themselves: ops_directory.cc.
namespace voldfs::server {

// For the handlers of names, directories and transactions.

// Finds the directory of a request and admits the request (Directory::admit). If either one's record is too old, the
// reply's body has the brick's.
Result<store::DirectoryPtr> enter(Call& call, const wire::DirRef& ref, bool reading = false);
// The reply's body that explains a refusal, where status.h gives one; then the refusal itself.
tl::unexpected<Error> refuse(Call& call, Error error, const wire::EntryBody& met);
// Writes the slot's intent when the change is about to happen.
store::ChangeNote note_change(Call& call, const Id& dir, const Id& dir2, uint32_t flags);
store::Maker maker_of(const Call& call);

}  // namespace voldfs::server
