#include "brick/replica/view/view_codec.h"

#include <gtest/gtest.h>

#include <map>

namespace voldfs::replica::views {
namespace {

Heartbeat sample_heartbeat() {
  const View view{.lineage = {{10}},
                  .term = 8,
                  .number = 13,
                  .primary = {{9}},
                  .in_sync = {Id{{9}}},
                  .voters = {Id{{15}}, Id{{16}}},
                  .old_voters = {Id{{17}}},
                  .min_in_sync = 14,
                  .boot = {{12}},
                  .owes_scrub = true,
                  .founder = {{11}}};
  return {.report = {.stored = {8, {{9}}, view},
                     .claim = Claim::kPrimary,
                     .wants_lease = true,
                     .bound_to = {{5}},
                     .can_store = false,
                     .is_eligible = true,
                     .rank = 7,
                     .condition = Condition::kExact,
                     .successor = {{6}}},
          .position = {3, 4},
          .asked_ms = 1,
          .lease_end_ms = 2};
}

TEST(ViewCodec, Heartbeat_HasTheDocumentedBytes) {
  const std::map<size_t, uint8_t> nonzero{{0, 1},    {8, 2},   {16, 3},   {24, 4},  {32, 5},   {48, 6},   {64, 2},
                                          {65, 3},   {66, 7},  {67, 1},   {69, 1},  {72, 8},   {80, 9},   {96, 10},
                                          {112, 11}, {128, 9}, {144, 12}, {160, 8}, {168, 13}, {176, 14}, {180, 1},
                                          {181, 1},  {182, 2}, {183, 1},  {184, 9}, {200, 15}, {216, 16}, {232, 17}};
  std::vector<std::byte> golden(248);
  for (const auto& [offset, value] : nonzero) golden[offset] = std::byte{value};
  EXPECT_EQ(encode_heartbeat(sample_heartbeat()), golden);
  EXPECT_EQ(decode_heartbeat(golden).value(), sample_heartbeat());
  EXPECT_EQ(decode_heartbeat(encode_heartbeat({})).value(), Heartbeat{});
}

TEST(ViewCodec, WrongLength_IsRefused) {
  std::vector<std::byte> bytes = encode_heartbeat(sample_heartbeat());
  for (size_t size = 0; size < bytes.size(); ++size)
    EXPECT_FALSE(decode_heartbeat(std::span(bytes).first(size))) << size;
  bytes.emplace_back();
  EXPECT_FALSE(decode_heartbeat(bytes));
}

TEST(ViewCodec, ImpossibleValue_IsRefused) {
  const std::map<size_t, uint8_t> changes{
      {7, 0x80},  // a negative time
      {64, 3},    // an unknown claim
      {65, 4},    // an unknown condition
      {72, 7},    // a view above the promise
      {80, 1},    // a primary that has promised its term to another
      {176, 0},   // no minimum
      {184, 1},   // a primary that is not in sync
      {216, 15},  // a voter twice
  };
  for (const auto& [offset, value] : changes) {
    std::vector<std::byte> bytes = encode_heartbeat(sample_heartbeat());
    bytes[offset] = std::byte{value};
    EXPECT_FALSE(decode_heartbeat(bytes)) << offset;
  }
}

}  // namespace
}  // namespace voldfs::replica::views
