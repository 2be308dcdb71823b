#pragma once

#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

#include "brick/base/result.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// Appends the items in the format of docs/reference/replica-updates.md, "Items". The format has no count, so encoded
// lists can be concatenated.
void encode_items(std::span<const Item> items, std::vector<std::byte>& append_to);
// Decodes all of `bytes`. Fails with EBADMSG if they are not a list of valid items.
Result<std::vector<Item>> decode_items(std::span<const std::byte> bytes);

// Returns whether `name` is a single valid component of a path, other than "." and "..".
bool is_entry_name(std::string_view name);

}  // namespace voldfs::replica
