#include <fcntl.h>
#include <gtest/gtest.h>

#include <future>
#include <set>

#include "tests/lib/cluster.h"
#include "tests/lib/embedded_replicas.h"
#include "tests/lib/eventually.h"

// What mounts have at a primary, they find at its successor.
namespace voldfs::test {
namespace {

enum class Succession : uint8_t { kKill, kStop };

class FailoverStateFault : public testing::TestWithParam<Succession> {
 protected:
  using Volume = dht::Volume;
  using File = dht::OpenFilePtr;

  void TearDown() override {
    one_.reset(), other_.reset();
    EXPECT_EQ(cluster_.check(), "");
  }

  void fail_over() {
    EmbeddedReplicas& set = cluster_.replicas(1);
    cluster_.restart(1);
    const size_t former = set.primary();
    if (GetParam() == Succession::kKill) set.kill(former);
    else set.stop(former);
    ASSERT_NE(set.primary(), former);
  }

  static File create(Volume& volume, const std::string& name, uint32_t flags = 0) {
    return volume.create(volume.root(), name, 0644, O_RDWR | O_CREAT | O_EXCL | flags, kRoot).value().file;
  }
  static File open(Volume& volume, const std::string& name) {
    return volume.open(volume.lookup(volume.root(), name, kRoot).value().node, O_RDWR, kRoot).value();
  }
  static int write(Volume& volume, const File& file, uint64_t offset, const std::string& data, uint32_t flags = 0) {
    const auto written = volume.write(file, offset, std::as_bytes(std::span(data)), flags, kRoot);
    return written && written->size != data.size() ? EMSGSIZE : code(written);
  }
  static std::string content(Volume& volume, const File& file) {
    std::string data(wire::kDataMax, '\0');
    data.resize(volume.read(file, 0, std::as_writable_bytes(std::span(data)), kRoot).value());
    return data;
  }
  static std::future<int> lock(Volume& volume, const File& file, wire::LockType type, uint64_t owner, bool waits) {
    const auto end = std::make_shared<std::promise<int>>();
    std::future<int> result = end->get_future();
    volume.lock(file, {wire::LockKind::kPosix, type, owner, 0, INT64_MAX, 1}, waits, kRoot, volume.next_ticket(),
                [end](int error) { end->set_value(error); });
    return result;
  }
  // At most `count` names behind `cookie`. Returns the cookie of the last.
  uint64_t list(dht::DirStream& stream, uint64_t cookie, size_t count, std::multiset<std::string>& names) {
    EXPECT_TRUE(other_->read_directory(stream, cookie, 0, kRoot, [&](const dht::ListedEntry& entry) {
      if (count == 0) return false;
      --count, cookie = entry.cookie;
      names.insert(entry.name);
      return true;
    }));
    return cookie;
  }

