#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "brick/replica/heal/quarantine.h"
#include "brick/replica/role/setup.h"
#include "brick/store/disk/state/service_record.h"
#include "tests/lib/private_directory.h"

// What a brick cannot read at its start is not absent. A symbolic link to itself stands in for a bad sector.
namespace voldfs::replica {
namespace {

class StoreUnreadableFiles : public testing::Test {
 protected:
  void make_unreadable(const std::string& name) const {
    const std::filesystem::path path = directory_ / name;
    std::filesystem::remove(path);
    std::filesystem::create_symlink(path, path);
  }

  const test::PrivateDirectory directory_;
  const unique_fd dot_{::open(directory_.path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
};

TEST_F(StoreUnreadableFiles, DescriptionOfDamage_IsNotTakenForSettled) {
  QuarantineEntry disputed{.is_disputed = true}, unexplained;
  for (QuarantineEntry* entry : {&disputed, &unexplained})
    ASSERT_TRUE(Quarantine::open(dot_.get()).value()->save(*entry));
  make_unreadable("quarantine/" + unexplained.id + ".json");
  EXPECT_TRUE(Quarantine::open(dot_.get()));
  make_unreadable("quarantine/" + disputed.id + ".json");
  EXPECT_FALSE(Quarantine::open(dot_.get()));
}

TEST_F(StoreUnreadableFiles, RecordOfTheLastService_OwesAScrub) {
  const Id boot = Id::random();
  EXPECT_FALSE(store::ServiceRecord::of_primary(dot_.get(), boot, boot, false).was_unclean());
  make_unreadable("served");
  EXPECT_TRUE(store::ServiceRecord::of_primary(dot_.get(), boot, boot, false).was_unclean());
  EXPECT_FALSE(store::ServiceRecord::of_plain_brick(dot_.get(), boot).was_unclean());
  make_unreadable("state");
  EXPECT_TRUE(store::ServiceRecord::of_plain_brick(dot_.get(), boot).was_unclean());
}

TEST_F(StoreUnreadableFiles, Directory_IsNotInitializedAnew) {
  make_unreadable("brick");
  store::StoreOptions options;
  options.path = directory_ / "brick";
  const auto made = init_replica(options, true);
  ASSERT_FALSE(made);
  EXPECT_THAT(made.error(), testing::HasSubstr("Check its disk"));
}

}  // namespace
}  // namespace voldfs::replica
