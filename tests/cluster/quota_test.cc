#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/xattr.h>

#include <fstream>
#include <nlohmann/json.hpp>
#include <random>
#include <thread>

#include "brick/client/query_link.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/state/quota_file.h"
#include "dht/map/brick_address.h"
#include "dht/quota/quota_agent.h"
#include "tests/cluster/moving_volume.h"
#include "tests/lib/eventually.h"
#include "tests/lib/seed.h"

namespace voldfs::test {
namespace {

class Quotas : public testing::Test, protected MovingVolume {
 protected:
  static constexpr uint64_t kPlenty = uint64_t{1} << 40;

  explicit Quotas(bool nests = true) : MovingVolume(3), nests_(nests) {
    options_.volume = cluster.map().volume;
    options_.secret = cluster.secret();
    options_.connect_timeout_ms = 30'000;
    for (uint16_t brick = 1; brick <= cluster.count(); ++brick) attach(brick);
    recount();
  }

  void attach(uint16_t brick) {
    server::BrickServer& server = cluster.brick(brick);
    const dht::UsageExchange::Brick own{brick, [&] { return server.maps_taken(); }, [&] { return server.map(); }};
    server.set_quota_peers(
        agents_.try_emplace(brick, own, options_, options_.connect_timeout_ms).first->second.peers());
  }
  void end(uint16_t brick, void (Cluster::*how)(uint16_t)) {
    agents_.erase(brick);
    (cluster.*how)(brick);
  }
  void revive(uint16_t brick) {
    cluster.restart(brick);
    attach(brick);
  }

  void recount() {
    cluster.change_map(
        [this](dht::VolumeMap& map) { map.quotas.enabled = true, map.quotas.nests = nests_, ++map.quotas.generation; });
    await_count();
  }
  // The limit is of `top_` by default. The figures below are those of the newest quota.
  void limit(uint64_t bytes, uint64_t objects = 0, const dht::NodePtr& dir = nullptr) {
    cluster.change_map([&](dht::VolumeMap& map) {
      map.quotas.limits.push_back({++number_, (dir ? dir : top_)->id(), {bytes}, {objects}});
    });
    await_count();
  }
  wire::Reply report_of(uint16_t brick) {
    client::QueryLink link(dht::address_of(*cluster.map().brick(brick)), options_);
    return link.ask({wire::Op::kQuota, wire::QuotaBody{wire::QuotaQuery::kUsage}}).value();
  }
  // Nothing: a brick is counting.
  std::optional<uint64_t> used_blocks() {
    uint64_t sum = 0;
    for (uint16_t brick = 1; brick <= cluster.count(); ++brick) {
      const wire::Reply reply = report_of(brick);
      const auto report = reply.body<wire::QuotaReport>().value();
      if (report.counting != 0 || report.map_version != cluster.map().version) return std::nullopt;
      const auto rows = wire::parse_array<wire::QuotaRow>(reply.owned_data).value();
      for (const wire::QuotaRow& row : rows) {
        if (row.counting != 0) return std::nullopt;
        if (row.number == number_) sum += row.usage.blocks;
      }
    }
    return sum;
  }
  void await_count() {
    EXPECT_TRUE(eventually([this] { return used_blocks().has_value(); }));
  }
  void expect_blocks(uint64_t blocks) {
    EXPECT_TRUE(eventually([&] { return used_blocks() == blocks; })) << used_blocks().value_or(0) << ", not " << blocks;
  }
  int make_empty(const dht::NodePtr& dir, const std::string& name) {
    return code(volume().mknod(dir, name, S_IFREG, 0, kRoot));
  }
  // Makes empty files on the brick until the quota refuses. Returns how many.
  int fill_brick(uint16_t brick) {
    int made = 0;
    while (made < 1000 && make_empty(top_, cluster.name_at(brick, top_, std::to_string(++names_) + "-")) == 0) ++made;
    return made;
  }

