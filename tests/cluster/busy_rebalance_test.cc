#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <random>
#include <set>
#include <span>
#include <string>
#include <thread>
#include <vector>
#include <utility>

#include "tests/cluster/moving_volume.h"
#include "tests/lib/eventually.h"
#include "tests/lib/seed.h"

// Mounts change names of their own in shared directories, and check every answer, while all movers work at once on one
// task after the other. VOLDFS_ROUNDS: how many tasks.
namespace voldfs::test {
namespace {

constexpr int kSharedDirectories = 3, kUntouchedFiles = 12, kOwnNames = 5;

// One thread.
class BusyMount {
 public:
  BusyMount(Cluster& cluster, std::string prefix, uint64_t seed)
      : mount_(cluster), prefix_(std::move(prefix)), random_(seed) {
    dirs_.push_back(mount_.root);
    while (dirs_.size() < kSharedDirectories) dirs_.push_back(volume().lookup(dirs_.back(), "d", kRoot).value().node);
  }

  void act() {
    const Place place = any_place(), other = any_place();
    SCOPED_TRACE(fmt::format("{} in directory {}", place.second, place.first));
    if (!objects_.contains(place)) return make(place);
    // A moved file is found by its last known name. If that has gone, the kernel gets ESTALE and looks the path up.
    if (std::exchange(objects_[place]->has_lost_a_name, false)) {
      ASSERT_EQ(code(volume().lookup(dir_of(place), place.second, kRoot)), 0);
    }
    switch (random_() % 7) {
      case 0: return remove(place);
      case 1: return rename(place, other);
      case 2: return link(place, other);
      case 3: return list(place.first);
      default: return use(place);
    }
  }

  void remove_all() {
    while (!objects_.empty()) remove(Place(objects_.begin()->first));
  }

 private:
  using Place = std::pair<size_t, std::string>;
  struct Object {
    dht::NodePtr node;
    std::string content;  // of a directory: the name of its one file
    bool has_lost_a_name = false;
  };

  dht::Volume& volume() const { return *mount_.volume; }
  const dht::NodePtr& dir_of(const Place& place) const { return dirs_[place.first]; }
  Place any_place() { return {random_() % kSharedDirectories, prefix_ + std::to_string(random_() % kOwnNames)}; }

  void make(const Place& place) {
    ASSERT_EQ(code(volume().lookup(dir_of(place), place.second, kRoot)), ENOENT);
    const bool is_directory = random_() % 3 == 0;
    const auto made = is_directory ? volume().mkdir(dir_of(place), place.second, 0755, kRoot)
                                   : volume().mknod(dir_of(place), place.second, S_IFREG | 0644, 0, kRoot);
    ASSERT_EQ(code(made), 0) << is_directory;
    objects_[place] = std::make_shared<Object>(Object{made->node, is_directory ? std::to_string(random_()) : ""});
    if (is_directory) {
      ASSERT_EQ(code(volume().symlink(made->node, objects_[place]->content, "target", kRoot)), 0);
    }
  }

  void remove(const Place& place) {
    const std::shared_ptr<Object> object = objects_.extract(place).mapped();
    object->has_lost_a_name = true;
    if (!object->node->is_directory()) {
      ASSERT_EQ(code(volume().unlink(dir_of(place), place.second, kRoot)), 0);
      return;
    }
    ASSERT_EQ(code(volume().rmdir(dir_of(place), place.second, kRoot)), ENOTEMPTY);
    ASSERT_EQ(code(volume().unlink(object->node, object->content, kRoot)), 0);
    ASSERT_EQ(code(volume().rmdir(dir_of(place), place.second, kRoot)), 0);
  }

  void rename(const Place& from, const Place& to) {
    const bool is_taken = objects_.contains(to);
    if (is_taken && objects_[to] == objects_[from]) return;
    const bool exchanges =
        is_taken && (objects_[from]->node->is_directory() || objects_[to]->node->is_directory() || random_() % 3 == 0);
    ASSERT_EQ(
        code(volume().rename(dir_of(from), from.second, dir_of(to), to.second, exchanges ? RENAME_EXCHANGE : 0, kRoot)),
        0)
        << "taken " << is_taken << ", exchanges " << exchanges << ", directory "
        << objects_[from]->node->is_directory();
    if (is_taken && !exchanges) objects_[to]->has_lost_a_name = true;
    std::swap(objects_[from], objects_[to]);
    if (!exchanges) objects_.erase(from);
  }

  void link(const Place& from, const Place& to) {
    if (objects_.contains(to) || objects_[from]->node->is_directory()) return;
    ASSERT_EQ(code(volume().link(objects_[from]->node, dir_of(to), to.second, kRoot)), 0);
    objects_[to] = objects_[from];
  }

