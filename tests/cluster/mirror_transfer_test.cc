#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <map>
#include <random>

#include "brick/base/config/volume_options.h"
#include "brick/base/encoding.h"
#include "dht/components.h"
#include "dht/mirror/control.h"
#include "dht/mirror/live_tree.h"
#include "dht/mirror/mirror_state.h"
#include "dht/mirror/source_link.h"
#include "dht/mirror/tree_changes.h"
#include "dht/mirror/tree_walk.h"
#include "brick/wire/mirror.h"
#include "tests/lib/cluster.h"
#include "tests/lib/seed.h"
#include "tests/lib/servers_key.h"

namespace voldfs::test {
namespace {

// Changes some of the source's answers at random, as a damaged or hostile source might.
class LyingChannel final : public dht::QueryChannel {
 public:
  LyingChannel(dht::QueryChannel& honest, uint64_t seed, uint32_t one_in)
      : honest_(honest), random_(seed), one_in_(one_in) {}

  Result<wire::Reply> ask(dht::SubvolumeId brick, const wire::SnapshotReadBody& body, std::string_view name,
                          std::span<const std::byte> data) override {
    auto reply = honest_.ask(brick, body, name, data);
    const MutexLock lock(mutex_);
    if (!reply || random_() % one_in_ != 0) return reply;
    const std::span<std::byte> fixed(reply->body_buffer(), reply->header.body_size);
    const std::span<std::byte> bytes = random_() % 2 == 0 && !fixed.empty() ? fixed : reply->data;
    switch (random_() % 8) {
      case 0: return fail(random_() % 2 == 0 ? ENOENT : EIO);
      case 1: reply->data = reply->data.first(random_() % (reply->data.size() + 1)); break;
      case 2: replace_with_earlier(body.query, *reply); break;
      case 3:
        if (body.query == wire::SnapshotQuery::kNames)
          replace_data(*reply, std::string_view("..\0a/b\0\0.voldfs\0", 16));
        break;
      default:
        for (int i = 0; i < 4 && !bytes.empty(); ++i) bytes[random_() % bytes.size()] = std::byte(random_());
    }
    return reply;
  }

  Result<void> for_all(size_t count, const dht::LoopBody& body) override { return honest_.for_all(count, body); }

 private:
  static void replace_data(wire::Reply& reply, std::string_view data) {
    std::vector<std::byte> bytes;
    encoding::put_text(bytes, data);
    reply.owned_data = std::move(bytes);
    reply.data = reply.owned_data;
  }

  // A well-formed answer to another query makes cycles, and gives one id to several objects.
  void replace_with_earlier(wire::SnapshotQuery query, wire::Reply& reply) REQUIRES(mutex_) {
    const std::string now(encoding::as_text(reply.data));
    const std::string earlier = std::exchange(earlier_[query], now);
    replace_data(reply, earlier.substr(0, now.size()) + now.substr(std::min(now.size(), earlier.size())));
  }

  dht::QueryChannel& honest_;
  Mutex<LockLevel::kLeaf> mutex_;
  std::mt19937_64 random_ GUARDED_BY(mutex_);
  const uint32_t one_in_;
  std::map<wire::SnapshotQuery, std::string> earlier_ GUARDED_BY(mutex_);
};

// A source and a mirror of two bricks each. The tests run the parts of a round themselves.
class MirrorTransfer : public testing::Test {
 protected:
  using Tree = std::map<std::string, std::string>;

