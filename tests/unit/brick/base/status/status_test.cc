#include <gtest/gtest.h>

#include "brick/base/status/status.h"

namespace voldfs::status {
namespace {

TEST(StatusRecord, OlderOrNewerRelease_IsPassedOnAsItCame) {
  const Json other = Json::parse(R"({"online": true, "later": [1], "clients": [{"session": 18446744073709551615}],
                                     "replica": {"serves": true, "view": null, "later": {"a": 2}}})");
  const Brick brick = other;
  EXPECT_TRUE(brick.replica->serves);
  EXPECT_EQ(brick.replica->quarantine->disputed, 0U);
  EXPECT_EQ(Json(brick), other);
}

TEST(StatusRecord, FieldOfAnotherType_CountsAsAbsent) {
  const Brick brick = Json::parse(R"({"online": "yes", "free_bytes": -1, "pid": 1e300, "clients": [7], "mover": []})");
  EXPECT_FALSE(brick.online);
  EXPECT_EQ(Json(brick).dump(), R"({"clients":[]})");
}

TEST(StatusRecord, Wire_KeepsItsKeys) {
  const std::string wire = Brick{.since = 5, .free_bytes = 6, .pinned_files = 7}.to_wire();
  EXPECT_EQ(wire, R"({"bytes_available":6,"descriptors":{"pinned":7},"started":5})");
  EXPECT_EQ(*Brick::from_wire(wire).pinned_files, 7U);
  EXPECT_EQ(*Brick::from_wire(wire).free_bytes, 6U);
  EXPECT_TRUE(*Brick::from_wire("nonsense").unsure);
}

}  // namespace

}  // namespace voldfs::status
