// What one replica reads from another: an update, a list of items, or an inode's state.

#include <algorithm>

#include "brick/replica/tree/item_codec.h"
#include "brick/replica/tree/update_codec.h"

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer gives the name
extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace voldfs::replica;
  const auto input = std::as_bytes(std::span(data, size));
  if (const auto update = decode_update(input)) {
    if (!std::ranges::equal(encode_update_head(*update), input.first(size - update->data.size()))) __builtin_trap();
  }
  if (const auto items = decode_items(input)) {
    std::vector<std::byte> encoded;
    encode_items(*items, encoded);
    if (!std::ranges::equal(encoded, input)) __builtin_trap();
  }
  auto rest = input;
  if (const auto state = take_state(rest)) {
    std::vector<std::byte> encoded;
    encode_state(*state, encoded);
    rest = encoded;
    const auto again = take_state(rest);
    if (!again || !rest.empty() || !first_difference(*state, *again).empty()) __builtin_trap();
  }
  return 0;
}
