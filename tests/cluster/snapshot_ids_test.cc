#include <fcntl.h>
#include <gmock/gmock.h>

#include "brick/client/secret_source.h"
#include "brick/wire/steps.h"
#include "dht/names/transaction.h"
#include "dht/restore/restore.h"
#include "dht/snapshot/control.h"
#include "dht/snapshot/reader.h"
#include "tests/lib/cluster.h"
#include "tests/lib/eventually.h"
#include "tests/lib/servers_key.h"

// A client that proposes the id of an old file or directory for a new one.
namespace voldfs::test {
namespace {

// Brick 1 has a file and a directory, which are in a snapshot.
class SnapshotIds : public testing::TestWithParam<Replicas> {
 protected:
  SnapshotIds() {
    file_ = client_->mknod(root_, file_name_, S_IFREG | 0644, 0, kRoot).value().node;
    dir_ = client_->mkdir(root_, dir_name_, 0755, kRoot).value().node;
    write(file_, "old");
    cluster_.change_map([](dht::VolumeMap& map) { map.options[kSnapshotsOption] = "on"; });
    EXPECT_TRUE(eventually([&] { return client_->map()->version == cluster_.map().version; }));
    snapshot_ = take();
  }

  std::unique_ptr<dht::Volume> server() const {
    client::ClientOptions options;
    options.secret = servers_key();
    return dht::open_for_snapshots(cluster_.map(), options).value();
  }
  voldfs::Snapshot take() const { return dht::take_snapshot(*server(), {.name = Id::random().hex()}).value(); }
  void write(const dht::NodePtr& node, std::string_view text) {
    const auto file = client_->open(node, O_WRONLY, kRoot).value();
    EXPECT_TRUE(client_->write(file, 0, std::as_bytes(std::span(text)), 0, kRoot));
    EXPECT_TRUE(client_->flush(file));
    client_->release(file, kRoot);
  }
  std::string new_name() const { return cluster_.name_at(1, root_, Id::random().hex()); }
  Result<wire::Reply> ask(const wire::Request& request) { return client_->components().rpc.call(1, request, kRoot); }
  Result<Id> id_made_by(const wire::Request& request) {
    return ask(request).map([](const wire::Reply& reply) { return reply.body<wire::EntryBody>().value().object.id; });
  }
  Result<Id> make_file(const Id& id, const std::string& name) {
    return id_made_by(wire::Request(wire::Op::kMknod, wire::MakeBody{kInRoot, id, S_IFREG, 0, 0}, name));
  }
  Result<Id> make_directory(const Id& id, const std::string& name) {
    wire::MkdirBody body{};
    body.dir = kInRoot, body.record = dir_->record(), body.record.id = id, body.mode = 0700;
    return id_made_by(wire::Request(wire::Op::kMkdir, body, name));
  }

  void expect_snapshot_unchanged() {
    const dht::SnapshotReader reader(client_->components().topology, client_->components().rpc, {}, snapshot_);
    const auto root = reader.directory(kRootId, kRoot).value();
    const auto file = reader.lookup(root, file_name_, kRoot), dir = reader.lookup(root, dir_name_, kRoot);
    ASSERT_EQ(code(file), 0);
    ASSERT_EQ(code(dir), 0);
    EXPECT_EQ(file->attr.mode, S_IFREG | 0644U);
    EXPECT_EQ(dir->attr.mode, S_IFDIR | 0755U);
    std::string text(3, ' ');
    EXPECT_EQ(code(reader.read(*file, 0, std::as_writable_bytes(std::span(text)), kRoot)), 0);
    EXPECT_EQ(text, "old");
  }

