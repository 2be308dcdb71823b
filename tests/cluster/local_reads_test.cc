#include <fcntl.h>
#include <gtest/gtest.h>

#include <fstream>
#include <future>
#include <random>

#include "brick/client/copy_client.h"
#include "dht/map/brick_address.h"
#include "tests/lib/embedded_replicas.h"
#include "tests/lib/eventually.h"
#include "tests/lib/movers.h"
#include "tests/lib/seed.h"

// A mount beside a secondary reads one file, which another mount writes.
namespace voldfs::test {
namespace {

class LocalReadsFault : public testing::Test {
 protected:
  static constexpr size_t kBeside = 1;

  void SetUp() override {
    ASSERT_TRUE(set().await_swept());
    ASSERT_NE(set().primary(), kBeside);
    reader_->components().local_reads.is_on_this_host = [id = set().entries()[kBeside].id](const ReplicaEntry& each) {
      return each.id == id;
    };
    written_ = writer_->create(writer_->root(), "file", 0644, O_RDWR, kRoot).value().file;
    write(*writer_, written_, "first");
    read_ = reader_->open(reader_->lookup(reader_->root(), "file", kRoot).value().node, O_RDWR, kRoot).value();
    ASSERT_TRUE(comes_to_read_locally("first"));
  }

  EmbeddedReplicas& set() { return cluster_.replicas(1); }
  // The mtime stays, so that it does not give an old copy away.
  static void write(dht::Volume& volume, const dht::OpenFilePtr& file, std::string_view text) {
    EXPECT_EQ(code(volume.write(file, 0, std::as_bytes(std::span(text)), 0, kRoot)), 0);
    EXPECT_EQ(code(volume.setattr(file->node(), file, {}, wire::kSetMtime, kRoot)), 0);
  }
  std::string read(uint64_t offset = 0, size_t bytes = size_t{64} << 10) {
    std::string text(bytes, '\0');
    const auto size = reader_->read(read_, offset, std::as_writable_bytes(std::span(text)), kRoot);
    return size ? text.substr(0, *size) : "error " + std::to_string(code(size));
  }
  bool reads_locally(const std::string& expected) {
    const RequestCount requests(*reader_);
    EXPECT_EQ(read(), expected);
    return requests.count() == 0;
  }
  bool comes_to_read_locally(const std::string& expected) {
    return eventually([&] { return reads_locally(expected); });
  }

  Result<wire::CopyVersion> ask_for_grant() {
    const auto at = read_->address();
    const wire::Request request(wire::Op::kRead, wire::IoBody{at.object, at.open, wire::kIoReadGrant, 0, 0, 0});
    return reader_->components().rpc.call(at.brick, request, kRoot).value().body<wire::CopyVersion>();
  }
  Result<size_t> read_copy(const wire::CopyVersion& version, size_t replica = kBeside, uint64_t offset = 0) {
    client::CopyClient copy(dht::address_of(*cluster_.map().brick(1)).of_replica(replica),
                            reader_->components().topology.client_options());
    std::array<std::byte, 100> bytes{};
    return copy.read(version, offset, bytes);
  }
  void change_copy(size_t replica, const char* text, bool keeps_mtime) {
    set().expect_damage();
    const std::filesystem::path file = set().path(replica) / "file";
    const auto mtime = std::filesystem::last_write_time(file);
    std::fstream(file, std::ios::in | std::ios::out) << text;
    if (keeps_mtime) std::filesystem::last_write_time(file, mtime);
  }

