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

TEST(StatusRecord, FieldThatAnOlderReleaseLeftOut_IsWrittenOnceItIsSet) {
  Position position = Json::parse(R"({"term": 1})");
  position.index = 2;
  EXPECT_EQ(Json(position).dump(), R"({"index":2,"term":1})");
}

TEST(StatusRecord, WordOfANewerRelease_IsNoKnownValue_AndIsPassedOn) {
  const Json newer = Json::parse(R"({"role": "mirror", "condition": "lost-cache"})");
  const Replica replica = newer;
  for (const Role role : {Role::kPrimary, Role::kSecondary, Role::kWitness}) EXPECT_NE(replica.role, role);
  EXPECT_EQ(replica.condition, Condition::kLostCache);
  EXPECT_EQ(Json(replica), newer);
}

template <class Enum>
std::string words_up_to(Enum last) {
  std::string words;
  for (uint8_t value = 0; Enum{value} <= last; ++value) words += (value == 0 ? "" : " ") + to_string(Enum{value});
  return words;
}

TEST(StatusRecord, Words_AreThoseOfTheReleases) {
  EXPECT_EQ(words_up_to(Role::kWitness), "primary secondary witness");
  EXPECT_EQ(words_up_to(PeerState::kWitness), "in-sync catching-up healing away witness");
  EXPECT_EQ(words_up_to(Slowness::kDisk), "none link disk");
  EXPECT_EQ(words_up_to(EntryState::kDamaged), "settled needs-fsck tied withheld damaged");
  EXPECT_EQ(words_up_to(EntryContent::kWhole), "none ranges whole");
  EXPECT_EQ(words_up_to(Condition{4}), "unusable lost-cache inexact exact unknown");
  EXPECT_EQ(words_up_to(DiskHealth::kFailed), "ok read-only failed");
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
