#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <thread>

#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/attributes/xattr.h"
#include "dht/route/backup_copies.h"
#include "tests/cluster/maintenance_fixture.h"

// What is left behind by clients that die and by hosts that go down, and who puts it right.
namespace voldfs::test {
namespace {

TEST_F(MaintenanceFault, ClientDiesInUnlink_ObjectIsParked) {
  auto witness = cluster_.mount();
  const std::string name = make_stubbed(*witness);
  // Unlink, look, object, stub: the object's own name stays.
  dying(4, [&](dht::Volume& volume) { EXPECT_NE(code(volume.unlink(volume.root(), name, kRoot)), 0); });
  ASSERT_EQ(code(witness->lookup(witness->root(), name, kRoot)), ENOENT);
  ASSERT_TRUE(exists(1, name));
  EXPECT_EQ(clean_up(*witness, 2), 0u);
  EXPECT_EQ(clean_up(*witness, 1), 1u);
  EXPECT_FALSE(exists(1, name));
  EXPECT_EQ(parked(1), 1u);
  witness.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(MaintenanceFault, ClientDiesInUnlinkBelowADirectory_ObjectIsParked) {
  std::string from, to;
  {
    auto witness = cluster_.mount();
    const auto made = witness->mkdir(witness->root(), "dir", 0755, kRoot);
    ASSERT_EQ(code(made), 0);
    from = cluster_.name_at(1, made->node), to = cluster_.name_at(2, made->node);
    make_file(*witness, made->node, from);
    ASSERT_EQ(code(witness->rename(made->node, from, made->node, to, 0, kRoot)), 0);
  }
  dying(6, [&](dht::Volume& volume) {
    const auto dir = volume.lookup(volume.root(), "dir", kRoot);
    ASSERT_EQ(code(dir), 0);
    EXPECT_NE(code(volume.unlink(dir->node, to, kRoot)), 0);
  });
  ASSERT_TRUE(exists(1, "dir/" + to));
  ASSERT_FALSE(exists(2, "dir/" + to));
  EXPECT_EQ(clean_up(*cluster_.mount(), 1), 1u);
  EXPECT_FALSE(exists(1, "dir/" + to));
  EXPECT_EQ(parked(1), 1u);
}

TEST_F(MaintenanceFault, ClientDiesBehindMkdir_BackupGetsItsCopy) {
  auto witness = cluster_.mount();
  const std::string name = cluster_.name_at(2, witness->root());
  dying(1, [&](dht::Volume& volume) {
    const auto made = volume.mkdir(volume.root(), name, 0755, kRoot);
    ASSERT_EQ(code(made), 0);
    EXPECT_TRUE(volume.components().backups.forget(made->node->id()));
  });
  EXPECT_EQ(clean_up(*witness, 2), 0u);
  witness.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(MaintenanceFault, DirectoryRenamedWhileItsBackupIsDown_CopyGetsTheName) {
  auto volume = cluster_.mount(client::OnBrickDown::kError, 0);
  const std::string name = cluster_.name_at(1, volume->root()), to = cluster_.name_at(1, volume->root(), "to");
  ASSERT_EQ(code(volume->mkdir(volume->root(), name, 0755, kRoot)), 0);
  volume->components().backups.tell_all();
  cluster_.kill(2);
  ASSERT_EQ(code(volume->rename(volume->root(), name, volume->root(), to, 0, kRoot)), 0);
  volume.reset();
  cluster_.restart(2);
  EXPECT_EQ(clean_up(*cluster_.mount(), 1), 0u);
  cluster_.kill(1);
  volume = cluster_.mount(client::OnBrickDown::kError, 0);
  EXPECT_EQ(code(volume->lookup(volume->root(), to, kRoot)), 0);
}

// As after a power failure that has taken the directory from its home.
TEST_F(MaintenanceFault, CopyWithoutAHome_IsRemoved) {
  auto witness = cluster_.mount();
  const std::string name = cluster_.name_at(2, witness->root());
  auto made = witness->mkdir(witness->root(), name, 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  witness->components().backups.tell_all();
  wire::MaterializeBody lost{made->node->record(), made->attr};
  lost.record.id = Id::random(), lost.record.role = wire::kRoleBackup;
  ASSERT_EQ(code(witness->components().rpc.call(1, wire::Request(wire::Op::kMaterialize, lost, "lost"), kRoot)), 0);
  EXPECT_EQ(clean_up(*witness, 1), 1u);
  EXPECT_EQ(clean_up(*witness, 1), 0u);
  witness.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(MaintenanceFault, WorkInProgress_IsNotTouched) {
  auto witness = cluster_.mount();
  const std::string name = cluster_.name_at(2, witness->root());
  cluster_.fail_operation(2, wire::Op::kCreate, ENOSPC);
  // Prepared, made on the other brick, not committed.
  dying(3, [&](dht::Volume& volume) {
    EXPECT_NE(code(volume.create(volume.root(), name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot)), 0);
  });
  ASSERT_TRUE(exists(1, name));
  witness->components().settle_after_ms = 3'600'000;  // its driver may be alive
  auto work = housework(*witness, 1);
  auto found = work.find_orphans();
  ASSERT_EQ(code(found), 0);
  ASSERT_EQ(found->size(), 1u);
  EXPECT_EQ(work.park_orphans(*found).value(), 0u);
  EXPECT_TRUE(exists(1, name));
  witness->components().settle_after_ms = 0;  // it is dead: the transaction's end takes the file along
  EXPECT_EQ(work.park_orphans(*found).value(), 0u);
  EXPECT_FALSE(exists(1, name));
  EXPECT_EQ(parked(1), 0u);
  witness.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(MaintenanceFault, Scrub_StubLostWithThePower_IsMadeAgain) {
  auto witness = cluster_.mount();
  const std::string met = make_stubbed(*witness, "met"), unmet = make_stubbed(*witness, "unmet");
  fs::remove(cluster_.brick_path(2) / met);
  fs::remove(cluster_.brick_path(2) / unmet);
  cluster_.reboot_host(2);
  auto volume = cluster_.mount();
  // A lookup goes everywhere, and leads to it.
  EXPECT_EQ(code(volume->lookup(volume->root(), met, kRoot)), 0);
  EXPECT_TRUE(is_stub(2, met));
  EXPECT_EQ(code(volume->lookup(volume->root(), "missing", kRoot)), ENOENT);
  EXPECT_FALSE(is_stub(2, unmet));
  ASSERT_TRUE(cluster_.brick(2).chores(0).unclean);
  auto scrubbed = scrub_bricks(*volume, {2});
  ASSERT_EQ(code(scrubbed), 0);
  EXPECT_TRUE(*scrubbed);
  EXPECT_TRUE(is_stub(2, unmet));
  cluster_.brick(2).scrubbed();
  EXPECT_FALSE(cluster_.brick(2).chores(0).unclean);
  {
    RequestCount requests(*volume);
    EXPECT_EQ(code(volume->lookup(volume->root(), cluster_.name_at(2, volume->root(), "none"), kRoot)), ENOENT);
    EXPECT_EQ(requests.count(), 1);
  }
  EXPECT_EQ(code(volume->lookup(volume->root(), unmet, kRoot)), 0);
  volume.reset(), witness.reset();
  cluster_.restart(2);
  EXPECT_FALSE(cluster_.brick(2).chores(0).unclean);
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(MaintenanceFault, Scrub_StubOfALostFile_IsRemoved) {
  auto witness = cluster_.mount();
  const std::string name = make_stubbed(*witness);
  fs::remove(cluster_.brick_path(1) / name);
  cluster_.reboot_host(1);
  cluster_.reboot_host(2);
  auto volume = cluster_.mount();
  const auto found = volume->lookup(volume->root(), name, kRoot);
  EXPECT_TRUE(found && found->lost);  // never "no such file" before somebody has looked
  ASSERT_EQ(code(scrub_bricks(*volume, {2})), 0);
  EXPECT_EQ(code(volume->lookup(volume->root(), name, kRoot)), ENOENT);
  EXPECT_FALSE(exists(2, name));
}

TEST_F(MaintenanceFault, Scrub_DirectoryStubLost_IsMadeAgain) {
  auto witness = cluster_.mount();
  const auto root = witness->root();
  const std::string at1 = cluster_.name_at(1, root, "a"), at2 = cluster_.name_at(2, root, "b");
  auto dir = witness->mkdir(root, at1, 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  ASSERT_EQ(code(witness->rename(root, at1, root, at2, 0, kRoot)), 0);
  const std::string inside = cluster_.name_at(1, dir->node, "inside");
  make_file(*witness, dir->node, inside);
  ASSERT_TRUE(is_stub(2, at2));
  fs::remove(cluster_.brick_path(2) / at2);
  cluster_.reboot_host(2);
  auto volume = cluster_.mount();
  ASSERT_EQ(code(scrub_bricks(*volume, {2})), 0);
  cluster_.brick(2).scrubbed();
  auto found = volume->lookup(volume->root(), at2, kRoot);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(code(volume->lookup(found->node, inside, kRoot)), 0);
}

TEST_F(MaintenanceFault, Scrub_BrickDown_IsNotDone) {
  auto witness = cluster_.mount();
  const std::string name = make_stubbed(*witness);
  fs::remove(cluster_.brick_path(2) / name);
  cluster_.reboot_host(2);
  cluster_.kill(1);
  auto volume = cluster_.mount(client::OnBrickDown::kError, 0);
  EXPECT_EQ(code(volume->lookup(volume->root(), name, kRoot)), EIO);  // the brick that is down may have it
  EXPECT_NE(code(scrub_bricks(*volume, {2})), 0);
  cluster_.restart(1);
  ASSERT_TRUE(wait_until(10'000, [&] { return code(scrub_bricks(*volume, {2})) == 0; }));
  EXPECT_TRUE(is_stub(2, name));
}

// For as long as nobody mends that disk, users of this one go on.
TEST_F(MaintenanceFault, Scrub_OtherDiskIsReadOnly_WhatIsRemovedFreesItsSpace) {
  const std::string name = make_stubbed(*cluster_.mount());
  dying(4, [&](dht::Volume& volume) { EXPECT_NE(code(volume.unlink(volume.root(), name, kRoot)), 0); });
  cluster_.reboot_host(1);
  cluster_.fail_operation(2, wire::Op::kStubMake, EROFS);
  const dht::Maintenance maintenance(looked_after(cluster_, 1), quick_options());
  auto volume = cluster_.mount();
  const std::string removed = cluster_.name_at(1, volume->root(), "removed");
  const auto kept = [&] { return std::distance(fs::directory_iterator(cluster_.brick_path(1) / ".voldfs/open"), {}); };
  EXPECT_TRUE(wait_until(20'000, [&] {
    const auto before = kept();
    make_file(*volume, volume->root(), removed);
    EXPECT_EQ(code(volume->unlink(volume->root(), removed, kRoot)), 0);
    return kept() == before;
  }));
  EXPECT_TRUE(cluster_.brick(1).chores(0).unclean);
  cluster_.fail_operation(2, wire::Op::kStubMake, 0);
  EXPECT_TRUE(wait_until(20'000, [&] { return !cluster_.brick(1).chores(0).unclean; }));
  EXPECT_TRUE(is_stub(2, name));
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return kept() == 0; }));
}

// Users have the disks for half of the time at least.
TEST_F(MaintenanceFault, Scrub_OtherDiskIsReadOnly_RestsForAsLongAsItHasTaken) {
  using Clock = std::chrono::steady_clock;
  const std::string name = make_stubbed(*cluster_.mount());
  dying(4, [&](dht::Volume& volume) { EXPECT_NE(code(volume.unlink(volume.root(), name, kRoot)), 0); });
  cluster_.reboot_host(1);
  cluster_.fail_operation(2, wire::Op::kStubMake, EROFS);
  struct Scrub {
    Clock::time_point begin, end;
  };
  std::vector<Scrub> scrubs;  // the maintenance's, while there is one
  std::atomic<int> begun = 0;
  auto brick = looked_after(cluster_, 1);
  brick.scrub_begins = [&] { scrubs.push_back({Clock::now(), {}}), ++begun; };
  brick.scrub_unfinished = [&](const std::vector<Id>&) { scrubs.back().end = Clock::now(); };
  auto options = quick_options();
  options.settle_after_ms = 150, options.again_ms = 1;  // a scrub waits twice that long for a nameless file's driver
  {
    const dht::Maintenance maintenance(std::move(brick), options);
    EXPECT_TRUE(wait_until(20'000, [&] { return begun >= 3; }));
  }
  for (size_t i = 1; i < scrubs.size(); ++i)
    EXPECT_GE(scrubs[i].begin - scrubs[i - 1].end, scrubs[i - 1].end - scrubs[i - 1].begin);
}

TEST_F(MaintenanceFault, Nothing_ToDo_VolumeIsNotMounted) {
  const size_t before = cluster_.brick(1).sessions();
  std::atomic<int> looks = 0;
  auto brick = looked_after(cluster_, 1);
  brick.chores = [&looks] { return ++looks, dht::Maintenance::Chores{}; };
  dht::Maintenance maintenance(std::move(brick), quick_options());
  ASSERT_TRUE(wait_until(10'000, [&] { return looks > 5; }));
  EXPECT_FALSE(maintenance.has_mounted());
  EXPECT_EQ(cluster_.brick(1).sessions(), before);
}

TEST_F(MaintenanceFault, DeadClientsTransaction_IsEnded_AndTheVolumeLeft) {
  auto witness = cluster_.mount();
  const auto root = witness->root();
  const std::string at1 = cluster_.name_at(1, root), at2 = cluster_.name_at(2, root);
  make_file(*witness, root, at1);
  // Two looks, mark, decide.
  dying(4, [&](dht::Volume& volume) { (void)volume.rename(volume.root(), at1, volume.root(), at2, 0, kRoot); });
  const fs::path txns = cluster_.brick_path(2) / ".voldfs/txn";
  ASSERT_FALSE(fs::is_empty(txns));
  {
    dht::Maintenance maintenance(looked_after(cluster_, 2), quick_options());
    EXPECT_TRUE(wait_until(20'000, [&] { return fs::is_empty(txns); }));
    EXPECT_TRUE(wait_until(20'000, [&] { return !maintenance.has_mounted(); }));
  }
  EXPECT_NE(code(witness->lookup(root, at1, kRoot)) == 0, code(witness->lookup(root, at2, kRoot)) == 0);
  witness.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(MaintenanceFault, DeadClientsOrphans_AreParked) {
  auto witness = cluster_.mount();
  const std::string name = make_stubbed(*witness);
  dying(4, [&](dht::Volume& volume) { EXPECT_NE(code(volume.unlink(volume.root(), name, kRoot)), 0); });
  std::atomic<uint64_t> died = 0;
  auto brick = looked_after(cluster_, 1);
  brick.chores = [&died] { return dht::Maintenance::Chores{.clients_died = died}; };
  dht::Maintenance maintenance(std::move(brick), quick_options());
  died = 1;
  EXPECT_TRUE(wait_until(20'000, [&] { return parked(1) == 1; }));
  EXPECT_FALSE(exists(1, name));
}

// To look for what it has left goes through all names of all bricks.
TEST_F(MaintenanceFault, AnotherClientDies_IsNotLookedAfterAtOnce) {
  auto witness = cluster_.mount();
  const std::string names[] = {make_stubbed(*witness, "first"), make_stubbed(*witness, "second")};
  for (const std::string& name : names)
    dying(4, [&](dht::Volume& volume) { EXPECT_NE(code(volume.unlink(volume.root(), name, kRoot)), 0); });
  fs::rename(cluster_.brick_path(1) / names[1], cluster_.brick_path(1) / ".voldfs/second");
  std::atomic<uint64_t> died = 1, looks = 0;
  auto brick = looked_after(cluster_, 1);
  brick.chores = [&] { return ++looks, dht::Maintenance::Chores{.clients_died = died}; };
  dht::Maintenance::Options options = quick_options();
  options.orphans_ms = 3'600'000;
  const dht::Maintenance maintenance(std::move(brick), options);
  ASSERT_TRUE(wait_until(20'000, [&] { return parked(1) == 1 && !maintenance.has_mounted(); }));
  fs::rename(cluster_.brick_path(1) / ".voldfs/second", cluster_.brick_path(1) / names[1]);
  died = 2;
  ASSERT_TRUE(wait_until(20'000, [&, before = looks.load()] { return looks > before + 2; }));
  EXPECT_FALSE(maintenance.has_mounted());
  EXPECT_TRUE(exists(1, names[1]));
}

TEST_F(MaintenanceFault, OtherBrickDown_IsDoneWhenItIsBack) {
  auto witness = cluster_.mount();
  const std::string name = make_stubbed(*witness);
  fs::remove(cluster_.brick_path(2) / name);
  cluster_.reboot_host(2);
  cluster_.kill(1);
  dht::Maintenance maintenance(looked_after(cluster_, 2), quick_options());
  ASSERT_TRUE(wait_until(20'000, [&] { return maintenance.has_mounted(); }));
  cluster_.restart(1);
  EXPECT_TRUE(wait_until(20'000, [&] { return is_stub(2, name); }));
  EXPECT_TRUE(wait_until(20'000, [&] { return !cluster_.brick(2).chores(0).unclean; }));
}

TEST(MaintenanceOfAdopted, CutShort_IsTakenUpAgain) {
  Cluster cluster({.bricks = 2, .adopt = true});
  for (const uint16_t ordinal : {1, 2}) std::ofstream(cluster.brick_path(ordinal) / ("file" + std::to_string(ordinal)));
  cluster.start_all();
  cluster.fail_operation(2, wire::Op::kReaddir, EIO);
  auto brick = looked_after(cluster, 1);
  std::atomic<int> looks = 0;
  brick.chores = [&looks, chores = brick.chores] { return ++looks, chores(); };
  const dht::Maintenance maintenance(std::move(brick), quick_options());
  ASSERT_TRUE(wait_until(20'000, [&] { return maintenance.has_mounted(); }));
  ASSERT_TRUE(wait_until(20'000, [&, before = looks.load()] { return looks > before; }));  // it has tried
  EXPECT_TRUE(cluster.brick(1).chores(0).adopted);
  cluster.fail_operation(2, wire::Op::kReaddir, 0);
  EXPECT_TRUE(wait_until(20'000, [&] { return cluster.mount()->root()->record().epoch == 1; }));
  EXPECT_TRUE(wait_until(20'000, [&] { return !cluster.brick(1).chores(0).adopted; }));
}

}  // namespace
}  // namespace voldfs::test
