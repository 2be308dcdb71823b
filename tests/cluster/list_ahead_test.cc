#include "dht/listing/list_ahead.h"

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "tests/cluster/moving_volume.h"
#include "tests/lib/eventually.h"

// What is fetched ahead of a process that walks a tree, and that it shows nothing old.
namespace voldfs::test {
namespace {

class ListAheadTest : public testing::Test, public MovingVolume {
 protected:
  using Sizes = std::map<std::string, uint64_t>;
  static constexpr size_t kNext = dht::ListAhead::kInOrderMin, kBeyond = kNext + dht::ListAhead::kAhead;

  ListAheadTest() : MovingVolume(2) {}

  static dht::NodePtr child(dht::Volume& by, const std::string& name) {
    return by.lookup(by.root(), name, kRoot).value().node;
  }
  // As the kernel does it: only the first page has attributes.
  std::vector<dht::ListedEntry> list(const dht::NodePtr& dir) {
    std::vector<dht::ListedEntry> entries;
    const auto stream = reader_->open_directory(dir, kRoot).value();
    uint64_t cookie = 0;
    for (const uint32_t attr_room : {4096, 0})
      EXPECT_TRUE(reader_->read_directory(*stream, cookie, attr_room, kRoot, [&](const dht::ListedEntry& listed) {
        if (!listed.name.starts_with('.')) entries.push_back(listed);
        cookie = listed.cookie;
        return true;
      }));
    return entries;
  }
  Sizes visit(size_t index) {
    const dht::NodePtr dir = child(*reader_, names_.at(index));
    Sizes sizes;
    for (const dht::ListedEntry& listed : list(dir))
      sizes[listed.name] =
          (listed.has_attr ? listed.entry : reader_->lookup(dir, listed.name, kRoot).value()).attr.size;
    return sizes;
  }
  // Visits the first subdirectories, and waits for what that fetches.
  void begin_walk(size_t visits = kNext) {
    for (size_t i = 0; i <= kBeyond; ++i) {
      const dht::NodePtr dir = mount->directory(mount->root, std::to_string(i));
      for (const char* name : {"a", "b"}) make_file(dir, name, "x");
      ASSERT_TRUE(volume().setattr(dir, nullptr, {}, wire::kSetAtime, kRoot));
    }
    volume().tell_releases();
    volume().components().backups.tell_all();  // or a late backup copy recalls what has been fetched
    for (const dht::ListedEntry& listed : list(reader_->root())) names_.push_back(listed.name);
    for (size_t i = 0; i < visits; ++i)
      for (const auto& listed : list(known_.emplace_back(child(*reader_, names_[i]))))
        known_.push_back(listed.entry.node);
    ASSERT_TRUE(eventually([&] { return reader_->components().list_ahead.is_idle(); }));
  }
  bool is_fetched(size_t index) { return reader_->nodes().find(child(volume(), names_.at(index))->id()) != nullptr; }
  int64_t atime_of(size_t index) {
    const auto fresh = cluster.mount();
    return fresh->lookup(fresh->root(), names_.at(index), kRoot).value().attr.atime;
  }
  static void truncate(dht::Volume& by, const dht::NodePtr& dir, const std::string& name) {
    EXPECT_TRUE(by.setattr(by.lookup(dir, name, kRoot).value().node, nullptr, {}, wire::kSetSize, kRoot));
  }

  const std::unique_ptr<dht::Volume> reader_ = cluster.mount();
  std::vector<std::string> names_;   // of the subdirectories, as listed
  std::vector<dht::NodePtr> known_;  // as the kernel keeps them
};

TEST_F(ListAheadTest, Walk_OnlyTheTimeOfAccessCostsARequest) {
  begin_walk();
  EXPECT_TRUE(is_fetched(kBeyond - 1));
  EXPECT_FALSE(is_fetched(kBeyond));
  EXPECT_EQ(atime_of(kNext), 0);
  const RequestCount requests(*reader_);
  EXPECT_EQ(visit(kNext), (Sizes{{"a", 1}, {"b", 1}}));
  EXPECT_EQ(requests.count(), 1);
  EXPECT_NE(atime_of(kNext), 0);
  EXPECT_TRUE(eventually([&] { return reader_->components().list_ahead.is_idle(); }));
}

TEST_F(ListAheadTest, OneSubdirectory_IsNoWalk) {
  begin_walk(1);
  EXPECT_FALSE(is_fetched(1));
}

TEST_F(ListAheadTest, ChangeAfterTheFetch_ByEitherMount_IsShown) {
  begin_walk();
  size_t next = kNext;
  for (dht::Volume* const by : {&volume(), reader_.get()}) {
    truncate(*by, child(*by, names_[next]), "a");
    EXPECT_EQ(visit(next++), (Sizes{{"a", 0}, {"b", 1}}));
    const dht::NodePtr dir = child(*by, names_[next]);
    ASSERT_TRUE(by->rename(dir, "a", dir, "c", 0, kRoot));
    EXPECT_EQ(visit(next++), (Sizes{{"b", 1}, {"c", 1}}));
    ASSERT_TRUE(by->rename(by->root(), names_[next], by->root(), names_[next] + " moved", 0, kRoot));
    EXPECT_EQ(code(reader_->lookup(reader_->root(), names_[next++], kRoot)), ENOENT);
  }
}

TEST_F(ListAheadTest, LookupsAfterALongListing_AskOnlyForWhatHasChanged) {
  for (int i = 0; i < 100; ++i) make_file(mount->root, std::to_string(i), "x");
  volume().tell_releases();
  const auto entries = list(reader_->root());
  ASSERT_EQ(entries.size(), 100U);
  ASSERT_FALSE(entries[98].has_attr);
  truncate(volume(), mount->root, entries[98].name);
  truncate(*reader_, reader_->root(), entries[99].name);
  const RequestCount requests(*reader_);
  for (size_t i = 0; i < entries.size(); ++i) {
    EXPECT_EQ(reader_->lookup(reader_->root(), entries[i].name, kRoot).value().attr.size, i < 98 ? 1U : 0U);
    EXPECT_EQ(requests.count() == 0, i < 98) << i;
  }
}

}  // namespace
}  // namespace voldfs::test
