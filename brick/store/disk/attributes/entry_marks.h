#pragma once

#include <optional>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/wire/types.h"

// Reads the attributes that make a directory entry a link stub, a leaving name or a named copy (disk-format.md). `dir`
// is a descriptor of the directory, and `dir_id` its id. A missing entry is ENOENT. Any thread.
namespace voldfs::store {

// Whether a file may be a link stub, judging by its type and size. Another program may have changed its mode.
bool looks_like_stub(const wire::Attr& attr);
// The entry's stub, if it is one.
Result<std::optional<wire::Link>> read_link_at(int dir, const char* name);
// The entry's leaving mark, if it has one for this name.
Result<std::optional<Leaving>> read_leaving_at(int dir, const char* name, const Id& dir_id);
// The name that the entry says it has, or has had if it is in .voldfs/parked: trusted.voldfs.name.
Result<std::optional<Leaving>> read_name_mark_at(int dir, const char* entry);
// The brick of the directory's home, if the entry is a copy that stands in for the stub of this name.
Result<std::optional<Id>> read_named_copy_at(int dir, const char* name, const Id& dir_id);

}  // namespace voldfs::store