  Cluster cluster_{{.bricks = 1,
                    .grace_ms = 60'000,
                    .down_timeout_ms = 60'000,
                    .lease_ms = 60'000,
                    .replicas = Replicas::kThree,
                    .election_timeout_ms = 1'000}};
  std::unique_ptr<Volume> one_ = cluster_.mount(), other_ = cluster_.mount();
};

TEST_P(FailoverStateFault, OpenFilesLocksAndWaits_Stay) {
  using enum wire::LockType;
  const File held = create(*one_, "locked"), wanted = open(*other_, "locked");
  const std::vector<File> files{held, create(*one_, "unlinked"), create(*one_, "renamed"), create(*one_, "replaced"),
                                one_->tmpfile(one_->root(), 0600, O_RDWR, kRoot).value().file};
  for (size_t i = 0; i < files.size(); ++i) ASSERT_EQ(write(*one_, files[i], 0, std::to_string(i)), 0);
  ASSERT_TRUE(other_->unlink(other_->root(), "unlinked", kRoot));
  ASSERT_TRUE(other_->rename(other_->root(), "renamed", other_->root(), "replaced", 0, kRoot));
  ASSERT_EQ(lock(*one_, held, kWrite, 1, false).get(), 0);
  std::future<int> wait = lock(*other_, wanted, kWrite, 2, true);

  fail_over();
  EXPECT_EQ(lock(*other_, wanted, kRead, 3, false).get(), EAGAIN);
  EXPECT_EQ(wait.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
  EXPECT_EQ(lock(*one_, held, kUnlock, 1, false).get(), 0);
  EXPECT_EQ(wait.get(), 0);
  for (size_t i = 0; i < files.size(); ++i) {
    EXPECT_EQ(write(*one_, files[i], 1, " more"), 0);
    EXPECT_EQ(code(one_->fsync(files[i], false, kRoot)), 0);
    EXPECT_EQ(content(*one_, files[i]), std::to_string(i) + " more");
    one_->release(files[i], kRoot);
  }
  one_->tell_releases();
  EXPECT_TRUE(eventually([&] { return std::filesystem::is_empty(cluster_.brick_path(1) / ".voldfs/open"); }));
}

TEST_P(FailoverStateFault, UnansweredChanges_HappenOnce) {
  const dht::NodePtr root = one_->root();
  const File log = create(*one_, "log"), gathered = create(*one_, "gathered", wire::kOpenGather);
  for (const char* name : {"old", "doomed"}) one_->release(create(*one_, name), kRoot);
  const std::string record(700'000, 'r');  // several updates
  server::Faults& faults = cluster_.brick(1).faults();
  std::vector<std::future<int>> results;
  const auto leave_unanswered = [&](wire::Op op, auto change) {
    faults.dial(op).hold_after = 1;
    results.push_back(std::async(std::launch::async, change));
    EXPECT_TRUE(eventually([&] { return faults.held == results.size(); }));
  };
  leave_unanswered(wire::Op::kWrite, [&] { return write(*one_, log, 0, record, wire::kIoAppend); });
  leave_unanswered(wire::Op::kCreate, [&] { return write(*one_, create(*one_, "made"), 0, "data"); });
  leave_unanswered(wire::Op::kMkdir, [&] { return code(one_->mkdir(root, "dir", 0755, kRoot)); });
  leave_unanswered(wire::Op::kRename, [&] { return code(one_->rename(root, "old", root, "new", 0, kRoot)); });
  leave_unanswered(wire::Op::kUnlink, [&] { return code(one_->unlink(root, "doomed", kRoot)); });
  faults.dial(wire::Op::kWriteBack).error = wire::kSlotBusy;  // no batch reaches this primary's disk
  EXPECT_EQ(write(*one_, gathered, 0, "gathered", wire::kIoGather), 0);

  fail_over();
  EXPECT_EQ(content(*other_, open(*other_, "gathered")), "gathered");
  EXPECT_EQ(code(one_->flush(gathered)), 0);
  for (std::future<int>& result : results) EXPECT_EQ(result.get(), 0);
  EXPECT_TRUE(content(*other_, open(*other_, "log")) == record);
  std::multiset<std::string> names;
  list(*other_->open_directory(other_->root(), kRoot).value(), 0, SIZE_MAX, names);
  EXPECT_EQ(names, (std::multiset<std::string>{".", "..", "dir", "gathered", "log", "made", "new"}));
}

using FailoverStateFaultSlow = FailoverStateFault;

TEST_P(FailoverStateFaultSlow, Listing_HasEachNameOnce) {
  std::multiset<std::string> made{".", ".."}, names;
  while (made.size() < 1500)
    one_->release(create(*one_, *made.insert(std::string(200, 'n') + std::to_string(made.size()))), kRoot);
  const auto stream = other_->open_directory(other_->root(), kRoot).value();
  const uint64_t cookie = list(*stream, 0, 100, names);
  fail_over();
  list(*stream, cookie, SIZE_MAX, names);
  EXPECT_TRUE(names == made) << names.size();
}

TEST_P(FailoverStateFaultSlow, BusyWriters_LoseAndRepeatNothing) {
  const File shared = create(*one_, "log");
  std::atomic<bool> is_over = false;
  std::atomic<int> appends = 0;
  // Returns the lines that it has appended.
  const auto append = [&](Volume* volume, const File& file, char mark) {
    std::string lines;
    while (!is_over && lines.size() < wire::kDataMax / 3) {
      const std::string line = mark + std::to_string(appends++) + '\n';
      EXPECT_EQ(write(*volume, file, 0, line, wire::kIoAppend | wire::kIoGather), 0);
      lines += line;
      EXPECT_EQ(code(volume->write_back(file, kRoot)), 0);
    }
    return lines;
  };
  auto first = std::async(std::launch::async, append, one_.get(), shared, 'a');
  auto second = std::async(std::launch::async, append, other_.get(), open(*other_, "log"), 'b');
  auto alone = std::async(std::launch::async, append, one_.get(), create(*one_, "own", wire::kOpenGather), 'c');
  for (int round = 0; round < 4; ++round) fail_over();
  is_over = true;
  const std::map<char, std::string> written{{'a', first.get()}, {'b', second.get()}, {'c', alone.get()}};

  std::map<char, std::string> found;
  std::istringstream text(content(*one_, shared) + content(*other_, open(*other_, "own")));
  for (std::string line; std::getline(text, line);) found[line.at(0)] += line + '\n';
  EXPECT_TRUE(found == written) << appends << " appends";
}

std::string succession_name(const testing::TestParamInfo<Succession>& info) {
  return info.param == Succession::kKill ? "Killed" : "Stopped";
}
INSTANTIATE_TEST_SUITE_P(Primary, FailoverStateFault, testing::Values(Succession::kKill, Succession::kStop),
                         succession_name);
INSTANTIATE_TEST_SUITE_P(Primary, FailoverStateFaultSlow, testing::Values(Succession::kKill, Succession::kStop),
                         succession_name);

}  // namespace
}  // namespace voldfs::test