  const dht::NodePtr top_ = mount->directory(mount->root, cluster.name_at(1, mount->root));
  client::ClientOptions options_;
  std::map<uint16_t, dht::QuotaAgent> agents_;
  uint32_t number_ = 0, names_ = 0;
  bool nests_;
};

class QuotasOfRelease030 : public Quotas {
 protected:
  QuotasOfRelease030() : Quotas(false) {}
};

TEST_F(QuotasOfRelease030, FilesCross_ButDirectoriesDoNot_AndHolesCount_UntilTheyNest) {
  limit(kPlenty);
  const dht::NodePtr outside = mount->directory(mount->root, "outside");
  const auto image = volume().create(outside, "image", 0600, O_RDWR, kRoot).value();
  write(image.file, (8 << 20) - 1, "x");
  volume().release(image.file, kRoot);
  EXPECT_EQ(code(volume().rename(outside, "image", top_, "image", 0, kRoot)), 0);
  EXPECT_EQ(code(volume().rename(mount->root, "outside", top_, "in", 0, kRoot)), EXDEV);
  expect_blocks(2048);
  EXPECT_EQ(nlohmann::json::parse(std::ifstream(cluster.brick_path(1) / ".voldfs/brick.json")).at("incompat"), 4);
  nests_ = true;
  recount();
  EXPECT_EQ(code(volume().rename(mount->root, "outside", top_, "in", 0, kRoot)), 0);
  expect_blocks(256 + 1);
}

TEST_F(Quotas, LastRecountDatedInTheFuture_IsRepeated) {
  limit(kPlenty);
  end(1, &Cluster::stop);
  const unique_fd dot(::open((cluster.brick_path(1) / ".voldfs").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  store::QuotaFile file(dot.get());
  auto saved = file.read().value();
  ASSERT_TRUE(saved.is_exact) << "otherwise the start would recount anyway";
  saved.counted_at_s += int64_t{400} * 24 * 3600;
  ASSERT_TRUE(file.write(saved));
  revive(1);
  EXPECT_TRUE(eventually([&] {
    const auto now = file.read();
    return now && now->counted_at_s <= ::time(nullptr);
  }));
}

TEST_F(Quotas, BricksThatFillOneAfterAnother_OvershootByLessThanASixteenth) {
  limit(320 * wire::kQuotaBlock);
  for (auto& [brick, agent] : agents_) agent.peers()->refresh();
  EXPECT_EQ(fill_brick(1), 320);
  EXPECT_LT(fill_brick(2) + fill_brick(3), 320 / 16);
}

TEST_F(Quotas, HomeWithADamagedRecord_IsNotToldAsAbsent) {
  const auto path = cluster.brick_path(1) / cluster.name_at(1, mount->root);
  std::vector<char> record(store::kRecordMax);
  end(1, &Cluster::kill);
  const ssize_t size = ::getxattr(path.c_str(), store::kXattrDir, record.data(), record.size());
  ASSERT_GT(size, 0);
  ASSERT_EQ(::setxattr(path.c_str(), store::kXattrDir, "x", 1, 0), 0);
  revive(1);
  client::QueryLink link(dht::address_of(*cluster.map().brick(1)), options_);
  const Id id = top_->id();
  const auto reply =
      link.ask({wire::Op::kQuota, wire::QuotaBody{wire::QuotaQuery::kPlaces}, {}, {}, wire::bytes_of(id)});
  EXPECT_EQ(wire::parse_array<wire::QuotaPlace>(reply.value().owned_data).value().at(0).presence,
            wire::QuotaPresence::kUnreadable);
  ASSERT_EQ(::setxattr(path.c_str(), store::kXattrDir, record.data(), static_cast<size_t>(size), 0), 0);
}

TEST_F(Quotas, RoomFreedOnOneBrick_ServesAnotherAtOnce) {
  make_empty(top_, cluster.name_at(1, top_));
  limit(0, 10);
  EXPECT_EQ(fill_brick(2), 8);
  EXPECT_EQ(code(volume().unlink(top_, cluster.name_at(1, top_), kRoot)), 0);
  EXPECT_EQ(fill_brick(2), 1);
}

TEST_F(Quotas, DeadBrick_CountsWithItsLastFigure) {
  limit(10 * wire::kQuotaBlock);
  make_file(top_, cluster.name_at(2, top_), std::string(6 * wire::kQuotaBlock, 'x'));
  agents_.at(1).peers()->refresh();
  end(2, &Cluster::kill);
  EXPECT_EQ(fill_brick(1), 4);
}

TEST_F(Quotas, OrderlyStopNeedsNoRecount_ButAKillOrADamagedFileGetsOne) {
  limit(kPlenty);
  make_empty(top_, cluster.name_at(1, top_));
  end(1, &Cluster::stop);
  revive(1);
  EXPECT_EQ(used_blocks(), 1U);
  make_empty(top_, cluster.name_at(1, top_, "more"));
  end(1, &Cluster::kill);
  revive(1);
  expect_blocks(2);
  end(1, &Cluster::stop);
  std::fstream(cluster.brick_path(1) / ".voldfs/quotas").seekp(-24, std::ios::end) << "rot";
  revive(1);
  expect_blocks(2);
}

// As a new primary does whose map is older than its predecessor's.
TEST_F(Quotas, BrickThatHearsOfAQuotaAfterItsTreeWasLabelled_CountsIt) {
  limit(kPlenty);
  for (uint16_t brick = 1; brick <= 2; ++brick) make_empty(top_, cluster.name_at(brick, top_));
  const QuotaTable table = cluster.map().quotas;
  cluster.change_map([](dht::VolumeMap& map) { map.quotas.limits.clear(); });
  await_count();
  end(2, &Cluster::stop);
  cluster.change_map([&](dht::VolumeMap& map) { map.quotas = table; });
  revive(2);
  expect_blocks(2);
}

TEST_F(Quotas, FilesAndDirectoriesThatMoveDuringACount_AreCountedOnce) {
  constexpr size_t kDirectories = 12, kEntries = 240;
  std::vector<dht::NodePtr> dirs(kDirectories), places(kEntries);
  for (size_t i = 0; i < kDirectories; ++i) dirs[i] = mount->directory(top_, std::to_string(i));
  for (size_t i = 0; i < kEntries; ++i) {
    places[i] = dirs[i % kDirectories];
    if (i % 24 == 0) make_empty(mount->directory(places[i], std::to_string(i)), "inner");
    else make_empty(places[i], std::to_string(i));
  }
  std::mt19937_64 random(begin_with_seed());
  const auto shuffle = [&](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      const size_t entry = random() % kEntries;
      const dht::NodePtr from = std::exchange(places[entry], dirs[random() % kDirectories]);
      ASSERT_EQ(code(volume().rename(from, std::to_string(entry), places[entry], std::to_string(entry), 0, kRoot)), 0);
    }
  };
  for (int round = 0; round < 6; ++round) {
    std::jthread mover(shuffle);
    if (round % 2 == 0) {
      cluster.change_map([](dht::VolumeMap& map) { map.quotas.limits.clear(); });
      limit(kPlenty);
    } else {
      recount();
    }
    mover = {};
    expect_blocks(kDirectories + kEntries + kEntries / 24);
  }
}

TEST_F(Quotas, BrickThatMissedARenameIntoTheTree_CountsItsFilesThere) {
  const std::string name = cluster.name_at(1, mount->root, "moved");
  const dht::NodePtr moved = mount->directory(mount->root, name),
                     below = mount->directory(moved, cluster.name_at(1, moved));
  make_empty(below, cluster.name_at(3, below));
  end(3, &Cluster::stop);
  ASSERT_EQ(code(volume().rename(mount->root, name, top_, cluster.name_at(1, top_), 0, kRoot)), 0);
  revive(3);
  limit(kPlenty);
  expect_blocks(3);
}

TEST_F(Quotas, RunningBrickThatMissesARenameIntoTheTree_IsToldOfIt) {
  limit(kPlenty);
  server::Faults& faults = cluster.brick(3).faults();
  // The agent's first pass over all directories may mend one, and a backup copy is told once more.
  for (const char* prefix : {"first", "second", "third"}) {
    const std::string name = cluster.name_at(1, mount->root, prefix);
    const dht::NodePtr moved = mount->directory(mount->root, name),
                       below = mount->directory(moved, cluster.name_at(1, moved));
    make_empty(below, cluster.name_at(3, below));
    const uint64_t before = used_blocks().value();
    faults.dial(wire::Op::kDirUpdate).error = EIO;
    ASSERT_EQ(code(volume().rename(mount->root, name, top_, cluster.name_at(1, top_, prefix), 0, kRoot)), 0);
    faults.dial(wire::Op::kDirUpdate).error = 0;
    expect_blocks(before + 3);
  }
}

TEST_F(Quotas, RunningBrickThatMissesARename_WhichItsHomeForgetsInARestart_StillFindsIt) {
  limit(kPlenty);
  server::Faults& faults = cluster.brick(3).faults();
  for (const char* prefix : {"first", "second"}) {  // the agent's first pass may mend one
    std::string name;
    dht::NodePtr moved;
    while (!moved || moved->record().backup == 3) {  // a backup copy would be told once more
      name = cluster.name_at(2, mount->root, std::to_string(++names_) + "-");
      moved = mount->directory(mount->root, name);
    }
    const dht::NodePtr below = mount->directory(moved, cluster.name_at(2, moved));
    make_empty(below, cluster.name_at(3, below));
    const uint64_t before = used_blocks().value();
    cluster.brick(2).faults().dial(wire::Op::kQuota).error = EIO;
    faults.dial(wire::Op::kDirUpdate).error = EIO;
    ASSERT_EQ(code(volume().rename(mount->root, name, top_, cluster.name_at(2, top_, prefix), 0, kRoot)), 0);
    end(2, &Cluster::stop);
    faults.dial(wire::Op::kDirUpdate).error = 0;
    revive(2);
    expect_blocks(before + 3);
  }
}

TEST_F(Quotas, DirectoryThatAFailedRemovalHasParked_FollowsItsParentIntoTheTree) {
  limit(kPlenty);
  for (const char* prefix : {"first", "second"}) {  // the agent's first pass may mend one
    const std::string name = cluster.name_at(1, mount->root, prefix);
    const dht::NodePtr moved = mount->directory(mount->root, name),
                       below = mount->directory(moved, cluster.name_at(1, moved));
    make_empty(below, cluster.name_at(3, below));
    const uint64_t before = used_blocks().value();
    const auto way = cluster.brick_path(3) / name;
    std::filesystem::rename(way / below->name().name, cluster.brick_path(3) / ".voldfs/parked" / below->id().hex());
    ASSERT_EQ(code(volume().rename(mount->root, name, top_, cluster.name_at(1, top_, prefix), 0, kRoot)), 0);
    expect_blocks(before + 3);
  }
}

// Without a tally, as 0.3.0 has left it. The recount cannot tell how many names lie outside.
TEST_F(Quotas, FileWhoseNamesARecountHasFound_LeavesWithItsLastNameInside) {
  limit(kPlenty);
  const dht::NodePtr outside = mount->directory(mount->root, cluster.name_at(1, mount->root, "outside"));
  const std::string name = cluster.name_at(1, top_);
  const dht::NodePtr file = volume().mknod(top_, name, S_IFREG, 0, kRoot).value().node;
  for (const char* prefix : {"a", "b", "c"})
    ASSERT_EQ(code(volume().link(file, outside, cluster.name_at(1, outside, prefix), kRoot)), 0);
  const auto path = cluster.brick_path(1) / top_->name().name / name;
  ASSERT_EQ(::removexattr(path.c_str(), store::kXattrQuotaNames), 0);
  recount();
  ASSERT_EQ(code(volume().unlink(top_, name, kRoot)), 0);
  expect_blocks(0);
}

TEST_F(Quotas, InnerQuota_CountsForTheOuter_AfterAnOrderlyStop_AndWhenItIsRemovedMeanwhile) {
  const dht::NodePtr inner = mount->directory(top_, cluster.name_at(1, top_));
  limit(kPlenty, 0, inner);
  limit(kPlenty);
  make_empty(inner, cluster.name_at(2, inner));
  end(2, &Cluster::stop);
  revive(2);
  make_empty(inner, cluster.name_at(2, inner, "more"));
  EXPECT_EQ(used_blocks(), 3U);
  end(2, &Cluster::stop);
  cluster.change_map([](dht::VolumeMap& map) { map.quotas.limits.erase(map.quotas.limits.begin()); });
  revive(2);
  expect_blocks(3);
  EXPECT_EQ(code(volume().unlink(inner, cluster.name_at(2, inner), kRoot)), 0);
  expect_blocks(2);
}

TEST_F(Quotas, ParkedDirectories_BelowEachOther_AreCounted) {
  constexpr int kDepth = 8;
  dht::NodePtr dir = top_;
  std::vector<std::pair<std::filesystem::path, Id>> chain;
  for (std::filesystem::path path = cluster.brick_path(1) / top_->name().name; chain.size() < kDepth;) {
    const std::string name = cluster.name_at(1, dir);
    dir = mount->directory(dir, name);
    chain.emplace_back(path /= name, dir->id());
  }
  make_empty(dir, cluster.name_at(1, dir));
  for (; !chain.empty(); chain.pop_back())
    std::filesystem::rename(chain.back().first, cluster.brick_path(1) / ".voldfs/parked" / chain.back().second.hex());
  limit(kPlenty);
  expect_blocks(kDepth + 1);
}

TEST_F(Quotas, RenameWhileAPathIsMended_IsNotUndoneAtHome) {
  const dht::NodePtr above = mount->directory(mount->root, cluster.name_at(2, mount->root, "above"));
  const std::string name = cluster.name_at(1, above);
  const dht::NodePtr moved = mount->directory(above, name);
  const auto mender = cluster.mount_for_mover();
  dht::Directories& directories = mender->components().directories;
  const dht::NodePtr seen = directories.find(moved->id(), kRoot).value();
  server::Faults& faults = cluster.brick(1).faults();
  faults.dial(wire::Op::kDirUpdate).hold_before = 1;  // of `above`, when the whole path has been read
  std::jthread mending([&] { EXPECT_EQ(code(directories.mend_path(seen, 1, kRoot)), 0); });
  EXPECT_TRUE(eventually([&] { return faults.held != 0; }));
  EXPECT_EQ(code(volume().rename(above, name, top_, cluster.name_at(2, top_), 0, kRoot)), 0);
  faults.release = true;
  mending.join();
  EXPECT_EQ(directories.home_record(seen, kRoot).value().parent.hex(), top_->id().hex());
}

TEST_F(Quotas, FullQuota_DoesNotStopMovers) {
  limit(40 * wire::kQuotaBlock);
  for (int i = 0; i < 10; ++i) make_file(mount->directory(top_, std::to_string(i)), "file", std::string(9000, 'x'));
  volume().tell_releases();
  start_removal(cluster, 1);
  EXPECT_EQ(SteppedMovers(cluster).finish(), "");
  expect_blocks(40);
  EXPECT_TRUE(report_of(1).owned_data.empty());
}

TEST_F(Quotas, TemporaryFile_CountsOnce) {
  limit(kPlenty);
  const auto made = volume().tmpfile(top_, 0600, O_RDWR, kRoot).value();
  write(made.file, 5000, "x");
  expect_blocks(2);
  EXPECT_EQ(code(volume().link(made.entry.node, mount->root, "outside", kRoot)), 0);
  expect_blocks(0);
  EXPECT_EQ(code(volume().link(made.entry.node, top_, "inside", kRoot)), 0);
  volume().release(made.file, kRoot);
  volume().tell_releases();
  expect_blocks(2);
}

TEST_F(Quotas, MapThatAnOlderMountHasStripped_IsRefused) {
  dht::VolumeMap stripped = cluster.map();
  ++stripped.version;
  stripped.quotas.nests = false;
  for (const QuotaTable& known : std::array{stripped.quotas, QuotaTable()}) {
    stripped.quotas = known;
    const std::string text = stripped.to_json();
    EXPECT_EQ(code(client::ask(dht::address_of(stripped.bricks[0]), options_, wire::Op::kMapPut,
                               std::as_bytes(std::span(text)))),
              ESTALE);
  }
  EXPECT_EQ(nlohmann::json::parse(std::ifstream(cluster.brick_path(1) / ".voldfs/brick.json")).at("incompat"), 12);
}

TEST_F(Quotas, AmongTenThousand_OneIsEnforced_AndOnlyItsChangeIsExchanged) {
  cluster.change_map([this](dht::VolumeMap& map) {
    while (number_ < kQuotasMax - 1) map.quotas.limits.push_back({++number_, Id::random(), {kPlenty}});
  });
  limit(5 * wire::kQuotaBlock);
  const auto before = report_of(1).body<wire::QuotaReport>().value();
  EXPECT_EQ(fill_brick(1), 5);
  const wire::QuotaBody since{.query = wire::QuotaQuery::kUsage, .id = before.stream, .since = before.sequence};
  const auto changes =
      client::ask_endpoint(dht::address_of(cluster.map().bricks[0]), options_, {wire::Op::kQuota, since});
  EXPECT_EQ(changes.value().owned_data.size(), 2 * sizeof(wire::QuotaRow)) << "its own, and the root's";
}

}  // namespace

}  // namespace voldfs::test
