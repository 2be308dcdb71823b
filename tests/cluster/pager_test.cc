#include "dht/route/pager.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <array>
#include <set>

#include "tests/cluster/maintenance_fixture.h"

namespace voldfs::test {
namespace {

using PagerTest = MaintenanceFault;

TEST_F(PagerTest, SeveralPages_HaveEachNameOnce) {
  const auto volume = cluster_.mount();
  std::multiset<std::string> made, listed;
  for (int i = 0; i < 2000; ++i)
    make_file(*volume, volume->root(), *made.insert(std::to_string(i) + std::string(250, 'x')));
  dht::Components& parts = volume->components();
  size_t pages = 0;
  for (const uint16_t brick : parts.topology.all_ordinals()) {
    dht::Pager<dht::DirentView> pager(parts.rpc, brick, kRoot, dht::by_id(kRootId));
    for (; pager.next(); ++pages)
      for (const dht::DirentView& entry : pager.page()) listed.emplace(entry.name);
    EXPECT_EQ(code(pager.status()), 0);
  }
  EXPECT_GT(pages, parts.topology.all_ordinals().size());
  EXPECT_EQ(listed, made);
}

TEST_F(PagerTest, AbsentDirectory_IsEmpty_AndAnUnreadableOneIsNot) {
  const auto volume = cluster_.mount();
  const auto outcome = [&](const Id& dir) {
    dht::Pager<dht::DirentView> pager(volume->components().rpc, 1, kRoot, dht::by_id(dir));
    EXPECT_FALSE(pager.next());
    return code(pager.status());
  };
  EXPECT_EQ(outcome(Id::random()), 0);
  cluster_.fail_operation(1, wire::Op::kReaddir, EIO);
  EXPECT_EQ(outcome(kRootId), EIO);
}

TEST_F(PagerTest, SearchForOrphans_LeavesAccessTimesAlone) {
  const auto volume = cluster_.mount();
  const std::string name = cluster_.name_at(1, volume->root()), path = cluster_.brick_path(1) / name;
  ASSERT_EQ(code(volume->mkdir(volume->root(), name, 0755, kRoot)), 0);
  const std::array<timespec, 2> times{{{1000, 0}, {0, UTIME_OMIT}}};
  ASSERT_EQ(::utimensat(AT_FDCWD, path.c_str(), times.data(), 0), 0);
  EXPECT_EQ(clean_up(*volume, 1), 0U);
  struct stat after {};
  ASSERT_EQ(::stat(path.c_str(), &after), 0);
  EXPECT_EQ(after.st_atime, 1000);
}

}  // namespace
}  // namespace voldfs::test
