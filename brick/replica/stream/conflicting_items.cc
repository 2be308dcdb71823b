#include "brick/replica/stream/conflicting_items.h"

#include "brick/replica/tree/item_codec.h"
#include "brick/replica/tree/update_codec.h"

namespace voldfs::replica {

std::vector<Item> conflicting_items(const RecordView& record) {
  if (!record.items.empty()) {
    std::vector<Item> items = decode_items(record.items).value_or(std::vector<Item>());
    if (const auto source = copied_range(record.body)) items.push_back(source->item());
    return items;
  }
  if (record.header.kind != RecordKind::kUpdate) return {};
  const auto update = decode_update(record.body);
  if (!update) return {};
  return {{.kind = Item::Kind::kData, .inode = update->inodes[0].key, .end = Item::kToEnd}};
}

}  // namespace voldfs::replica