  static constexpr wire::DirRef kInRoot{kRootId, 0, wire::kAnyEpoch, 0};
  Cluster cluster_{{.replicas = GetParam()}};
  const std::unique_ptr<dht::Volume> client_ = cluster_.mount();
  const dht::NodePtr root_ = client_->root();
  const std::string file_name_ = new_name(), dir_name_ = new_name();
  dht::NodePtr file_, dir_;
  voldfs::Snapshot snapshot_;
};

TEST_P(SnapshotIds, NewFile_WithAnOldId_GetsAnotherInTheSameBucket) {
  for (const Id& old : {file_->id(), dir_->id()}) {
    const wire::CreateBody file{kInRoot, old, 0600, O_RDWR | O_EXCL};
    const wire::MakeBody link{kInRoot, old, S_IFLNK | 0777, 0, 0};
    for (const Result<Id>& id :
         {make_file(old, new_name()), id_made_by(wire::Request(wire::Op::kCreate, file, new_name())),
          id_made_by(wire::Request(wire::Op::kTmpfile, file)),
          id_made_by(wire::Request(wire::Op::kSymlink, link, new_name(), "target"))}) {
      EXPECT_NE(id.value(), old);
      EXPECT_EQ(id.value().bytes[0], old.bytes[0]);
    }
  }
  write(file_, "new");
  expect_snapshot_unchanged();
}

TEST_P(SnapshotIds, NewDirectory_WithAnOldId_ChangesNoSnapshot) {
  EXPECT_EQ(code(make_directory(dir_->id(), new_name())), EEXIST);
  ASSERT_TRUE(client_->rename(root_, file_name_, root_, new_name(), 0, kRoot));
  ASSERT_EQ(make_directory(file_->id(), file_name_).value(), file_->id());
  expect_snapshot_unchanged();
  const auto refused = dht::restore_snapshot(*server(), snapshot_, {.undo_name = "undo"});
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error(), testing::HasSubstr("has the same internal ID as a file"));
  take();
  const auto other = cluster_.mount();
  ASSERT_EQ(code(other->rmdir(other->root(), file_name_, kRoot)), 0);
  write(file_, "new");
  expect_snapshot_unchanged();
  ASSERT_TRUE(
      eventually([&] { return dht::restore_snapshot(*server(), snapshot_, {.undo_name = "undo"}).has_value(); }));
  snapshot_ = take();
  expect_snapshot_unchanged();
}

TEST_P(SnapshotIds, ReservedId_ServesForOneFile) {
  const Id id = ask(wire::Request(wire::Op::kReserveId, file_->id())).value().body<Id>().value();
  EXPECT_EQ(code(make_file(id, file_name_)), EEXIST);
  EXPECT_EQ(make_file(id, new_name()).value(), id);
  EXPECT_EQ(code(make_file(id, new_name())), EBUSY);
}

TEST_P(SnapshotIds, FileOfAFullBrick_IsPlacedElsewhere_EvenIfItsReservationIsLost) {
  cluster_.fail_operation(1, wire::Op::kMknod, ENOSPC);
  int placements = 0;
  const auto other = cluster_.mount();
  client_->components().rpc.before_request = [&](uint16_t, const wire::Request& request) {
    if (static_cast<wire::Op>(request.header().op) != wire::Op::kTxnPrepare || ++placements > 1) return Result<void>();
    for (int count = 0; count < 1024; ++count)
      EXPECT_TRUE(other->components().rpc.call(2, wire::Request(wire::Op::kReserveId, Id{}), kRoot));
    return Result<void>();
  };
  const std::string name = new_name();
  const auto made = client_->mknod(root_, name, S_IFREG | 0644, 0, kRoot).value().node;
  EXPECT_EQ(placements, 2);
  EXPECT_EQ(made->location().brick, 2);
  EXPECT_EQ(other->lookup(other->root(), name, kRoot).value().node->id(), made->id());
  EXPECT_EQ(cluster_.check(), "");
}

INSTANTIATE_TEST_SUITE_P(Plain, SnapshotIds, testing::Values(Replicas::kNone));
INSTANTIATE_TEST_SUITE_P(Replicated, SnapshotIds, testing::Values(Replicas::kThree));

TEST(SnapshotsTurnedOn, PlacementWithAnIdOfTheMount_IsNeitherPreparedNorCommitted) {
  Cluster cluster({});
  const auto client = cluster.mount();
  wire::Link file{};
  file.brick = cluster.map().brick(2)->id, file.object = Id::random(), file.type = wire::ObjectType::kFile;
  const auto placement = [&](const std::string& prefix) {
    return dht::Transaction(client->components().names, wire::TxnKind::kPlace, client->root(),
                            cluster.name_at(1, client->root(), prefix), file, kRoot);
  };
  dht::Transaction early = placement("early");
  ASSERT_TRUE(early.prepare());
  cluster.change_map([](dht::VolumeMap& map) { map.options[kSnapshotsOption] = "on"; });
  EXPECT_EQ(code(early.commit()), ENOSPC);
  EXPECT_EQ(code(placement("late").prepare()), ENOSPC);
}

TEST(SnapshotsTurnedOn, ConnectedMover_IsRefusedUntilItHasTheKey) {
  struct LateKey : client::SecretSource {
    std::vector<Secret> candidates(const Id& /*brick*/) const override { return {is_there ? servers_key() : secret}; }
    Secret secret;
    std::atomic<bool> is_there = false;
  };
  Cluster cluster({});
  const auto key = std::make_shared<LateKey>();
  key->secret = cluster.secret();
  dht::VolumeOptions options;
  options.client.use_unix_sockets = false, options.client.secret_source = key;
  options.client.client = wire::client_without_cache();
  options.on_brick_down = client::OnBrickDown::kError;
  const auto mover = dht::Volume::open(cluster.map(), cluster.secret(), options, 30'000).value();
  wire::MoverBody body{};
  body.coordinator = 2;
  const auto move = [&] { return code(mover->components().rpc.call(1, wire::Request(wire::Op::kMover, body), kRoot)); };
  EXPECT_EQ(move(), 0);
  cluster.change_map([](dht::VolumeMap& map) { map.options[kSnapshotsOption] = "on"; });
  for (int tries = 0; tries < 3; ++tries) EXPECT_EQ(move(), ESTALE);
  key->is_there = true;
  EXPECT_TRUE(eventually([&] { return move() == 0; }));
}

}  // namespace
}  // namespace voldfs::test