  void list(size_t dir) {
    std::multiset<std::string> expected, found;
    for (int i = 0; i < kUntouchedFiles; ++i) expected.insert("f" + std::to_string(i));
    for (const auto& [place, object] : objects_)
      if (place.first == dir) expected.insert(place.second);
    const auto stream = volume().open_directory(dirs_[dir], kRoot);
    ASSERT_EQ(code(stream), 0);
    const uint32_t attr_room = random_() % 2 ? 4096 : 0;
    for (uint64_t cookie = 0, before = 1; std::exchange(before, cookie) != cookie;) {
      int room = 7;
      const auto take = [&](const dht::ListedEntry& entry) {
        if (room-- <= 0) return false;
        if (entry.name.starts_with('f') || entry.name.starts_with(prefix_)) found.insert(entry.name);
        cookie = entry.cookie;
        return true;
      };
      ASSERT_EQ(code(volume().read_directory(**stream, cookie, attr_room, kRoot, take)), 0);
    }
    ASSERT_EQ(found, expected);
  }

  void use(const Place& place) {
    Object& object = *objects_[place];
    if (random_() % 2) {
      const auto found = volume().lookup(dir_of(place), place.second, kRoot);
      ASSERT_EQ(code(found), 0);
      ASSERT_EQ(found->node->id(), object.node->id());
    }
    wire::Attr attr{};
    attr.mode = 0700 + random_() % 0100;
    ASSERT_EQ(code(volume().setattr(object.node, nullptr, attr, wire::kSetMode, kRoot)), 0);
    const auto seen = volume().getattr(object.node, nullptr, kRoot);
    ASSERT_EQ(code(seen), 0);
    ASSERT_EQ(seen->attr.mode & 0777, attr.mode);
    if (object.node->is_directory()) {
      ASSERT_EQ(code(volume().lookup(object.node, object.content, kRoot)), 0);
      return;
    }
    ASSERT_EQ(seen->attr.nlink, static_cast<uint32_t>(objects_[place].use_count()));
    append_and_compare(object);
  }

  void append_and_compare(Object& object) {
    const auto file = volume().open(object.node, O_RDWR, kRoot);
    ASSERT_EQ(code(file), 0);
    const std::string added = std::to_string(random_());
    EXPECT_EQ(code(volume().write(*file, object.content.size(), std::as_bytes(std::span(added)), 0, kRoot)), 0);
    object.content += added;
    std::string read(object.content.size() + 1, '\0');
    read.resize(volume().read(*file, 0, std::as_writable_bytes(std::span(read)), kRoot).value_or(0));
    EXPECT_EQ(read, object.content);
    EXPECT_EQ(code(volume().flush(*file)), 0);
    volume().release(*file, kRoot);
  }

  TreeMount mount_;
  const std::string prefix_;
  std::mt19937_64 random_;
  std::vector<dht::NodePtr> dirs_;
  std::map<Place, std::shared_ptr<Object>> objects_;
};

class BusyRebalance : public testing::Test, public MovingVolume {
 protected:
  BusyRebalance() : MovingVolume(4) {
    fill(kSharedDirectories - 1, kUntouchedFiles);
    before_ = mount->tree();
    for (const char* prefix : {"a", "b"}) {
      workers_.emplace_back(
          [this, busy = std::make_shared<BusyMount>(cluster, prefix, random_())](const std::stop_token& end) {
            while (!end.stop_requested() && !HasFailure()) busy->act();
            if (!HasFailure()) busy->remove_all();
          });
    }
  }

  void finish_task() {
    SteppedMovers movers(cluster);
    std::atomic<bool> have_all_ended = true;
    {
      std::vector<std::jthread> threads;
      for (auto& each : movers.each)
        threads.emplace_back([&, &mover = each.second] {
          if (!eventually([&] { return mover.pass() == dht::Rebalancer::Next::kNothing; })) have_all_ended = false;
        });
    }
    EXPECT_TRUE(have_all_ended) << movers.finish();
  }

  void expect_only_untouched_names() {
    workers_.clear();
    if (HasFailure()) return;
    EXPECT_EQ(text(mount->tree()), text(before_));
    expect_sound_bricks();
  }

  std::mt19937_64 random_{begin_with_seed()};
  Tree before_;
  std::vector<std::jthread> workers_;
};

TEST_F(BusyRebalance, LayoutsChangeAndBricksLeave_NoMountNotices) {
  for (uint64_t round = 0; round < environment("VOLDFS_ROUNDS", 4) && !HasFailure(); ++round) {
    std::vector<uint32_t> weights(cluster.count());
    for (uint32_t& weight : weights) weight = 1U << random_() % 6;
    start_reshuffle(cluster, weights);
    finish_task();
  }
  for (uint16_t leaving = 1; leaving < cluster.count() && !HasFailure(); ++leaving) {
    start_removal(cluster, leaving);
    finish_task();
    commit_removal(cluster, leaving);
  }
  expect_only_untouched_names();
}

}  // namespace
}  // namespace voldfs::test
