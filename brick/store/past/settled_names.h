#pragma once

#include "brick/store/disk/attributes/record.h"
#include "brick/store/past/past.h"
#include "brick/store/tables/store.h"

// A snapshot does not wait for transactions, whose next steps it holds up. It shows the committed ones as finished.
// Call these while no request changes the brick.
namespace voldfs::store::past {

// The committed renames and exchanges of which this brick decides. The lists of several bricks can be concatenated.
Result<Bytes> list_committed(const Store& store);

// Makes the newest layer, with what this brick's old names of those transactions are about to lead to. EPROTO.
// EEXIST: the number is too low.
Result<void> open_layer(Past& past, Store& store, uint32_t number, std::span<const std::byte> committed);

}  // namespace voldfs::store::past
