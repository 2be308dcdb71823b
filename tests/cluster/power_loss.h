#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "brick/store/disk/attributes/record.h"
#include "dht/repair/housework.h"
#include "tests/lib/check.h"
#include "tests/lib/cluster.h"
#include "tests/lib/mount.h"
#include "tests/lib/scrubs.h"

// One host loses its power, and its brick the last that it has done; the other bricks keep theirs. What the journal of
// the brick's file system would have lost is taken back by hand.
namespace voldfs::test {

namespace fs = std::filesystem;
inline constexpr int kDeadlineMs = 10'000;

class PowerLossFault : public testing::Test {
 public:
  explicit PowerLossFault(size_t bricks = 2) : cluster_({.bricks = bricks}) {}

 protected:
  using Names = std::set<std::string>;

  std::string at(uint16_t ordinal, const std::string& prefix = "n") const {
    return cluster_.name_at(ordinal, volume_->root(), prefix);
  }
  fs::path path(uint16_t ordinal, const std::string& name) const { return cluster_.brick_path(ordinal) / name; }

  // Its content is its first name.
  void make_file(const dht::NodePtr& dir, const std::string& name) {
    auto made = volume_->create(dir, name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
    ASSERT_EQ(code(made), 0) << name;
    EXPECT_EQ(code(volume_->write(made->file, 0, std::as_bytes(std::span(name)), 0, kRoot)), 0);
    volume_->release(made->file, kRoot);
  }
  std::string content(const std::string& name) {
    auto found = volume_->lookup(volume_->root(), name, kRoot);
    if (!found) return "error " + std::to_string(code(found));
    auto file = volume_->open(found->node, O_RDONLY, kRoot);
    if (!file) return "error " + std::to_string(code(file));
    std::vector<std::byte> data(256);
    const auto size = volume_->read(*file, 0, data, kRoot);
    volume_->release(*file, kRoot);
    if (!size) return "error " + std::to_string(code(size));
    return {reinterpret_cast<const char*>(data.data()), *size};
  }
  int rename(const std::string& from, const std::string& to, uint32_t flags = 0) {
    const int done = code(volume_->rename(volume_->root(), from, volume_->root(), to, flags, kRoot));
    volume_->components().finished_txns.tell_all();  // nobody remembers how it was
    return done;
  }
  // Brick 1 has the file, and has forgotten its new name when it is back after the power cut.
  void lose_rename(const std::string& from, const std::string& to) {
    ASSERT_EQ(rename(from, to), 0);
    fs::rename(path(1, to), path(1, from));
    power_returns(1);
  }
  // The file of brick 1 replaces that of brick 2, which is back after the power cut.
  void replace_in_vain(const std::string& from, const std::string& to) {
    make_file(volume_->root(), from);
    make_file(volume_->root(), to);
    fs::create_hard_link(path(2, to), path(2, ".voldfs/replaced"));
    ASSERT_EQ(rename(from, to), 0);
    fs::rename(path(2, ".voldfs/replaced"), path(2, to));
  }
  Names list(const dht::NodePtr& dir) {
    Names names;
    auto stream = volume_->open_directory(dir, kRoot);
    EXPECT_EQ(code(stream), 0);
    EXPECT_EQ(code(volume_->read_directory(**stream, 0, 0, kRoot,
                                           [&](const dht::ListedEntry& entry) {
                                             const bool is_name = entry.name != "." && entry.name != "..";
                                             EXPECT_TRUE(!is_name || names.insert(entry.name).second) << entry.name;
                                             return true;
                                           })),
              0);
    return names;
  }

  // The root has the name, and beside it the file that was made under that name.
  void expect_set_aside(const std::string& name) {
    const Names names = list(volume_->root());
    ASSERT_EQ(names.size(), 2U);
    EXPECT_TRUE(names.rbegin()->starts_with(name + ".lost-"));
    EXPECT_EQ(content(*names.rbegin()), name);
  }

  // It has changed after everything else.
  void touch(const fs::path& newest, const fs::path& other) {
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
      struct stat one, two;
      EXPECT_EQ(::chmod(newest.c_str(), 0600), 0);
      return ::stat(newest.c_str(), &one) == 0 && ::stat(other.c_str(), &two) == 0 &&
             std::tie(one.st_ctim.tv_sec, one.st_ctim.tv_nsec) > std::tie(two.st_ctim.tv_sec, two.st_ctim.tv_nsec);
    }));
  }

  // The brick is there again, with what is on its disk now. The mount is a new one, which remembers nothing.
  void power_returns(uint16_t ordinal) {
    cluster_.reboot_host(ordinal);
    volume_ = cluster_.mount();
  }
  Result<bool> try_to_scrub(uint16_t ordinal, std::optional<std::vector<Id>>* unnamed = nullptr) {
    volume_->components().settle_after_ms = 0;  // whoever was at work is dead
    return scrub_bricks(*volume_, {ordinal}, unnamed);
  }
  void scrub(uint16_t ordinal) {
    const auto scrubbed = try_to_scrub(ordinal);
    ASSERT_EQ(code(scrubbed), 0);
    ASSERT_TRUE(*scrubbed);
    cluster_.brick(ordinal).scrubbed();
  }
  // Brick 1 is the home of two directories, one in the other, and is back without both. Brick 2 has a file in the inner
  // one.
  struct Nested {
    std::string outer, inner, file;
  };
  Nested lose_nested_homes();
  std::string check() {
    volume_.reset();
    return check_bricks(cluster_);
  }

  Cluster cluster_;
  std::unique_ptr<dht::Volume> volume_ = cluster_.mount();
};

// An attribute of a directory on a brick, to be put back later.
class Record {
 public:
  explicit Record(fs::path directory) : directory_(std::move(directory)), value_(store::kRecordMax) {
    const ssize_t size = ::getxattr(directory_.c_str(), store::kXattrDir, value_.data(), value_.size());
    EXPECT_GT(size, 0) << directory_;
    value_.resize(static_cast<size_t>(std::max<ssize_t>(size, 0)));
  }
  void put_back(const fs::path& directory) const {
    EXPECT_EQ(::setxattr(directory.c_str(), store::kXattrDir, value_.data(), value_.size(), 0), 0);
  }
  void put_back() const { put_back(directory_); }

 private:
  const fs::path directory_;
  std::vector<char> value_;
};

inline PowerLossFault::Nested PowerLossFault::lose_nested_homes() {
  const Record root(cluster_.brick_path(1));
  const std::string name = at(1);
  const auto outer = volume_->mkdir(volume_->root(), name, 0750, kRoot);
  EXPECT_EQ(code(outer), 0);
  const std::string below = cluster_.name_at(1, outer->node);
  const auto inner = volume_->mkdir(outer->node, below, 0755, kRoot);
  EXPECT_EQ(code(inner), 0);
  const std::string file = cluster_.name_at(2, inner->node);
  make_file(inner->node, file);
  fs::remove_all(path(1, name));
  root.put_back();
  power_returns(1);
  return {name, below, file};
}

// Home, backup and a member are three.
class PowerLossOfThreeFault : public PowerLossFault {
 public:
  PowerLossOfThreeFault() : PowerLossFault(3) {}
};

}  // namespace voldfs::test