  Cluster cluster_{{.bricks = 1, .down_timeout_ms = 60'000, .replicas = Replicas::kThree}};
  const std::unique_ptr<dht::Volume> writer_ = cluster_.mount(), reader_ = cluster_.mount();
  dht::OpenFilePtr written_, read_;
};

TEST_F(LocalReadsFault, EachKindOfChange_ByEitherMount_TakesTheNextReadToThePrimary) {
  for (const bool is_own : {false, true}) {
    dht::Volume& volume = is_own ? *reader_ : *writer_;
    const dht::OpenFilePtr& file = is_own ? read_ : written_;
    const auto expect_recalled = [&](int error, const std::string& content) {
      EXPECT_EQ(error, 0);
      EXPECT_EQ(code(volume.setattr(file->node(), file, {}, wire::kSetMtime, kRoot)), 0);
      EXPECT_FALSE(reads_locally(content));
      EXPECT_TRUE(comes_to_read_locally(content));
    };
    expect_recalled(code(volume.write(file, 0, std::as_bytes(std::span("other", 5)), 0, kRoot)), "other");
    expect_recalled(code(volume.copy_range(file, 0, file, 3, 2, kRoot)), "othot");
    expect_recalled(code(volume.fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 5, kRoot)),
                    std::string(5, '\0'));
    expect_recalled(code(volume.open(file->node(), O_WRONLY | O_TRUNC, kRoot)), "");
  }
}

TEST_F(LocalReadsFault, OwnWrite_UnderWayOrDone_OnlyItsBytesAreReadAtThePrimary) {
  server::Faults& faults = cluster_.brick(1).faults();
  const auto requests_to_read = [&](uint64_t offset, const std::string& expected) {
    const RequestCount requests(*reader_);
    EXPECT_EQ(read(offset, expected.size()), expected);
    return requests.count();
  };
  const dht::OpenFilePtr other = reader_->open(read_->node(), O_RDWR, kRoot).value();
  faults.dial(wire::Op::kWrite).hold_before = 1;
  auto writing = std::async(std::launch::async,
                            [&] { return reader_->write(other, 3, std::as_bytes(std::span("med", 3)), 0, kRoot); });
  EXPECT_TRUE(eventually([&] { return faults.held == 1; }));
  EXPECT_EQ(requests_to_read(0, "fir"), 0U);
  EXPECT_EQ(requests_to_read(2, "rs"), 1U);
  EXPECT_TRUE(ask_for_grant());
  faults.release = true;
  EXPECT_TRUE(writing.get());
  EXPECT_EQ(requests_to_read(0, "fir"), 0U);
  EXPECT_EQ(requests_to_read(2, "rm"), 1U);
  EXPECT_TRUE(comes_to_read_locally("firmed"));
}

TEST_F(LocalReadsFault, OwnWrite_GivenUp_NoGrantIsAskedForUntilItsSlotIsFenced) {
  server::Faults& faults = cluster_.brick(1).faults();
  const dht::OpenFilePtr other = reader_->open(read_->node(), O_RDWR, kRoot).value();
  faults.dial(wire::Op::kWrite).hold_after = 1;
  faults.dial(wire::Op::kRelease).cut_before = UINT32_MAX;
  auto writing = std::async(std::launch::async,
                            [&] { return reader_->write(other, 0, std::as_bytes(std::span("later", 5)), 0, kRoot); });
  EXPECT_TRUE(eventually([&] { return faults.held == 1; }));
  other->set_lock_lost();  // so it is not sent again
  faults.release = true;
  EXPECT_EQ(code(writing.get()), EIO);
  EXPECT_FALSE(eventually([&] { return reads_locally("later"); }, std::chrono::milliseconds(400)));
  faults.dial(wire::Op::kRelease).cut_before = 0;
  EXPECT_TRUE(comes_to_read_locally("later"));
}

// Each read follows a write, so none would be local if the mount's own writes ended its grant. The share of local reads
// is not asserted, because it depends on how many rounds fit into the pause between two grants.
TEST_F(LocalReadsFault, OwnRandomWritesAndAppends_ReadsMatchTheModel_AndStayLocal) {
  writer_->release(written_, kRoot);
  writer_->tell_releases();
  std::mt19937_64 random(begin_with_seed());
  std::string model(200'000, '.');
  write(*reader_, read_, model);
  constexpr size_t kLocalReads = 700, kRoundsMax = 50'000;
  size_t local = 0;
  for (size_t round = 0; local < kLocalReads && round < kRoundsMax; ++round) {
    const uint32_t flags = (random() % 8 == 0 ? wire::kIoAppend : 0) | (random() % 4 != 0 ? wire::kIoGather : 0);
    const std::string data(1 + random() % 300, static_cast<char>('a' + random() % 26));
    const size_t offset = random() % model.size(), at = flags & wire::kIoAppend ? model.size() : offset;
    ASSERT_TRUE(reader_->write(read_, offset, std::as_bytes(std::span(data)), flags, kRoot));
    ASSERT_TRUE(reader_->write_back(read_, kRoot));
    model.replace(at, data.size(), data);
    const size_t from = random() % 10 == 0 ? at : random() % model.size(), size = 1 + random() % 600;
    const RequestCount requests(*reader_);
    ASSERT_EQ(read(from, size), model.substr(from, size)) << "round " << round;
    if (requests.count() == 0) ++local;
  }
  EXPECT_EQ(local, kLocalReads);
}

TEST_F(LocalReadsFault, OwnGatheredWrite_IsRead) {
  writer_->release(written_, kRoot);
  writer_->tell_releases();
  for (const std::string text :
       {"asks for the write grant", "is gathered under that grant", "and so is this one, the last"}) {
    ASSERT_TRUE(reader_->write(read_, 0, std::as_bytes(std::span(text)), wire::kIoGather, kRoot));
    EXPECT_TRUE(comes_to_read_locally(text));
  }
}

TEST_F(LocalReadsFault, Write_HasRecalledBeforeItBegins_AndNothingIsGrantedUntilItEnds) {
  server::Faults& faults = cluster_.brick(1).faults();
  faults.dial(wire::Op::kWrite).hold_before = 1;
  auto writing = std::async(std::launch::async, [this] { write(*writer_, written_, "later"); });
  EXPECT_TRUE(eventually([&] { return faults.held == 1; }));
  EXPECT_FALSE(reads_locally("first"));
  EXPECT_FALSE(ask_for_grant());
  faults.release = true;
  writing.get();
  EXPECT_TRUE(comes_to_read_locally("later"));
}

TEST_F(LocalReadsFault, Secondary_ServesOnlyTheVersionThatItHas) {
  const wire::CopyVersion granted = ask_for_grant().value();
  EXPECT_EQ(read_copy(granted), 5U);
  EXPECT_EQ(read_copy(granted, kBeside, UINT64_MAX), 0U);
  EXPECT_EQ(code(read_copy(granted, set().primary())), ESTALE);
  using Version = wire::CopyVersion;
  for (const auto field : {&Version::index, &Version::term, &Version::size, &Version::key_serial, &Version::key_term}) {
    Version other = granted;
    other.*field += 1'000;
    EXPECT_EQ(code(read_copy(other)), ESTALE);
  }
  Version foreign = granted;
  foreign.file = Id::random();
  EXPECT_EQ(code(read_copy(foreign)), ESTALE);
}

TEST_F(LocalReadsFault, RejectedAddress_ReadsNothing) {
  const wire::CopyVersion granted = ask_for_grant().value();
  cluster_.change_map([](dht::VolumeMap& map) { map.options["auth.reject"] = "127.0.0.1"; });
  EXPECT_TRUE(eventually([&] { return code(read_copy(granted)) == EACCES; }));
}

TEST_F(LocalReadsFault, Copy_ChangedByAnotherProgram_IsNotRead) {
  change_copy(kBeside, "wrong", false);
  EXPECT_FALSE(reads_locally("first"));
}

TEST_F(LocalReadsFault, Copies_InDoubt_AreNeitherGrantedNorRead) {
  const wire::CopyVersion granted = ask_for_grant().value();
  change_copy(kBeside, "wrong", true);
  change_copy(2, "worse", true);
  change_copy(set().primary(), "first", true);  // an untouched copy would win
  ASSERT_EQ(cluster_.command(1, set().primary(), {{"command", "verify"}}).value("error", ""), "");
  EXPECT_TRUE(eventually([&] { return code(read_copy(granted)) == ESTALE && !ask_for_grant(); }));
  EXPECT_FALSE(reads_locally("first"));
}

TEST_F(LocalReadsFault, RottenCopy_OnceOutvoted_MountsLearnThatTheirPagesAreOld) {
  reader_->release(read_, kRoot);
  const dht::NodePtr node = std::exchange(read_, nullptr)->node();
  const auto attr = [&] { return reader_->getattr(node, nullptr, kRoot).value().attr; };
  const wire::Attr before = attr();
  change_copy(kBeside, "wrong", true);
  ASSERT_EQ(cluster_.command(1, set().primary(), {{"command", "verify"}}).value("error", ""), "");
  EXPECT_TRUE(eventually([&] { return attr().ctime != before.ctime || attr().ctime_ns != before.ctime_ns; }));
  EXPECT_EQ(attr().mtime, before.mtime);
  read_ = reader_->open(node, O_RDWR, kRoot).value();
  EXPECT_TRUE(eventually([&] { return reads_locally("first"); }));
}

TEST_F(LocalReadsFault, Secondary_Killed_ThePrimaryServes) {
  set().kill(kBeside);
  EXPECT_FALSE(reads_locally("first"));
}

TEST_F(LocalReadsFault, NewPrimary_GivesANewGrant_AlsoForAFileWithoutAName) {
  ASSERT_TRUE(writer_->unlink(writer_->root(), "file", kRoot));
  const nlohmann::json command = {{"command", "hand-over"}, {"to", set().entries()[2].id.uuid()}};
  ASSERT_EQ(cluster_.command(1, set().primary(), command).value("error", ""), "");
  write(*writer_, written_, "later");
  EXPECT_TRUE(comes_to_read_locally("later"));
}

TEST_F(LocalReadsFault, Move_EndsTheGrant) {
  const uint16_t target = cluster_.add_brick();
  start_reshuffle(cluster_, {0, 1});
  ASSERT_EQ(SteppedMovers(cluster_).finish(), "");
  write(*writer_, written_, "later");
  EXPECT_EQ(read(), "later");
  EXPECT_EQ(read_->brick(), target);
}

TEST_F(LocalReadsFault, OpenForReading_WhoseReplyIsLost_LeavesNoSecondOpen) {
  cluster_.brick(1).faults().dial(wire::Op::kOpen).cut_after = 2;
  const dht::OpenFilePtr again = reader_->open(read_->node(), O_RDONLY, kRoot).value();
  ASSERT_TRUE(writer_->unlink(writer_->root(), "file", kRoot));
  const std::filesystem::path nameless = cluster_.brick_path(1) / ".voldfs/open";
  writer_->release(written_, kRoot);
  reader_->release(read_, kRoot);
  EXPECT_FALSE(std::filesystem::is_empty(nameless));
  reader_->release(again, kRoot);
  EXPECT_TRUE(eventually([&] { return std::filesystem::is_empty(nameless); }));
}

}  // namespace
}  // namespace voldfs::test
