#include "dht/node/known_attr.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cstring>

#include "tests/lib/turned_clock.h"

namespace voldfs::dht {
namespace {

wire::Attr some_attr() {
  wire::Attr attr{};
  attr.size = uint64_t{1} << 60, attr.blocks = 12'345;
  attr.atime = -1, attr.atime_ns = 999'999'999;
  attr.mtime = 1'700'000'000, attr.mtime_ns = 1;
  attr.ctime = -9'000'000'000, attr.btime = 9'000'000'000, attr.btime_ns = 999'999'999;
  attr.mode = S_IFREG | S_ISUID | 0755, attr.nlink = 70'000, attr.uid = UINT32_MAX - 1, attr.gid = 5;
  attr.blksize = 1u << 20, attr.flags = wire::kAttrNoXattrs;
  return attr;
}

Grant told(uint64_t sequence, uint32_t generation = 1, uint16_t brick = 1) {
  return {sequence, generation, brick, true};
}

TEST(KnownAttr, Get_WhatWasNoted_IsTheSame) {
  KnownAttr known;
  EXPECT_FALSE(known.get());
  const wire::Attr attr = some_attr();
  known.note(attr, told(1));
  const auto same = known.get();
  ASSERT_TRUE(same);
  EXPECT_EQ(std::memcmp(&*same, &attr, sizeof attr), 0);
}

TEST(KnownAttr, Note_AnswerThatWasOvertaken_IsIgnored) {
  KnownAttr known;
  wire::Attr attr = some_attr();
  known.note(attr, told(5));
  known.forget(told(7));  // by a change
  EXPECT_FALSE(known.get());
  known.note(attr, told(6));
  EXPECT_FALSE(known.get());
  attr.size = 1;
  known.note(attr, told(7));
  ASSERT_TRUE(known.get());
  known.forget(told(6));
  EXPECT_EQ(known.get()->size, 1u);
  attr.size = 2;
  known.note(attr, told(1, 2));  // the brick has restarted
  EXPECT_EQ(known.get()->size, 2u);
  attr.size = 3;
  known.note(attr, told(1, 1, 2));  // the file is on another one
  EXPECT_EQ(known.get()->size, 3u);
}

TEST(KnownAttr, Note_WithoutRoom_IsNotKnown) {
  for (const auto change : {+[](wire::Attr& attr) { attr.rdev = 1; }, +[](wire::Attr& attr) { attr.mtime = INT64_MAX; },
                            +[](wire::Attr& attr) { attr.ctime = INT64_MIN; }}) {
    KnownAttr known;
    wire::Attr attr = some_attr();
    change(attr);
    known.note(attr, told(1));
    EXPECT_FALSE(known.get());
  }
}

// Reading changes the time of last access, which nobody is told of.
TEST(KnownAttr, Get_OfLongAgo_HasToBeAskedForAgain) {
  KnownAttr known;
  known.note(some_attr(), told(1));
  test::turn_clock_forward(kAttrAgeMaxMs / 2);
  EXPECT_TRUE(known.get());
  test::turn_clock_forward(kAttrAgeMaxMs / 2 + 1'000);
  EXPECT_FALSE(known.get());
}

}  // namespace
}  // namespace voldfs::dht
