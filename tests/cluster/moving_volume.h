#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "brick/store/disk/attributes/record.h"
#include "tests/cluster/loop_disks.h"
#include "tests/lib/cluster.h"
#include "tests/lib/movers.h"
#include "tests/lib/steps.h"

namespace voldfs::test {

// A volume with one mount, for tests of what movers do to it. Failures are gtest's.
class MovingVolume {
 public:
  explicit MovingVolume(size_t bricks, bool has_own_disks = false)
      : cluster({.bricks = bricks, .adopt = has_own_disks}),
        disks(has_own_disks ? std::make_unique<LoopDisks>(cluster) : nullptr) {}

  dht::Volume& volume() const { return *mount->volume; }

  dht::NodePtr make_file(const dht::NodePtr& dir, const std::string& name, const std::string& content) const {
    const auto made = volume().create(dir, name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
    EXPECT_EQ(code(made), 0) << name;
    if (!made) return nullptr;
    write(made->file, 0, content);
    volume().release(made->file, kRoot);
    return made->entry.node;
  }
  void write(const dht::OpenFilePtr& file, uint64_t offset, const std::string& data) const {
    EXPECT_EQ(code(volume().write(file, offset, std::as_bytes(std::span(data)), 0, kRoot)), 0);
  }

  // In the root and in each of `directories` nested ones: `files` files, a renamed one, a hard link and a symbolic
  // link.
  void fill(int directories, int files) const {
    const dht::NodePtr linked = make_file(mount->root, "linked", "has several names");
    dht::NodePtr dir = mount->root;
    for (int level = 0; level <= directories; ++level) {
      for (int i = 0; i < files; ++i) make_file(dir, "f" + std::to_string(i), std::string(100 * i + level, 'x'));
      make_file(dir, "old name", "renamed");
      EXPECT_EQ(code(volume().rename(dir, "old name", dir, "second name", 0, kRoot)), 0);
      EXPECT_EQ(code(volume().link(linked, dir, "link", kRoot)), 0);
      EXPECT_EQ(code(volume().symlink(dir, "symlink", "target", kRoot)), 0);
      mount->directory(dir, "empty");
      if (level == directories) break;
      const dht::NodePtr below = mount->directory(dir, "old d");
      EXPECT_EQ(code(volume().rename(dir, "old d", dir, "d", 0, kRoot)), 0);
      dir = below;
    }
    volume().components().finished_txns.tell_all();
    volume().tell_releases();
  }

  // The bricks that have more than a stub under the path.
  std::vector<uint16_t> bricks_with(const std::string& path) const {
    std::vector<uint16_t> bricks;
    for (uint16_t brick = 1; brick <= cluster.count(); ++brick) {
      struct stat st {};
      if (::lstat((cluster.brick_path(brick) / path).c_str(), &st) == 0 && (st.st_mode & 07777) != store::kStubMode)
        bricks.push_back(brick);
    }
    return bricks;
  }

  // Through the mount that has seen it all, and through a new one.
  void expect_as(const Snapshot& expected) {
    EXPECT_EQ(differences(snapshot_of(volume()), expected), "");
    EXPECT_EQ(differences(snapshot_of(*cluster.mount()), expected), "");
  }
  void expect_sound_bricks() {
    mount.reset();
    EXPECT_EQ(cluster.check(), "");
  }

  Cluster cluster;
  const std::unique_ptr<LoopDisks> disks;
  std::unique_ptr<TreeMount> mount = std::make_unique<TreeMount>(cluster);
};

}  // namespace voldfs::test