  MirrorTransfer() {
    fill("a");
    base_ = take(*source_, "base");
    const dht::NodePtr root = source_->root(), a = source_->lookup(root, "a", kRoot).value().node;
    fill("b");
    EXPECT_TRUE(source_->rename(a, "sub", root, "moved", 0, kRoot));
    EXPECT_TRUE(source_->unlink(a, "file0", kRoot));
    // The new file must not be written into the inode that file3 still has.
    EXPECT_TRUE(source_->unlink(a, "second", kRoot));
    write(source_->create(a, "second", 0600, O_RDWR, kRoot).value().file, 0, 100);
    EXPECT_TRUE(source_->link(source_->lookup(a, "file1", kRoot).value().node, root, "link", kRoot));
    write(source_->open(source_->lookup(a, "file2", kRoot).value().node, O_RDWR, kRoot).value(), 5'000, 100);
    goal_ = take(*source_, "goal");
  }

  static std::unique_ptr<dht::Volume> connect(Cluster& cluster, const Id& client = {}) {
    if (!cluster.map().options.contains(kSnapshotsOption))
      cluster.change_map([](dht::VolumeMap& map) { map.options[kSnapshotsOption] = "on"; });
    client::ClientOptions options;
    options.secret = servers_key();
    options.client = client;
    return dht::open_for_snapshots(cluster.map(), options).value();
  }
  static voldfs::Snapshot take(dht::Volume& volume, const std::string& name) {
    return dht::take_snapshot(volume, {.name = name, .has_timestamp = false}).value();
  }
  static dht::SnapshotReader reader(dht::Volume& volume, const voldfs::Snapshot& snapshot,
                                    dht::QueryChannel* channel = nullptr) {
    return {volume.components().topology, volume.components().rpc, SnapshotList(), snapshot, channel};
  }

  void write(const dht::OpenFilePtr& file, uint64_t offset, size_t size) {
    std::vector<std::byte> data(size);
    for (std::byte& byte : data) byte = std::byte(random_());
    EXPECT_TRUE(source_->write(file, offset, data, 0, kRoot));
    source_->release(file, kRoot);
    source_->tell_releases();
  }

  void fill(const std::string& name) {
    dht::NodePtr dir = source_->root();
    for (const std::string& each : {name, std::string("sub")}) {
      dir = source_->mkdir(dir, each, 0750, kRoot).value().node;
      for (int i = 0; i < 4; ++i) {
        const dht::Created made = source_->create(dir, "file" + std::to_string(i), 0640, O_RDWR, kRoot).value();
        write(made.file, i == 3 ? 3'000'000 : 0, 1 + random_() % 400'000);
        if (i == 3) {
          EXPECT_TRUE(source_->link(made.entry.node, dir, "second", kRoot));
        }
        if (i == 2) {
          EXPECT_TRUE(source_->setxattr(made.entry.node, "user.x", wire::bytes_of(i), 0, kRoot));
        }
      }
      EXPECT_TRUE(source_->symlink(dir, "up", "../..", kRoot));
    }
  }

  static void describe(const dht::SnapshotReader& snapshot, const dht::SnapshotObject& object, const std::string& path,
                       Tree& tree) {
    const wire::Attr& attr = object.attr;
    std::string& text = tree[path] =
        fmt::format("{:o} {}:{} {}.{}", attr.mode, attr.uid, attr.gid, attr.mtime, attr.mtime_ns);
    const dht::SnapshotXattrs xattrs = snapshot.xattrs(object, kRoot).value();
    for (const auto& [name, value] : xattrs) text += " " + name + "=" + dht::to_hex(encoding::as_text(value));
    if (object.type == wire::ObjectType::kSymlink) text += " " + snapshot.readlink(object, kRoot).value();
    if (object.type == wire::ObjectType::kFile) {
      const auto data = dht::read_chunk(snapshot, object, {0, attr.size}).value();
      text += fmt::format(" {} links {:x}", attr.nlink, std::hash<std::string_view>()(encoding::as_text(data)));
    }
    if (!object.is_directory()) return;
    const dht::SnapshotListing listing = snapshot.list(object, "", kRoot).value();
    for (const dht::SnapshotName& name : listing.names)
      describe(snapshot, snapshot.follow(object, name, kRoot).value(), path + "/" + name.name, tree);
  }

  static Tree describe(dht::Volume& volume, const voldfs::Snapshot& snapshot) {
    const dht::SnapshotReader at = reader(volume, snapshot);
    Tree tree;
    describe(at, at.directory(kRootId, kRoot).value(), "", tree);
    return tree;
  }

  Tree describe_mirror() {
    const voldfs::Snapshot now = take(*mirror_, "now");
    Tree tree = describe(*mirror_, now);
    EXPECT_TRUE(dht::delete_snapshot(*mirror_, now.name));
    return tree;
  }

  // Ends the transfer with ECANCELED at its cursor number `steps`. A lie can make a transfer endless.
  dht::Transfer::Options options_for(const dht::SnapshotReader& goal, const dht::SnapshotPair* changes, int steps) {
    steps_left_ = steps;
    return {*mirror_, goal, changes, false, 256 << 10, [this](const dht::Cursor& cursor, bool) -> Result<void> {
              cursor_ = cursor;
              return --steps_left_ > 0 ? Result<void>() : fail(ECANCELED);
            }};
  }

  int walk(const voldfs::Snapshot& goal, dht::QueryChannel& channel, int steps = 1'000, const dht::Cursor& start = {}) {
    const dht::SnapshotReader at = reader(*source_, goal, &channel);
    dht::Transfer transfer(options_for(at, nullptr, steps));
    const auto walked = dht::walk_tree(transfer, start, ".mirror-" + goal.name, nullptr);
    return walked ? 0 : walked.error().error.code;
  }

  bool apply_changes(dht::QueryChannel& channel, int steps = 1'000) {
    dht::SnapshotPair pair{reader(*source_, base_, &channel), reader(*source_, goal_, &channel)};
    dht::ProgressCounter counter{[](const dht::ProgressCounter&) { return true; }};
    const auto trees = pair.load_changed(1'000).and_then(
        [&] { return dht::changes_of_volume(pair, counter, dht::OtherLinks::kOneNameIfLinked); });
    dht::Transfer transfer(options_for(pair.newer, &pair, steps));
    return trees && dht::are_consistent(*trees) && dht::write_changed_names(transfer, *trees) &&
           dht::write_changed_objects(transfer, *trees, {});
  }

  // Makes the volume a mirror whose writer is a new client.
  std::unique_ptr<dht::Volume> become_writer() {
    const Id writer = wire::new_mirror_writer();
    EXPECT_TRUE(
        dht::create_mirror(*mirror_, {.servers = {"source"}, .key = Secret(32, 1)}, source_cluster_.map().volume));
    EXPECT_TRUE(dht::change_mirror_state(*mirror_, [&](dht::MirrorState& state) {
      state.writer = writer;
      return Explained<void>();
    }));
    return connect(mirror_cluster_, writer);
  }

  std::mt19937_64 random_{begin_with_seed()};
  Cluster source_cluster_{{.bricks = 2}}, mirror_cluster_{{.bricks = 2}};
  const std::unique_ptr<dht::Volume> source_ = connect(source_cluster_), mirror_ = connect(mirror_cluster_);
  dht::ParallelLoops loops_{32};
  // A worker's limit on memory does not fit this process, which also holds four bricks and may have a sanitizer.
  dht::SourceLink link_{source_->components().rpc, loops_, 0, UINT64_MAX};
  voldfs::Snapshot base_, goal_;
  dht::Cursor cursor_;
  int steps_left_ = 0;
};

TEST_F(MirrorTransfer, AWalkAndThenTheChanges_GiveTheSnapshotsOfTheSource) {
  ASSERT_EQ(walk(base_, link_), 0);
  EXPECT_EQ(describe_mirror(), describe(*source_, base_));
  ASSERT_TRUE(apply_changes(link_));
  EXPECT_EQ(describe_mirror(), describe(*source_, goal_));
}

TEST_F(MirrorTransfer, AWalkThatIsInterruptedAtEveryCursor_Ends_AndSendsTheDataOnce) {
  int interruptions = 0;
  for (dht::Cursor start; walk(goal_, link_, 2, start) == ECANCELED; start = cursor_) ASSERT_LT(++interruptions, 500);
  const uint64_t received = link_.bytes_received();
  EXPECT_GT(interruptions, 5);
  EXPECT_EQ(describe_mirror(), describe(*source_, goal_));
  EXPECT_LT(received, uint64_t{15} * 400'000 + static_cast<uint64_t>(interruptions) * 30'000);
}

TEST_F(MirrorTransfer, ALyingSource_CannotChangeTheMirrorsSnapshots_AndAWalkRepairsItsFiles) {
  ASSERT_EQ(walk(base_, link_), 0);
  const voldfs::Snapshot kept = take(*mirror_, "kept");
  const Tree expected = describe(*source_, base_);
  for (uint64_t trial = 0; trial < environment("VOLDFS_TRIALS", 8); ++trial) {
    LyingChannel liar(link_, random_(), 2 + random_() % 30);
    if (trial % 2 == 0) apply_changes(liar, 40);
    else walk(goal_, liar, 40);
    ASSERT_EQ(describe(*mirror_, kept), expected) << "trial " << trial;
    ASSERT_EQ(walk(base_, link_), 0) << "trial " << trial;
    ASSERT_EQ(describe_mirror(), expected) << "trial " << trial;
  }
  mirror_->tell_releases();
  EXPECT_EQ(mirror_cluster_.check(), "");
}

TEST_F(MirrorTransfer, AProcessAboveItsMemoryLimit_TakesNoMoreReplies_AndChangesNothing) {
  ASSERT_EQ(walk(base_, link_), 0);
  dht::SourceLink limited{source_->components().rpc, loops_, 0, 1 << 20};
  EXPECT_EQ(walk(goal_, limited), ENOMEM);
  EXPECT_EQ(limited.bytes_received(), 0U);
  EXPECT_EQ(describe_mirror(), describe(*source_, base_));
}

TEST_F(MirrorTransfer, OnlyTheCurrentWriter_ChangesAMirror_AndNoWriterAPromotedOne) {
  const auto mount = mirror_cluster_.mount();
  const auto makes = [&](dht::Volume& volume, const std::string& prefix) {
    std::vector<int> codes;
    for (const uint16_t brick : {1, 2})
      codes.push_back(
          code(volume.symlink(volume.root(), mirror_cluster_.name_at(brick, volume.root(), prefix), "x", kRoot)));
    return codes;
  };
  const std::vector<int> allowed{0, 0}, refused{EROFS, EROFS};
  const auto first = become_writer();
  EXPECT_EQ(makes(*first, "a"), allowed);
  EXPECT_EQ(makes(*mount, "b"), refused);
  EXPECT_FALSE(dht::take_snapshot(*mirror_, {.name = "own"}));

  const auto second = become_writer();
  EXPECT_EQ(makes(*first, "c"), refused);
  EXPECT_FALSE(dht::take_snapshot(*first, {.name = "late"}));
  EXPECT_EQ(makes(*second, "d"), allowed);

  ASSERT_TRUE(dht::delete_mirror(*mirror_, /*force=*/false));
  EXPECT_EQ(makes(*second, "e"), refused);
  EXPECT_EQ(makes(*mount, "f"), allowed);
}

}  // namespace
}  // namespace voldfs::test
