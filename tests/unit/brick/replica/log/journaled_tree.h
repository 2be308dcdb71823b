#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/ioctl.h>

#include <memory>
#include <string>

#include "brick/replica/heal/quarantine.h"
#include "brick/replica/log/journal.h"
#include "tests/unit/brick/replica/tree/test_tree.h"
#include "tests/unit/brick/store/loop_disk.h"

namespace voldfs::replica {

// A tree and its journal on a file system of their own, so that a checkpoint syncs nothing else.
class JournaledTree {
 public:
  explicit JournaledTree(bool is_first = false, const std::string& file_system = "ext4") : disk_(file_system) {
    EXPECT_EQ(::mkdir(path(".voldfs").c_str(), 0700), 0);
    open_directories();
    EXPECT_EQ(errno_of(Tree::create(root(), dot_.get())), 0);
    EXPECT_EQ(errno_of(Journal::create(open_entry(dot_.get(), "replica").value().get(), is_first)), 0);
    start();
  }

  Tree& tree() const { return *tree_; }
  Journal& journal() const { return *journal_; }
  Quarantine& quarantine() const { return *quarantine_; }
  int root() const { return root_.get(); }
  std::string path(const std::string& below) const { return disk_.path() + "/" + below; }

  // Without Journal::close() beforehand this is a kill.
  void restart() {
    stop();
    start();
  }
  // A new boot, in which the disk happens to have lost nothing.
  void reboot() {
    boot_ = Id::random();
    restart();
  }
  void lose_power() {
    uint32_t without_flush = 2;
    EXPECT_EQ(::ioctl(root(), _IOR('X', 125, uint32_t), &without_flush), 0);  // EXT4_IOC_SHUTDOWN, XFS_IOC_GOINGDOWN
    stop();
    root_.reset();
    dot_.reset();
    disk_.lose_power();
    open_directories();
    reboot();
  }
  // Writes behind the journal's back.
  void overwrite(const std::string& below, off_t offset, const std::string& bytes) const {
    const unique_fd file(::openat(root(), below.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0644));
    EXPECT_EQ(::pwrite(file.get(), bytes.data(), bytes.size(), offset), std::ssize(bytes)) << below;
  }

 private:
  void open_directories() {
    root_ = open_entry(AT_FDCWD, disk_.path().c_str()).value();
    dot_ = open_entry(root(), ".voldfs").value();
  }
  void start() {
    const auto report = [](const std::string& sentence) { ADD_FAILURE() << sentence; };
    tree_ = Tree::open(root(), dot_.get()).or_else(report).value();
    journal_ = Journal::open(*tree_, boot_).or_else(report).value();
    quarantine_ = Quarantine::open(dot_.get()).value();
  }
  void stop() {
    journal_.reset();
    tree_.reset();
  }

  store::LoopDisk disk_;
  Id boot_ = Id::random();
  unique_fd root_, dot_;
  std::unique_ptr<Tree> tree_;
  std::unique_ptr<Journal> journal_;
  std::unique_ptr<Quarantine> quarantine_;
};

}  // namespace voldfs::replica
