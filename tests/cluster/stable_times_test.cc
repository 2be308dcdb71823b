#include <fcntl.h>
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <random>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "dht/route/backup_copies.h"
#include "tests/lib/mount.h"
#include "tests/lib/seed.h"
#include "tests/lib/steps.h"

// The mtime and ctime of a file or directory change only when a user changes it.
namespace voldfs::test {
namespace {

using ChangeTimes = std::tuple<int64_t, uint32_t, int64_t, uint32_t>;  // ctime, mtime

ChangeTimes change_times(const wire::Attr& attr) { return {attr.ctime, attr.ctime_ns, attr.mtime, attr.mtime_ns}; }

class StableTimes : public testing::Test {
 protected:
  struct Name {
    dht::NodePtr dir;
    std::string name;
    dht::Entry entry;
  };

  // All names, parents first.
  static std::vector<Name> walk(TreeMount& mount) {
    std::vector<Name> names{{nullptr, "", mount.volume->getattr(mount.root, nullptr, kRoot).value()}};
    for (size_t i = 0; i < names.size(); ++i) {
      const dht::NodePtr dir = names[i].entry.node;
      if (!dir->is_directory()) continue;
      for (const std::string& name : mount.names(dir))
        names.push_back({dir, name, mount.volume->lookup(dir, name, kRoot).value()});
    }
    return names;
  }
  static std::map<Id, ChangeTimes> times_in(TreeMount& mount) {
    std::map<Id, ChangeTimes> times;
    for (const Name& each : walk(mount)) times[each.entry.node->id()] = change_times(each.entry.attr);
    return times;
  }
  std::map<Id, ChangeTimes> times_on_bricks() {
    TreeMount fresh(cluster_);
    return times_in(fresh);
  }
  void finish_late_work() {
    mount_.volume->components().backups.tell_all();
    mount_.volume->components().finished_txns.tell_all();
    mount_.volume->tell_releases();
  }

  // Makes one change, or one that is refused. Returns the objects whose times it may change.
  std::set<Id> change_something(std::mt19937_64& random) {
    const std::vector<Name> names = walk(mount_);
    const Name& some = names[random() % names.size()];
    const Name& other = names[random() % names.size()];
    const dht::NodePtr& object = some.entry.node;
    const dht::NodePtr& dir = other.entry.node->is_directory() ? other.entry.node : other.dir;
    const std::string name = "n" + std::to_string(++made_);
    dht::Volume& volume = *mount_.volume;
    const auto if_done = [](const auto& result, const std::set<Id>& ids) { return result ? ids : std::set<Id>(); };
    switch (some.dir ? random() % 6 : 0) {
      case 0: mount_.directory(dir, name); return {dir->id()};
      case 1: mount_.file(dir, name); return {dir->id()};
      case 2: return if_done(volume.link(object, dir, name, kRoot), {dir->id(), object->id()});
      case 3:
      case 4:
        // A refused rename may change the ctime of what it was to move (docs/limits.md).
        if (!volume.rename(some.dir, some.name, dir, name, 0, kRoot)) return {object->id()};
        return {dir->id(), some.dir->id(), object->id()};
      default:
        if (object->is_directory()) return if_done(volume.rmdir(some.dir, some.name, kRoot), {some.dir->id()});
        return if_done(volume.unlink(some.dir, some.name, kRoot), {some.dir->id(), object->id()});
    }
  }

  Cluster cluster_{Cluster::Options{.bricks = 3}};
  TreeMount mount_{cluster_};
  int made_ = 0;
};

TEST_F(StableTimes, RandomChanges_ShowOnlyInWhatTheyChange) {
  std::mt19937_64 random(begin_with_seed());
  auto before = times_on_bricks();
  for (int step = 0; step < 80 && !HasFailure(); ++step) {
    SCOPED_TRACE("step " + std::to_string(step));
    const std::set<Id> changed = change_something(random);
    const auto at_once = times_in(mount_);
    finish_late_work();
    const auto after = times_on_bricks();
    for (const auto& [id, times] : after) {
      EXPECT_EQ(at_once.at(id), times) << id.hex() << " changed after the call had returned";
      if (changed.contains(id) || !before.contains(id)) continue;
      EXPECT_EQ(before.at(id), times) << id.hex() << " was not to change";
    }
    before = after;
  }
}

// The brick of the moved directory's home sees no name in the parent, and parks that home to remove its own copy.
TEST_F(StableTimes, RefusedRmdir_LeavesTheTimesOfASubdirectory) {
  const std::string outer = cluster_.name_at(1, mount_.root), inner = cluster_.name_at(2, mount_.root);
  const dht::NodePtr dir = mount_.directory(mount_.root, outer);
  mount_.file(dir, cluster_.name_at(2, dir));
  ASSERT_EQ(code(mount_.volume->unlink(dir, cluster_.name_at(2, dir), kRoot)), 0);
  const dht::NodePtr moved = mount_.directory(mount_.root, inner);
  ASSERT_EQ(code(mount_.volume->rename(mount_.root, inner, dir, cluster_.name_at(3, dir), 0, kRoot)), 0);
  ASSERT_EQ(code(mount_.volume->setxattr(moved, "user.a", {}, 0, kRoot)), 0);
  finish_late_work();
  const auto before = times_on_bricks();
  EXPECT_EQ(code(mount_.volume->rmdir(mount_.root, outer, kRoot)), ENOTEMPTY);
  EXPECT_EQ(times_on_bricks(), before);
}

TEST_F(StableTimes, AfterHiddenWork_UsersChangesStillShow_AlsoAfterARestart) {
  const std::string name = cluster_.name_at(1, mount_.root);
  const dht::NodePtr dir = mount_.directory(mount_.root, name);
  dht::Volume& volume = *mount_.volume;
  wire::Attr wanted{};
  wanted.mode = 0750, wanted.mtime = 1'000;
  const std::vector<std::function<void()>> changes{
      [&] { EXPECT_EQ(code(volume.setattr(dir, nullptr, wanted, wire::kSetMode, kRoot)), 0); },
      [&] { EXPECT_EQ(code(volume.setattr(dir, nullptr, wanted, wire::kSetMtime, kRoot)), 0); },
      [&] { EXPECT_EQ(code(volume.setxattr(dir, "user.a", {}, 0, kRoot)), 0); },
      [&] { mount_.file(dir, cluster_.name_at(1, dir, std::to_string(++made_))); },
      [&] { EXPECT_EQ(mount_.rename(name, "away") + mount_.rename("away", name), 0); }};
  const auto ctime = [&] {
    const ChangeTimes times = times_on_bricks().at(dir->id());
    return std::pair(std::get<0>(times), std::get<1>(times));
  };
  for (const auto& change : changes) {
    const dht::NodePtr below = mount_.directory(dir, cluster_.name_at(2, dir, std::to_string(++made_)));
    const auto before = ctime();
    mount_.file(below, cluster_.name_at(1, below));  // puts a copy of `below` into the directory's home
    EXPECT_EQ(ctime(), before);
    cluster_.restart(1);
    EXPECT_EQ(ctime(), before);
    // Time stamps come in ticks.
    EXPECT_TRUE(wait_until(20'000, [&] { return change(), ctime() > before; }));
  }
}

}  // namespace
}  // namespace voldfs::test
