// The brick dies after it has made a request's change, and before its slot has the reply. Another mount then makes a
// change that a second run would undo.
#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <linux/fs.h>
#include <sys/xattr.h>

#include <future>
#include <set>

#include "brick/base/disk/listing.h"
#include "brick/server/state/faults.h"
#include "brick/wire/op_info.h"
#include "tests/lib/cluster.h"
#include "tests/lib/eventually.h"
#include "tests/lib/files.h"
#include "tests/lib/programs.h"

namespace voldfs::test {
namespace {

// One mount's calls. The volume has the files "file", "source" and "spare", and the directory "dir".
struct MountCalls {
  dht::Volume& volume;
  dht::NodePtr root = volume.root();

  dht::NodePtr node(const char* name) const { return volume.lookup(root, name, kRoot).value().node; }
  int with_open(const char* name, uint32_t flags, const std::function<int(const dht::OpenFilePtr&)>& use = {}) const {
    const auto file = volume.open(node(name), flags, kRoot);
    if (!file) return code(file);
    const int error = use ? use(*file) : 0;
    volume.release(*file, kRoot);
    return error;
  }
  int create(const char* name) const {
    return code(volume.create(root, name, S_IFREG | 0644, O_RDWR | O_EXCL, kRoot).map([&](const auto& made) {
      volume.release(made.file, kRoot);
    }));
  }
  int write(std::string_view text, uint32_t flags = 0, const char* name = "file") const {
    return with_open(name, O_RDWR | O_SYNC, [&](const auto& file) {
      return code(volume.write(file, 0, std::as_bytes(std::span(text)), flags | wire::kIoSync, kRoot));
    });
  }
  int allocate(uint32_t mode) const {
    return with_open("file", O_RDWR,
                     [&](const auto& file) { return code(volume.fallocate(file, mode, 0, 8192, kRoot)); });
  }
  int copy() const {
    return with_open("source", O_RDONLY, [&](const auto& from) {
      return with_open("file", O_RDWR,
                       [&](const auto& to) { return code(volume.copy_range(from, 0, to, 0, 6, kRoot)); });
    });
  }
  int setattr(const char* name, uint32_t valid, uint32_t value, const dht::OpenFilePtr& file = nullptr) const {
    wire::Attr attr{};
    attr.size = attr.mode = attr.uid = value;
    return code(volume.setattr(node(name), file, attr, valid, kRoot));
  }
  int truncate_open() const {
    return with_open("file", O_RDWR, [&](const auto& file) { return setattr("file", wire::kSetSize, 0, file); });
  }
  int setxattr(const char* name, size_t size, uint32_t flags = 0) const {
    return code(volume.setxattr(node(name), "user.a", std::vector(size, std::byte{'v'}), flags, kRoot));
  }
  int removexattr(const char* name) const { return code(volume.removexattr(node(name), "user.a", kRoot)); }
  int set_flags(uint32_t flags) const { return code(volume.set_flags(node("file"), flags, kRoot)); }
  int unlink(const char* name) const { return code(volume.unlink(root, name, kRoot)); }
  int mkdir(const char* name) const { return code(volume.mkdir(root, name, 0755, kRoot)); }
  int rmdir(const char* name) const { return code(volume.rmdir(root, name, kRoot)); }
  int rename(const char* from, const char* to) const { return code(volume.rename(root, from, root, to, 0, kRoot)); }
};

struct Repetition {
  const char* title;
  wire::Op op;
  int (*cut)(const MountCalls&);
  int (*meanwhile)(const MountCalls&);
};

std::ostream& operator<<(std::ostream& out, const Repetition& each) { return out << each.title; }

std::vector<Repetition> all_repetitions() {
  using enum wire::Op;
  using C = const MountCalls&;
  const auto writes = [](C c) { return c.write("the other's"); };
  const auto unlinks = [](C c) { return c.unlink("new"); };
  const auto sets_xattr = [](C c) { return c.setxattr("file", 7); };
  return {
      {"Truncate", kSetattr, [](C c) { return c.setattr("file", wire::kSetSize, 0); }, writes},
      {"TruncateOpen", kSetattr, [](C c) { return c.truncate_open(); }, writes},
      {"OpenTruncating", kOpen, [](C c) { return c.with_open("file", O_WRONLY | O_TRUNC); }, writes},
      {"PunchHole", kFallocate, [](C c) { return c.allocate(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE); }, writes},
      {"Allocate", kFallocate, [](C c) { return c.allocate(0); }, [](C c) { return c.truncate_open(); }},
      {"Copy", kCopyRange, [](C c) { return c.copy(); }, writes},
      {"Write", kWrite, [](C c) { return c.write("mine"); }, writes},
      {"Append", kWrite, [](C c) { return c.write("mine", wire::kIoAppend); }, [](C c) { return c.truncate_open(); }},
      {"Chown", kSetattr, [](C c) { return c.setattr("file", wire::kSetUid, 1); },
       [](C c) { return c.setattr("file", wire::kSetUid, 2); }},
      {"ChmodDirectory", kSetattr, [](C c) { return c.setattr("dir", wire::kSetMode, 0777); },
       [](C c) { return c.setattr("dir", wire::kSetMode, 0700); }},
      {"SetFlags", kFlagsSet, [](C c) { return c.set_flags(FS_NODUMP_FL); }, [](C c) { return c.set_flags(0); }},
      {"Setxattr", kSetxattr, [](C c) { return c.setxattr("file", 3); }, sets_xattr},
      {"SetLongXattr", kSetxattr, [](C c) { return c.setxattr("file", 1000); }, sets_xattr},
      {"AddXattr", kSetxattr, [](C c) { return c.setxattr("dir", 3, XATTR_CREATE); },
       [](C c) { return c.removexattr("dir"); }},
      {"Removexattr", kRemovexattr, [](C c) { return c.removexattr("file"); }, sets_xattr},
      {"Create", kCreate, [](C c) { return c.create("new"); }, unlinks},
      {"Mknod", kMknod, [](C c) { return code(c.volume.mknod(c.root, "new", S_IFIFO, 0, kRoot)); }, unlinks},
      {"Symlink", kSymlink, [](C c) { return code(c.volume.symlink(c.root, "new", "to", kRoot)); }, unlinks},
      {"Link", kLink, [](C c) { return code(c.volume.link(c.node("file"), c.root, "new", kRoot)); }, unlinks},
      {"Mkdir", kMkdir, [](C c) { return c.mkdir("new"); }, [](C c) { return c.rmdir("new"); }},
      {"Rmdir", kRmdir, [](C c) { return c.rmdir("dir"); }, [](C c) { return c.mkdir("dir"); }},
      {"Unlink", kUnlink, [](C c) { return c.unlink("spare"); }, [](C c) { return c.create("spare"); }},
      {"Rename", kRename, [](C c) { return c.rename("spare", "new"); }, [](C c) { return c.rename("new", "spare"); }},
  };
}

std::string entries_in(const std::filesystem::path& brick) {
  std::string text;
  for (const std::string& name : names_in(AT_FDCWD, brick.c_str()).value_or(std::vector<std::string>())) {
    const std::filesystem::path path = brick / name;
    struct statx status {};
    EXPECT_EQ(::statx(AT_FDCWD, path.c_str(), AT_SYMLINK_NOFOLLOW, STATX_BASIC_STATS, &status), 0);
    text +=
        fmt::format("{} {:o} {} {:x} {} {}\n", name, status.stx_mode, status.stx_uid, status.stx_attributes,
                    ::lgetxattr(path.c_str(), "user.a", nullptr, 0), S_ISREG(status.stx_mode) ? read_text(path) : "");
  }
  return text;
}

using RepeatedRequestFault = testing::TestWithParam<Repetition>;

TEST_P(RepeatedRequestFault, UndoesNothingOfAnotherMount) {
  const Repetition& each = GetParam();
  Cluster cluster({.bricks = 1, .dir_copies = 1});
  const auto entries = [&] { return entries_in(cluster.brick_path(1)); };
  {
    const auto volume = cluster.mount();
    const MountCalls calls{*volume};
    for (const char* name : {"file", "source", "spare"})
      ASSERT_TRUE(calls.create(name) == 0 && calls.write(name, 0, name) == 0);
    ASSERT_EQ(calls.mkdir("dir") + calls.setxattr("file", 1), 0);
  }
  const std::string before = entries();
  const auto first = cluster.mount(), second = cluster.mount();
  const auto faults = [&]() -> server::Faults& { return cluster.brick(1).faults(); };
  faults().dial(each.op).hold_before = 1;
  auto cut = std::async(std::launch::async, [&] { return each.cut({*first}); });
  ASSERT_TRUE(eventually([&] { return faults().held == 1; }));
  cluster.kill(1);  // the request goes on to the disk, but its slot takes no reply
  const std::string changed = entries();
  EXPECT_NE(changed, before);

  cluster.restart(1);
  faults().dial(each.op).hold_before = 1;  // a second run waits for the other mount
  ASSERT_TRUE(eventually(
      [&] { return faults().held == 1 || cut.wait_for(std::chrono::seconds(0)) == std::future_status::ready; }));
  faults().dial(each.op).hold_before = 0;
  EXPECT_EQ(entries(), changed);
  EXPECT_EQ(each.meanwhile({*second}), 0);
  const std::string wanted = entries();
  EXPECT_NE(wanted, changed);
  faults().release = true;
  EXPECT_EQ(cut.get(), 0);
  EXPECT_EQ(entries(), wanted);
}

INSTANTIATE_TEST_SUITE_P(Each, RepeatedRequestFault, testing::ValuesIn(all_repetitions()),
                         testing::PrintToStringParamName());

TEST(RepeatedRequests, EachOperationThatChangesSomething_HasACaseOrNeedsNone) {
  using enum wire::Op;
  std::set<wire::Op> covered{kTmpfile,    // no other mount can reach its file
                             kWriteBack,  // nor one that has a write grant
                             // These are steps of a change of several bricks. Each names the id, counter or transaction
                             // that it expects, and KillPointsFaultSlow and MoverPointsFault cut them.
                             kSetGrow, kMaterialize, kDirRefresh, kDirUpdate, kPark, kDirUnite, kDirEpoch, kStubMake,
                             kReplacedFree, kSettle, kTxnPrepare, kTxnCommit, kTxnAbort, kTxnFinish, kTxnMark,
                             kTxnUnmark, kTxnLeave, kTxnDecide, kMover};
  for (const Repetition& each : all_repetitions()) covered.insert(each.op);
  for (const wire::OpInfo& info : wire::all_op_infos())
    EXPECT_TRUE(!info.recalls() || covered.contains(info.op)) << info.name;
}

}  // namespace
}  // namespace voldfs::test
