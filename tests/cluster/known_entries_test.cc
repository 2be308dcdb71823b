#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <span>
#include <string>
#include <vector>

#include "dht/route/backup_copies.h"
#include "dht/cache/known_entries.h"
#include "tests/lib/cluster.h"
#include "tests/lib/mount.h"
#include "tests/lib/turned_clock.h"

// What a mount has once been told it answers from memory for as long as its sessions live, and sees at once what others
// and itself change.
namespace voldfs::test {
namespace {

constexpr int kEntryDeadlineMs = 20'000;
constexpr uint32_t kLeaseMs = wire::kGrantsMsMax;

class KnownEntries : public testing::Test {
 protected:
  KnownEntries() {
    for (uint16_t ordinal = 1; ordinal <= cluster_.count(); ++ordinal) {
      files_.push_back(cluster_.name_at(ordinal, dir_of_other_, "file"));
      make_file(files_.back());
    }
    EXPECT_EQ(code(other_->mkdir(dir_of_other_, "directory", 0755, kRoot)), 0);
    EXPECT_EQ(code(other_->symlink(dir_of_other_, "symlink", "target", kRoot)), 0);
    other_->tell_releases();
    other_->components().backups.tell_all();  // which takes back what is told before
    dir_ = volume_->lookup(volume_->root(), "dir", kRoot)->node;
  }
  void make_file(const std::string& name) {
    auto made = other_->create(dir_of_other_, name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
    ASSERT_EQ(code(made), 0);
    other_->release(made->file, kRoot);
  }

  Result<dht::Entry> look(const std::string& name) { return volume_->lookup(dir_, name, kRoot); }
  wire::Attr attr(const std::string& name) {
    const auto found = look(name);
    EXPECT_EQ(code(found), 0) << name;
    return found ? found->attr : wire::Attr{};
  }
  // By a lookup, and a getattr behind it.
  int requests_of(const std::string& name) {
    RequestCount requests(*volume_);
    const auto found = look(name);
    EXPECT_EQ(code(found), 0) << name;
    const int got = found ? code(volume_->getattr(found->node, nullptr, kRoot)) : ENOENT;
    EXPECT_EQ(got, 0) << name;
    return requests.count();
  }
  Result<dht::Entry> set_mode(dht::Volume& volume, const dht::NodePtr& dir, const std::string& name, uint32_t mode) {
    wire::Attr attr{};
    attr.mode = mode;
    return volume.setattr(volume.lookup(dir, name, kRoot)->node, nullptr, attr, wire::kSetMode, kRoot);
  }

  // As the kernel has them, from here on.
  std::vector<dht::Entry> hold(const std::vector<std::string>& names) {
    std::vector<dht::Entry> held;
    for (const std::string& name : names) {
      const auto found = look(name);
      EXPECT_EQ(code(found), 0) << name;
      if (found) held.push_back(*found);
    }
    return held;
  }
  // For how long the kernel would be told that it may keep the name.
  double validity(const dht::Entry& entry) {
    return dht::Grants::Delivery(volume_->grants()).seconds(entry.directory, {&entry.name_grant, 1});
  }
  // More than the time of two leases, with heartbeats.
  void let_leases_pass(const std::vector<dht::Entry>& held) {
    for (int i = 0; i < 10; ++i) {
      turn_clock_forward(kLeaseMs / 4);
      for (const dht::Entry& entry : held)
        ASSERT_TRUE(wait_until(kEntryDeadlineMs, [&] { return validity(entry) > kLeaseMs / 2'000.0; }));
    }
  }

  Cluster cluster_{Cluster::Options{.bricks = 2, .lease_ms = kLeaseMs}};
  std::unique_ptr<dht::Volume> other_ = cluster_.mount(), volume_ = cluster_.mount();
  dht::NodePtr dir_of_other_ = other_->mkdir(other_->root(), "dir", 0755, kRoot)->node, dir_;
  std::vector<std::string> files_;
};

TEST_F(KnownEntries, LookupAndGetattr_LongAfterTheFirst_AskNobody) {
  std::vector<std::string> names = files_;
  names.insert(names.end(), {"directory", "symlink"});
  const auto held = hold(names);
  let_leases_pass(held);
  for (const std::string& name : names) {
    EXPECT_EQ(requests_of(name), 0) << name;
    EXPECT_GT(validity(*look(name)), 0) << name;
    EXPECT_LE(validity(*look(name)), kLeaseMs / 1'000.0) << name;
  }
}

TEST_F(KnownEntries, ChangedByOther_LongAfterTheFirstLook_IsSeen) {
  const auto held = hold(files_);
  let_leases_pass(held);
  for (const std::string& name : files_) {
    ASSERT_EQ(code(set_mode(*other_, dir_of_other_, name, 0600)), 0);
    EXPECT_EQ(attr(name).mode, S_IFREG | 0600u) << name;
    EXPECT_EQ(volume_->getattr(look(name)->node, nullptr, kRoot)->attr.mode, S_IFREG | 0600u) << name;
    make_file("new");
    ASSERT_EQ(code(other_->rename(dir_of_other_, "new", dir_of_other_, name, 0, kRoot)), 0);
    EXPECT_EQ(look(name)->node->id(), other_->lookup(dir_of_other_, name, kRoot)->node->id()) << name;
    ASSERT_EQ(code(other_->unlink(dir_of_other_, name, kRoot)), 0);
    EXPECT_EQ(code(look(name)), ENOENT) << name;
  }
}

// Of which no brick tells.
TEST_F(KnownEntries, ChangedByItself_IsSeen) {
  for (const dht::Entry& held : hold(files_)) {
    const std::string name = held.node->name().name;
    ASSERT_EQ(requests_of(name), 0) << name;
    ASSERT_EQ(code(set_mode(*volume_, dir_, name, 0600)), 0);
    EXPECT_EQ(attr(name).mode, S_IFREG | 0600u) << name;

    auto file = volume_->open(held.node, O_RDWR, kRoot);
    ASSERT_EQ(code(file), 0);
    const std::byte data[3]{};
    ASSERT_EQ(code(volume_->write(*file, 0, data, 0, kRoot)), 0);
    EXPECT_EQ(attr(name).size, 3u) << name;
    ASSERT_EQ(code(volume_->write(*file, 3, data, 0, kRoot)), 0);
    volume_->release(*file, kRoot);
    file->reset();
    EXPECT_EQ(attr(name).size, 6u) << name;
    EXPECT_EQ(requests_of(name), 0) << name;

    const std::string link = cluster_.name_at(1, dir_, "link"), moved = cluster_.name_at(2, dir_, "moved");
    ASSERT_EQ(code(volume_->link(held.node, dir_, link, kRoot)), 0);
    EXPECT_EQ(attr(name).nlink, 2u) << name;
    ASSERT_EQ(code(volume_->unlink(dir_, link, kRoot)), 0);
    EXPECT_EQ(attr(name).nlink, 1u) << name;
    EXPECT_EQ(code(look(link)), ENOENT) << name;
    ASSERT_EQ(code(volume_->rename(dir_, name, dir_, moved, 0, kRoot)), 0);
    EXPECT_EQ(code(look(name)), ENOENT) << name;
    EXPECT_EQ(look(moved)->node, held.node) << name;
    EXPECT_TRUE(wait_until(kEntryDeadlineMs, [&] { return requests_of(moved) == 0; }))
        << name;  // cleaned up a little later
    ASSERT_EQ(code(volume_->unlink(dir_, moved, kRoot)), 0);
    EXPECT_EQ(code(look(moved)), ENOENT) << name;
  }
  EXPECT_EQ(code(look("directory")), 0);
  ASSERT_EQ(code(volume_->rmdir(dir_, "directory", kRoot)), 0);
  EXPECT_EQ(code(look("directory")), ENOENT);
}

// The kernel asks for it whenever somebody else than the owner changes names there.
TEST_F(KnownEntries, DirectoryHasNoAcl_IsAskedForOnce_UntilThereIsOne) {
  constexpr char kAcl[] = "system.posix_acl_access";
  constexpr uint16_t kNone = UINT16_MAX;  // u::rwx, u:7:r-x, g::r-x, m::rwx, o::---
  constexpr uint16_t kValue[] = {2, 0,     1,     7,  kNone, kNone, 2,     5,  7, 0,     4,
                                 5, kNone, kNone, 16, 7,     kNone, kNone, 32, 0, kNone, kNone};
  const auto set = [&](dht::Volume& volume, const dht::NodePtr& dir) {
    return code(volume.setxattr(dir, kAcl, std::as_bytes(std::span(kValue)), 0, kRoot));
  };
  const auto requests = [&](const dht::NodePtr& dir, int expected) {
    RequestCount requests(*volume_);
    EXPECT_EQ(code(volume_->getxattr(dir, kAcl, kRoot)), expected);
    return requests.count();
  };
  EXPECT_EQ(requests(dir_, ENODATA), 1);
  EXPECT_EQ(requests(dir_, ENODATA), 0);
  ASSERT_EQ(set(*other_, dir_of_other_), 0);
  EXPECT_EQ(requests(dir_, 0), 1);

  const auto made = volume_->mkdir(volume_->root(), "made", 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  EXPECT_EQ(requests(made->node, ENODATA), 0);
  ASSERT_EQ(set(*volume_, made->node), 0);
  EXPECT_EQ(requests(made->node, 0), 1);
}

TEST_F(KnownEntries, Listed_AreKnown) {
  auto stream = volume_->open_directory(dir_, kRoot);
  ASSERT_EQ(code(stream), 0);
  std::vector<dht::NodePtr> held;
  uint64_t cookie = 0;
  for (size_t before = 1; before != held.size();) {
    before = held.size();
    ASSERT_EQ(code(volume_->read_directory(**stream, cookie, 1u << 16, kRoot,
                                           [&](const dht::ListedEntry& listed) {
                                             cookie = listed.cookie;
                                             held.push_back(listed.entry.node);
                                             return true;
                                           })),
              0);
  }
  for (const std::string& name : files_) EXPECT_EQ(requests_of(name), 0) << name;
}

// Between the commit and the end of a rename to another brick.
TEST_F(KnownEntries, RenameByOtherIsMet_WhatElseIsKnownOfTheBrickStays) {
  const dht::NodePtr root = volume_->root();
  const std::string unrelated = cluster_.name_at(2, root, "unrelated"), to = cluster_.name_at(2, dir_, "to");
  auto made = other_->create(other_->root(), unrelated, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
  ASSERT_EQ(code(made), 0);
  other_->release(made->file, kRoot);
  other_->tell_releases();
  const auto held = volume_->lookup(root, unrelated, kRoot);
  ASSERT_EQ(code(held), 0);
  const auto requests = [&] {
    RequestCount requests(*volume_);
    EXPECT_EQ(code(volume_->lookup(root, unrelated, kRoot)), 0);
    return requests.count();
  };
  ASSERT_TRUE(wait_until(kEntryDeadlineMs, [&] { return requests() == 0; }));
  EXPECT_EQ(code(look(to)), ENOENT);
  int met = 0;
  other_->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    wire::Request copy = request;
    if (copy.header().op != static_cast<uint16_t>(wire::Op::kSettle) || met++ != 0) return {};
    EXPECT_EQ(code(look(files_[0])), ENOENT);
    EXPECT_EQ(code(look(to)), 0);
    EXPECT_EQ(requests(), 0);
    return {};
  };
  EXPECT_EQ(code(other_->rename(dir_of_other_, files_[0], dir_of_other_, to, 0, kRoot)), 0);
  other_->components().rpc.before_request = nullptr;
  EXPECT_GT(met, 0);
}

// The one whose session has ended is told of nothing any more.
TEST_F(KnownEntries, SessionLost_IsAskedForAgain) {
  const auto held = hold(files_);
  for (uint16_t ordinal = 1; ordinal <= cluster_.count(); ++ordinal)
    cluster_.brick(ordinal).end_sessions(volume_->components().topology.client_options().client);
  for (const std::string& name : files_) {
    ASSERT_EQ(code(set_mode(*other_, dir_of_other_, name, 0600)), 0);
    EXPECT_TRUE(wait_until(kEntryDeadlineMs, [&] { return attr(name).mode == (S_IFREG | 0600u); })) << name;
  }
}

TEST_F(KnownEntries, LinkAcrossBricks_OvertakesALookup_HasTwoLinks) {
  const auto before = look(files_.front());
  ASSERT_EQ(code(before), 0);
  ASSERT_EQ(code(volume_->link(before->node, dir_, cluster_.name_at(cluster_.count(), dir_, "link"), kRoot)), 0);
  volume_->components().cache.entries.note_attr(*before);
  EXPECT_EQ(volume_->getattr(before->node, nullptr, kRoot)->attr.nlink, 2u);
}

}  // namespace
}  // namespace voldfs::test
