#include "brick/replica/tree/update_codec.h"

#include <gtest/gtest.h>

#include "brick/base/disk/xattr_names.h"
#include "brick/replica/tree/item_codec.h"
#include "brick/replica/tree/key_map.h"
#include "brick/replica/tree/limits.h"

namespace voldfs::replica {
namespace {

TEST(UpdateCodec, Allocate_HasItsDocumentedBytesAndNoOtherLength) {
  const PostImage image{{4, 5}, {6, 7, 8, 9, 10, 11, {12, 13}, {14, 15}}};
  auto bytes =
      encode_update_head({.op = TreeUpdate::Op::kAllocate, .argument = 1, .offset = 2, .size = 3, .inodes = {image}});
  const std::vector<uint64_t> words{0x1'0000'010d, 2, 3, 4, 5, 0x7'0000'0006, 0x9'0000'0008, 10, 11, 12, 13, 14, 15};
  EXPECT_TRUE(std::ranges::equal(bytes, std::as_bytes(std::span(words))));
  EXPECT_EQ(encode_update_head(decode_update(bytes).value()), bytes);
  for (size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(decode_update(std::span(bytes).first(size)));
  bytes.emplace_back();
  EXPECT_FALSE(decode_update(bytes));
}

TEST(UpdateCodec, Clone_HasItsDocumentedBytesAndBounds) {
  TreeUpdate clone{.op = TreeUpdate::Op::kClone,
                   .argument = 1,
                   .offset = 2,
                   .size = 3,
                   .inodes = {{{4, 5}}},
                   .source = {{{6, 7}, 8, 3}}};
  const auto bytes = encode_update_head(clone);
  const std::vector<uint64_t> words{0x1'0000'0111, 2, 3, 4, 5, 0, 0, 0, 0, 0, 0, 0, 0, 6, 7, 8, 3, 0};
  EXPECT_TRUE(std::ranges::equal(bytes, std::as_bytes(std::span(words))));
  EXPECT_TRUE(copy_work_of(bytes).is_clone);
  for (const uint64_t size : {size_t{0}, kClonedBytesMax, kClonedBytesMax + 1}) {
    clone.size = clone.source.range.size = size;
    EXPECT_EQ(decode_update(encode_update_head(clone)).has_value(), size == kClonedBytesMax);
  }
}

TEST(UpdateCodec, Copy_HasItsDocumentedBytesAndABoundedSource) {
  TreeUpdate copy{
      .op = TreeUpdate::Op::kCopy, .offset = 2, .size = 3, .inodes = {{{4, 5}}}, .source = {{{6, 7}, 8, 3}, 9}};
  const auto bytes = encode_update_head(copy);
  const std::vector<uint64_t> words{0x110, 2, 3, 4, 5, 0, 0, 0, 0, 0, 0, 0, 0, 6, 7, 8, 3, 9};
  EXPECT_TRUE(std::ranges::equal(bytes, std::as_bytes(std::span(words))));
  EXPECT_EQ(encode_update_head(decode_update(bytes).value()), bytes);
  for (size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(copied_range(std::span(bytes).first(size)));
  for (const FileRange& wrong : {FileRange{{}, 8, 3}, {{6, 7}, INT64_MAX, 3}, {{6, 7}, 8, kUpdateDataMax + 1}}) {
    copy.source.range = wrong, copy.size = wrong.size;
    EXPECT_FALSE(decode_update(encode_update_head(copy)));
  }
}

TEST(UpdateCodec, UpdateThatLeavesTheTreeOrLacksAPart_IsRefused) {
  using enum TreeUpdate::Op;
  const auto decodes = [](TreeUpdate::Op op, const std::string& name) {
    return decode_update(encode_update_head({.op = op, .inodes = {{store::kDotKey}}, .name = name})).has_value();
  };
  EXPECT_TRUE(decodes(kUnlink, "settled"));
  for (const char* name : {"", "..", "tmp/x", "secret", "replica"}) EXPECT_FALSE(decodes(kUnlink, name)) << name;
  EXPECT_FALSE(decodes(kLink, "settled"));
  EXPECT_FALSE(decodes(kRemoveXattr, store::kXattrKey));
  EXPECT_FALSE(decodes(TreeUpdate::Op{99}, ""));
}

TEST(ItemCodec, List_DecodesOnlyAtTheEndsOfValidItems) {
  const std::vector<Item> items{{Item::Kind::kEntry, {1, 2}, "ab"},
                                {Item::Kind::kAttributes, {3, 4}},
                                {Item::Kind::kData, {5, 6}, {}, 7, Item::kToEnd}};
  std::vector<std::byte> bytes;
  encode_items(items, bytes);
  ASSERT_EQ(bytes.size(), 70U);
  EXPECT_EQ(decode_items(bytes).value(), items);
  for (size_t size = 1; size < bytes.size(); ++size)
    EXPECT_EQ(decode_items(std::span(bytes).first(size)).has_value(), size == 20 || size == 37) << size;
  bytes[19] = std::byte{'/'};
  EXPECT_FALSE(decode_items(bytes));
}

}  // namespace
}  // namespace voldfs::replica
