#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <memory>
#include <string>
#include <vector>

#include "tests/cluster/moving_volume.h"
#include "tests/lib/eventually.h"

// Opens that bring a file's content, and opens that are made ahead of a scan.
namespace voldfs::test {
namespace {

class SmallFiles : public testing::Test, public MovingVolume {
 protected:
  SmallFiles() : MovingVolume(1) {}

  // Each has its name as content. Returns the names as the reader lists them.
  std::vector<std::string> make_and_list(int count) {
    for (int i = 0; i < count; ++i) make_file(mount->root, "file " + std::to_string(i), "file " + std::to_string(i));
    volume().tell_releases();
    std::vector<std::string> names;
    const auto stream = reader_->open_directory(reader_->root(), kRoot).value();
    EXPECT_TRUE(reader_->read_directory(*stream, 0, 0, kRoot, [&](const dht::ListedEntry& listed) {
      if (listed.type == wire::ObjectType::kFile) names.push_back(listed.name);
      return true;
    }));
    return names;
  }
  dht::OpenFilePtr open(const std::string& name) {
    const dht::NodePtr node = reader_->lookup(reader_->root(), name, kRoot).value().node;
    return reader_->open(node, O_RDONLY | wire::kOpenWithContent, kRoot).value();
  }
  std::string read(const dht::OpenFilePtr& file) {
    std::string content(100, '\0');
    content.resize(reader_->read(file, 0, std::as_writable_bytes(std::span(content)), kRoot).value());
    return content;
  }
  static void rewrite(dht::Volume& by, const std::string& name) {
    const auto file = by.open(by.lookup(by.root(), name, kRoot).value().node, O_RDWR, kRoot).value();
    EXPECT_TRUE(by.write(file, 0, std::as_bytes(std::span("F", 1)), 0, kRoot));
    by.release(file, kRoot);
  }
  // Reads the first names, and waits until the next ones are open at the brick.
  void begin_scan(const std::vector<std::string>& names) {
    const auto opens = std::make_shared<std::atomic<size_t>>(0);
    reader_->components().rpc.before_request = [opens](uint16_t, const wire::Request& request) {
      *opens += request.header().op == static_cast<uint16_t>(wire::Op::kOpen);
      return Result<void>();
    };
    for (size_t i = 0; i < dht::Scans::kInOrderMin; ++i) ASSERT_EQ(read(open(names[i])), names[i]);
    ASSERT_TRUE(eventually([&] {
      return *opens == dht::Scans::kInOrderMin + dht::Scans::kAheadStep &&
             reader_->components().open_ahead.size() <= dht::Scans::kAheadStep;
    }));
  }
  time_t atime_on_disk(const std::string& name) const {
    struct stat found {};
    EXPECT_EQ(::stat((cluster.brick_path(1) / name).c_str(), &found), 0);
    return found.st_atime;
  }

  const std::unique_ptr<dht::Volume> reader_ = cluster.mount();
};

TEST_F(SmallFiles, Attributes_OfAFileThatIsOpenForReading_AreCachedUntilItChanges) {
  make_file(mount->root, "f", "");
  const auto file = open("f");
  {
    const RequestCount requests(*reader_);
    EXPECT_TRUE(reader_->lookup(reader_->root(), "f", kRoot));
    EXPECT_EQ(reader_->getattr(file->node(), file, kRoot).value().attr.size, 0U);
    EXPECT_EQ(requests.count(), 0);
  }
  rewrite(volume(), "f");
  EXPECT_EQ(reader_->getattr(file->node(), file, kRoot).value().attr.size, 1U);
}

TEST_F(SmallFiles, Open_BringsTheContent_AndOnlyAReadSetsTheTimeOfAccess) {
  ASSERT_TRUE(volume().setattr(make_file(mount->root, "f", "content"), nullptr, {}, wire::kSetAtime, kRoot));
  const auto file = open("f");
  EXPECT_EQ(atime_on_disk("f"), 0);
  const RequestCount requests(*reader_);
  EXPECT_EQ(read(file), "content");
  EXPECT_EQ(requests.count(), 0);
  EXPECT_TRUE(eventually([&] { return atime_on_disk("f") != 0; }));
}

TEST_F(SmallFiles, StatAfterARead_ShowsIt_AndATimeThatIsSetThenStays) {
  ASSERT_TRUE(volume().setattr(make_file(mount->root, "f", "content"), nullptr, {}, wire::kSetAtime, kRoot));
  const auto file = open("f");
  read(file);
  EXPECT_NE(reader_->getattr(file->node(), nullptr, kRoot).value().attr.atime, 0);
  read(open("f"));
  ASSERT_TRUE(reader_->setattr(file->node(), nullptr, {}, wire::kSetAtime, kRoot));
  EXPECT_FALSE(reader_->components().contents.has_unreported_read(*file->node()));
  EXPECT_EQ(atime_on_disk("f"), 0);
}

TEST_F(SmallFiles, ChangeAfterTheOpen_ByEitherMount_IsRead) {
  const auto names = make_and_list(2);
  for (const size_t i : {0, 1}) {
    const auto file = open(names[i]);
    rewrite(i == 0 ? volume() : *reader_, names[i]);
    EXPECT_EQ(read(file), "F" + names[i].substr(1));
  }
}

TEST_F(SmallFiles, Scan_FindsTheNextFileAtHand_AndUnusedOnesAreClosed) {
  const auto names = make_and_list(20);
  begin_scan(names);
  const RequestCount requests(*reader_);
  const auto file = open(names[3]);
  EXPECT_EQ(read(file), names[3]);
  EXPECT_EQ(reader_->getattr(file->node(), nullptr, kRoot).value().attr.size, names[3].size());
  EXPECT_EQ(requests.count(), 0);
  EXPECT_TRUE(eventually([&] { return reader_->components().open_ahead.size() == 0; }));
}

TEST_F(SmallFiles, ChangeAfterAnOpenAhead_ByEitherMount_IsRead) {
  const auto names = make_and_list(8);
  begin_scan(names);
  for (const size_t i : {3, 4}) {
    rewrite(i == 3 ? volume() : *reader_, names[i]);
    EXPECT_EQ(read(open(names[i])), "F" + names[i].substr(1));
  }
}

TEST_F(SmallFiles, RemovalInOrder_NeedsFewLookups) {
  const auto names = make_and_list(600);
  const RequestCount requests(*reader_);
  for (const std::string& name : names) {
    ASSERT_TRUE(reader_->lookup(reader_->root(), name, kRoot));
    ASSERT_TRUE(reader_->unlink(reader_->root(), name, kRoot));
  }
  EXPECT_LT(requests.count(), 720);
}

}  // namespace
}  // namespace voldfs::test
