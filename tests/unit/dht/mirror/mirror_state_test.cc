#include "dht/mirror/mirror_state.h"

#include <gtest/gtest.h>

#include "brick/base/status/mirror_note.h"
#include "brick/wire/mirror.h"

namespace voldfs::dht {
namespace {

TEST(MirrorState, ASealedKey_OpensOnlyWithTheServersKey) {
  const Secret key(32, 0x11), servers_key(32, 0x22);
  const std::string sealed = seal_key(key, servers_key);
  EXPECT_EQ(sealed.find("11111111"), std::string::npos);
  EXPECT_NE(sealed, seal_key(key, servers_key));
  EXPECT_EQ(unseal_key(sealed, servers_key), key);
  EXPECT_NE(unseal_key(sealed, Secret(32, 0x23)), key);
  EXPECT_NE(unseal_key("", servers_key), key);
}

TEST(MirrorState, AStoredKey_StillOpens) {
  EXPECT_EQ(unseal_key("0123456789abcdef0123456789abcdef"
                       "60cf407c55be4c54cdcba1f7143621d68a174737cccdd1fc463ad5f1aa4a87b4",
                       Secret(32, 0x22)),
            Secret(32, 0x11));
}

TEST(MirrorState, AListWithoutANote_KeepsItsBytes) {
  EXPECT_EQ(SnapshotList().to_json(), R"({"broken_through":0,"format":1,"next":1,"snapshots":[]})");
}

TEST(MirrorState, MergedLists_HaveTheNewerNote_InEitherOrder) {
  status::Mirroring records{.mirror = status::Mirror{.state = status::MirrorState::kStarted}};
  SnapshotList older, newer;
  older.mirroring = next_note({}, records, wire::new_mirror_writer());
  records.mirror.held->state = status::MirrorState::kPromoted;  // NOLINT(bugprone-unchecked-optional-access)
  newer.mirroring = next_note(older.mirroring, records, {});
  EXPECT_TRUE(older.mirroring.is_read_only);
  EXPECT_FALSE(newer.mirroring.is_read_only);

  SnapshotList forward = SnapshotList::parse(older.to_json()).value(), backward = newer;
  EXPECT_EQ(forward, older);
  forward.merge(newer);
  backward.merge(older);
  EXPECT_EQ(forward, newer);
  EXPECT_EQ(backward, newer);
}

}  // namespace
}  // namespace voldfs::dht
