#include "brick/base/config/named_keys.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "brick/base/config/secret_text.h"

namespace voldfs {
namespace {

NamedKey key_with_salt(uint32_t number, uint8_t salt) {
  NamedKey key{number, "key" + std::to_string(number), {}, KeyRight::kFull};
  key.salt.bytes.fill(salt);
  return key;
}

TEST(NamedKey, Secret_IsFrozen_AndNeedsAKnownRight) {
  NamedKey key = key_with_salt(7, 0xab);
  EXPECT_EQ("4b9f619b69bcc20485b438a6ca2bcdc65decf4cd77a10176e4f4f3a6c7a1a011",
            secret_digits(key.secret(Secret(32, 0x5e))));
  EXPECT_EQ(Secret(), key.secret({}));
  key.right.word = "of-a-later-release";
  EXPECT_EQ(Secret(), key.secret(Secret(32, 0x5e)));
}

TEST(KeyList, Merge_InEitherOrder_KeepsAdditionsAndRevocations) {
  const KeyList one{4, {key_with_salt(1, 1), key_with_salt(3, 1)}};
  const KeyList other{5, {key_with_salt(1, 1), key_with_salt(2, 1), key_with_salt(3, 2), key_with_salt(4, 1)}};
  const KeyList wanted{5, {key_with_salt(1, 1), key_with_salt(4, 1)}};
  for (auto [merged, second] : {std::pair(one, other), std::pair(other, one)}) {
    EXPECT_FALSE(merged.is_kept_by(second));
    EXPECT_TRUE(merged.is_kept_by(wanted));
    merged.merge(second);
    EXPECT_EQ(wanted, merged);
  }
}

// These lists arise when a restore from an old backup is followed by a revocation.
TEST(KeyList, Digest_OfDifferentHistoriesOfEqualLength_Differs) {
  EXPECT_NE((KeyList{2, {}}).digest(), (KeyList{3, {key_with_salt(1, 1), key_with_salt(2, 1)}}).digest());
  EXPECT_NE((KeyList{2, {key_with_salt(1, 1)}}).digest(), (KeyList{2, {key_with_salt(1, 2)}}).digest());
}

TEST(KeyList, OfMap_Malformed_IsRefused) {
  const KeyList list{4, {key_with_salt(1, 1), key_with_salt(3, 1)}};
  const nlohmann::json map = {{"keys", list.to_json()}};
  EXPECT_EQ(list, KeyList::of_map(map).value());
  const nlohmann::json flaws = {{"/keys", 1},
                                {"/keys/next", 3U},
                                {"/keys/valid", nullptr},
                                {"/keys/valid/0/number", (uint64_t{1} << 32) + 1},
                                {"/keys/valid/1/number", 1U},
                                {"/keys/valid/1/name", "key1"},
                                {"/keys/valid/1/salt", "x"}};
  for (const auto& [pointer, value] : flaws.items()) {
    nlohmann::json flawed = map;
    flawed[nlohmann::json::json_pointer(pointer)] = value;
    EXPECT_FALSE(KeyList::of_map(flawed)) << pointer;
  }
}

}  // namespace
}  // namespace voldfs
