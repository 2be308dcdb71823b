#include "brick/replica/tree/item_codec.h"

#include <climits>

#include "brick/base/encoding.h"

namespace voldfs::replica {
namespace {

bool take_item(std::span<const std::byte>& in, Item& item) {
  if (!encoding::take(in, item.kind) || !encoding::take(in, item.inode) || item.inode.is_none()) return false;
  uint8_t name_size = 0;
  switch (item.kind) {
    case Item::Kind::kEntry:
      return encoding::take(in, name_size) && encoding::take_text(in, name_size, item.name) &&
             (item.name.empty() || is_entry_name(item.name));
    case Item::Kind::kAttributes: return true;
    case Item::Kind::kData:
      return encoding::take(in, item.begin) && encoding::take(in, item.end) && item.begin <= item.end;
  }
  return false;
}

}  // namespace

bool is_entry_name(std::string_view name) {
  return !name.empty() && name.size() <= NAME_MAX && name != "." && name != ".." &&
         name.find('/') == std::string_view::npos && name.find('\0') == std::string_view::npos;
}

void encode_items(std::span<const Item> items, std::vector<std::byte>& append_to) {
  for (const Item& item : items) {
    encoding::put(append_to, item.kind);
    encoding::put(append_to, item.inode);
    if (item.kind == Item::Kind::kEntry) {
      encoding::put(append_to, static_cast<uint8_t>(item.name.size()));
      encoding::put_text(append_to, item.name);
    } else if (item.kind == Item::Kind::kData) {
      encoding::put(append_to, item.begin);
      encoding::put(append_to, item.end);
    }
  }
}

Result<std::vector<Item>> decode_items(std::span<const std::byte> bytes) {
  std::vector<Item> items;
  while (!bytes.empty())
    if (!take_item(bytes, items.emplace_back())) return fail(EBADMSG);
  return items;
}

}  // namespace voldfs::replica
