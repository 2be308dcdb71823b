#pragma once

#include "brick/server/state/operation.h"
#include "brick/store/entry/object.h"
#include "brick/store/ops/object_attr.h"

// Operations on objects by id, handle or open number, their data and extended attributes aside.
namespace voldfs::server {

// Closes the session's opens of these numbers, u32 each. kOpenUnknown: of one of them, when the others have been
// closed.
Result<void> release_all(Call& call, std::span<const std::byte> numbers);

// Answers a change of attributes with the object's entry, or fails as it has.
Result<void> answer_changed(Call& call, const store::Object& object, const Result<store::Counted>& done);

}  // namespace voldfs::server
