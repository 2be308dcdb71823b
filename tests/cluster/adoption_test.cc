#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fs.h>
#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <sstream>
#include <thread>

#include "dht/names/adoption.h"
#include "tests/lib/check.h"
#include "tests/lib/cluster.h"

// Bricks that had files before voldfs (disk-format.md, rules 3 and 4).
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

class Adoption : public testing::Test {
 protected:
  // Three bricks with files of their own and overlapping directories; the third has little.
  void put_files() {
    for (uint16_t ordinal = 1; ordinal <= 3; ++ordinal) {
      const fs::path root = cluster_.brick_path(ordinal);
      const std::string own = std::to_string(ordinal);
      if (ordinal != 3) {
        for (int i = 0; i < 10; ++i) put(root / ("top" + own + "-" + std::to_string(i)));
        for (int d = 0; d < 4; ++d) {
          const fs::path shared = root / ("shared" + std::to_string(d));
          fs::create_directory(shared);
          fs::create_directory(shared / "below");
          for (int i = 0; i < 6; ++i) put(shared / ("f" + own + "-" + std::to_string(i)));
          for (int i = 0; i < 4; ++i) put(shared / "below" / ("g" + own + "-" + std::to_string(i)));
        }
      }
      fs::create_directory(root / ("only" + own));
      put(root / ("only" + own) / "file");
    }
    cluster_.start_all();
  }

  void put(const fs::path& path) {
    const std::string relative = fs::relative(path, cluster_.brick_path(1).parent_path());
    const std::string name = relative.substr(relative.find('/') + 1);
    std::ofstream(path) << name;
    files_.insert(name);
  }

  dht::NodePtr walk(dht::Volume& volume, const std::string& path) {
    dht::NodePtr at = volume.root();
    for (const fs::path& name : fs::path(path)) {
      auto found = volume.lookup(at, name.string(), kRoot);
      EXPECT_EQ(code(found), 0) << path << " at " << name;
      if (!found) return nullptr;
      at = found->node;
    }
    return at;
  }

  std::string content(dht::Volume& volume, const dht::NodePtr& node) {
    auto file = volume.open(node, O_RDONLY, kRoot);
    EXPECT_EQ(code(file), 0);
    if (!file) return {};
    std::string text(256, '\0');
    auto size = volume.read(*file, 0, std::as_writable_bytes(std::span(text)), kRoot);
    EXPECT_EQ(code(size), 0);
    volume.release(*file, kRoot);
    text.resize(size ? *size : 0);
    return text;
  }

  // The whole tree as a mount lists it: files, and directories with a slash behind.
  void list(dht::Volume& volume, const dht::NodePtr& dir, const std::string& prefix, std::multiset<std::string>& all) {
    auto stream = volume.open_directory(dir, kRoot);
    std::vector<dht::ListedEntry> entries;
    auto done = volume.read_directory(**stream, 0, 0, kRoot, [&](const dht::ListedEntry& entry) {
      if (entry.name != "." && entry.name != "..") entries.push_back(entry);
      return true;
    });
    EXPECT_EQ(code(done), 0) << prefix;
    for (const dht::ListedEntry& entry : entries) {
      auto found = volume.lookup(dir, entry.name, kRoot);
      ASSERT_EQ(code(found), 0) << prefix << entry.name;
      EXPECT_EQ(found->node->type(), entry.type) << entry.name;
      EXPECT_EQ(dht::inode_number(found->node->id()), entry.inode) << entry.name;
      all.insert(prefix + entry.name + (found->node->is_directory() ? "/" : ""));
      if (found->node->is_directory()) list(volume, found->node, prefix + entry.name + "/", all);
    }
  }

  std::multiset<std::string> expected_tree() const {
    std::set<std::string> all;
    for (const std::string& file : files_) {
      all.insert(file);
      for (fs::path up = fs::path(file).parent_path(); !up.empty(); up = up.parent_path())
        all.insert(up.string() + "/");
    }
    return {all.begin(), all.end()};
  }

  void remove_all(dht::Volume& volume, const dht::NodePtr& dir) {
    auto stream = volume.open_directory(dir, kRoot);
    std::vector<std::string> names;
    ASSERT_EQ(code(volume.read_directory(**stream, 0, 0, kRoot,
                                         [&](const dht::ListedEntry& entry) {
                                           if (entry.name != "." && entry.name != "..") names.push_back(entry.name);
                                           return true;
                                         })),
              0);
    for (const std::string& name : names) {
      auto found = volume.lookup(dir, name, kRoot);
      ASSERT_EQ(code(found), 0) << name;
      if (found->node->is_directory()) {
        remove_all(volume, found->node);
        EXPECT_EQ(code(volume.rmdir(dir, name, kRoot)), 0) << name;
      } else {
        EXPECT_EQ(code(volume.unlink(dir, name, kRoot)), 0) << name;
      }
      EXPECT_EQ(code(volume.lookup(dir, name, kRoot)), ENOENT) << name;
    }
  }

  // Every adopted directory, the root last.
  void finish(dht::Volume& volume, const dht::NodePtr& dir) {
    std::multiset<std::string> names;
    auto stream = volume.open_directory(dir, kRoot);
    ASSERT_EQ(code(volume.read_directory(**stream, 0, 0, kRoot,
                                         [&](const dht::ListedEntry& entry) {
                                           if (entry.type == wire::ObjectType::kDirectory && entry.name != "." &&
                                               entry.name != "..")
                                             names.insert(entry.name);
                                           return true;
                                         })),
              0);
    for (const std::string& name : names) {
      auto found = volume.lookup(dir, name, kRoot);
      ASSERT_EQ(code(found), 0);
      finish(volume, found->node);
    }
    ASSERT_EQ(code(dht::finish_adoption(volume.components().names, dir, kRoot)), 0);
  }

  Cluster cluster_{{.bricks = 3, .adopt = true}};
  std::set<std::string> files_;
};

TEST_F(Adoption, OverlappingTrees_EveryFileOnce_WithItsContent) {
  put_files();
  auto volume = cluster_.mount();
  for (const std::string& file : files_) {
    const auto node = walk(*volume, file);
    ASSERT_TRUE(node);
    EXPECT_EQ(content(*volume, node), file);
  }
  std::multiset<std::string> all;
  list(*volume, volume->root(), "", all);
  EXPECT_EQ(all, expected_tree());
  volume.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(Adoption, ListedBeforeAnyLookup_EveryFileOnce) {
  put_files();
  auto volume = cluster_.mount();
  std::multiset<std::string> all;
  list(*volume, volume->root(), "", all);
  EXPECT_EQ(all, expected_tree());
  volume.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(Adoption, RemoveEverything_NothingIsLeft) {
  put_files();
  auto volume = cluster_.mount();
  remove_all(*volume, volume->root());
  auto witness = cluster_.mount();
  std::multiset<std::string> all;
  list(*witness, witness->root(), "", all);
  EXPECT_EQ(all, std::multiset<std::string>{});
  volume.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(Adoption, SubdirectoryTakenIn_AllMountsCountItsLink) {
  put_files();
  const auto volume = cluster_.mount(), other = cluster_.mount();
  for (const std::string name : {"shared0", "shared1", "shared2", "shared3"}) {
    const dht::NodePtr dir = walk(*volume, name), others = walk(*other, name);
    const auto links = [&] {
      return std::pair(volume->getattr(dir, nullptr, kRoot)->attr.nlink,
                       other->getattr(others, nullptr, kRoot)->attr.nlink);
    };
    links();
    ASSERT_EQ(code(volume->lookup(dir, "below", kRoot)), 0);
    EXPECT_EQ(links(), std::pair(3u, 3u)) << name;
  }
}

TEST_F(Adoption, UnlinkWithoutALookup_FileIsGone) {
  put_files();
  auto volume = cluster_.mount();
  for (int i = 0; i < 10; ++i)
    for (const std::string brick : {"1", "2"}) {
      const std::string name = "top" + brick + "-" + std::to_string(i);
      EXPECT_EQ(code(volume->unlink(volume->root(), name, kRoot)), 0) << name;
      EXPECT_EQ(code(volume->lookup(volume->root(), name, kRoot)), ENOENT) << name;
      EXPECT_EQ(code(volume->unlink(volume->root(), name, kRoot)), ENOENT) << name;
    }
  volume.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(Adoption, RenameAndLink_FilesAndDirectories_MoveWithContent) {
  put_files();
  auto volume = cluster_.mount();
  const auto root = volume->root();
  for (int i = 0; i < 10; ++i) {
    const std::string name = "top1-" + std::to_string(i), moved = "moved" + std::to_string(i),
                      linked = "link" + std::to_string(i);
    ASSERT_EQ(code(volume->rename(root, name, root, moved, 0, kRoot)), 0) << name;
    EXPECT_EQ(code(volume->lookup(root, name, kRoot)), ENOENT) << name;
    auto found = volume->lookup(root, moved, kRoot);
    ASSERT_EQ(code(found), 0) << moved;
    EXPECT_EQ(content(*volume, found->node), name);
    ASSERT_EQ(code(volume->link(found->node, root, linked, kRoot)), 0) << linked;
    auto other = volume->lookup(root, linked, kRoot);
    ASSERT_EQ(code(other), 0);
    EXPECT_EQ(other->node, found->node);
    EXPECT_EQ(other->attr.nlink, 2u);
    // Over another adopted file.
    const std::string victim = "top2-" + std::to_string(i);
    ASSERT_EQ(code(volume->rename(root, moved, root, victim, 0, kRoot)), 0) << victim;
    EXPECT_EQ(code(volume->lookup(root, moved, kRoot)), ENOENT) << moved;
    auto replaced = volume->lookup(root, victim, kRoot);
    ASSERT_EQ(code(replaced), 0) << victim;
    EXPECT_EQ(content(*volume, replaced->node), name);
  }
  auto dir = volume->mkdir(root, "new", 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  for (int d = 0; d < 4; ++d) {
    const std::string name = "shared" + std::to_string(d);
    ASSERT_EQ(code(volume->rename(root, name, dir->node, "s" + std::to_string(d), 0, kRoot)), 0) << name;
    EXPECT_EQ(code(volume->lookup(root, name, kRoot)), ENOENT) << name;
    for (const std::string& file : files_) {
      if (!file.starts_with(name + "/")) continue;
      const auto node = walk(*volume, "new/s" + std::to_string(d) + file.substr(name.size()));
      ASSERT_TRUE(node);
      EXPECT_EQ(content(*volume, node), file);
    }
  }
  volume.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(Adoption, CreateAndMkdir_OverWhatIsThere_EEXIST) {
  put_files();
  auto volume = cluster_.mount();
  const auto root = volume->root();
  EXPECT_EQ(code(volume->mkdir(root, "shared0", 0755, kRoot)), EEXIST);
  EXPECT_EQ(code(volume->mkdir(root, "top2-1", 0755, kRoot)), EEXIST);
  EXPECT_EQ(code(volume->symlink(root, "top1-1", "x", kRoot)), EEXIST);
  EXPECT_EQ(code(volume->rmdir(root, "shared0", kRoot)), ENOTEMPTY);
  EXPECT_EQ(code(volume->rmdir(root, "shared1", kRoot)), ENOTEMPTY);
  // They are as they were.
  for (const std::string& file : files_) ASSERT_TRUE(walk(*volume, file));
  auto shared = walk(*volume, "shared0");
  ASSERT_TRUE(shared);
  auto made = volume->create(shared, "created", 0644, O_CREAT | O_EXCL | O_RDWR, kRoot);
  ASSERT_EQ(code(made), 0);
  volume->release(made->file, kRoot);
  EXPECT_EQ(code(volume->mkdir(shared, "made", 0755, kRoot)), 0);
  volume.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(Adoption, Directory_OnSeveralBricks_HasOneHomeForEverybody) {
  put_files();
  std::vector<std::unique_ptr<dht::Volume>> mounts;
  for (int i = 0; i < 4; ++i) mounts.push_back(cluster_.mount());
  // At once: each brings the parts together.
  std::vector<std::thread> threads;
  for (auto& mount : mounts)
    threads.emplace_back([&mount, this] {
      for (int d = 0; d < 4; ++d) ASSERT_TRUE(walk(*mount, "shared" + std::to_string(d) + "/below"));
    });
  for (auto& thread : threads) thread.join();
  for (int d = 0; d < 4; ++d) {
    const std::string path = "shared" + std::to_string(d);
    wire::Attr attr{};
    attr.mode = 0700;
    const auto node = walk(*mounts[0], path);
    EXPECT_EQ(node->record().home, cluster_.map().layout(0)->place(kRootId, path));
    ASSERT_EQ(code(mounts[0]->setattr(node, nullptr, attr, wire::kSetMode, kRoot)), 0);
    for (auto& mount : mounts) {
      auto seen = mount->getattr(walk(*mount, path), nullptr, kRoot);
      ASSERT_EQ(code(seen), 0);
      EXPECT_EQ(seen->attr.mode & 07777, 0700u);
      EXPECT_EQ(seen->attr.nlink, 3u);
      EXPECT_EQ(seen->node->record().home, node->record().home);
    }
    for (uint16_t ordinal = 1; ordinal <= 2; ++ordinal) {
      struct stat on_disk;
      ASSERT_EQ(::stat((cluster_.brick_path(ordinal) / path).c_str(), &on_disk), 0);
      EXPECT_EQ(on_disk.st_mode & 07777, 0700u);
    }
  }
  EXPECT_EQ(check_bricks(cluster_), "");
}

// A slow mount still unites a directory while another makes its backup the way to a subdirectory's.
TEST_F(Adoption, Directory_UnitedLateAtItsBackup_StaysTheWayToWhatIsBelow) {
  const auto with_backup_on_third = [&](const Id& parent) {
    for (int i = 0;; ++i)
      if (cluster_.map().layout(0)->rank(parent, std::to_string(i), 2) == std::vector<uint16_t>{1, 3})
        return std::to_string(i);
  };
  const std::string name = with_backup_on_third(kRootId);
  fs::create_directory(cluster_.brick_path(1) / name);
  put_files();
  auto slow = cluster_.mount(), fast = cluster_.mount();
  const auto dir = fast->lookup(fast->root(), name, kRoot).value();
  const std::string below = with_backup_on_third(dir.node->id());
  fs::create_directory(cluster_.brick_path(1) / name / below);
  wire::MaterializeBody late{dir.node->record(), dir.attr};
  late.record.role = wire::kRoleBackup;
  int late_requests = 0;
  fast->components().rpc.before_request = [&](uint16_t ordinal, const wire::Request& request) -> Result<void> {
    if (ordinal != 3 || request.header().op != static_cast<uint16_t>(wire::Op::kDirUnite)) return {};
    ++late_requests;
    EXPECT_EQ(code(slow->components().rpc.call(3, wire::Request(wire::Op::kDirUnite, late, name), kRoot)), 0);
    return {};
  };
  EXPECT_EQ(code(fast->lookup(dir.node, below, kRoot)), 0);
  EXPECT_GT(late_requests, 0);
  fast->components().rpc.before_request = nullptr;
}

// Another brings the parts together between the two questions of a lookup: to the authority, and to the others.
TEST_F(Adoption, Directory_BroughtTogetherDuringALookup_IsThere) {
  std::string name;
  for (int i = 0; name.empty() || cluster_.map().layout(0)->place(kRootId, name) != 2; ++i)
    name = "directory" + std::to_string(i);
  fs::create_directory(cluster_.brick_path(1) / name);
  put(cluster_.brick_path(1) / name / "file");
  for (uint16_t ordinal = 1; ordinal <= 3; ++ordinal)
    put(cluster_.brick_path(ordinal) / ("top" + std::to_string(ordinal)));
  cluster_.start_all();
  auto slow = cluster_.mount(), fast = cluster_.mount();
  std::atomic<int> lookups = 0;
  slow->components().rpc.before_request = [&](uint16_t ordinal, const wire::Request& request) -> Result<void> {
    auto copy = request;
    const bool asks_others = copy.header().op == static_cast<uint16_t>(wire::Op::kLookup) && ordinal != 2;
    if (asks_others && lookups++ == 0) walk(*fast, name);
    return {};
  };
  auto found = slow->lookup(slow->root(), name, kRoot);
  EXPECT_EQ(code(found), 0);
  EXPECT_GT(lookups, 0);
  slow->components().rpc.before_request = nullptr;
  EXPECT_EQ(code(slow->lookup(slow->root(), "missing", kRoot)), ENOENT);
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(Adoption, Finished_NamesAreWhereTheyBelong_OneBrickIsAsked) {
  put_files();
  {
    auto volume = cluster_.mount();
    finish(*volume, volume->root());
  }
  auto volume = cluster_.mount();
  EXPECT_EQ(volume->root()->record().epoch, 1u);
  std::multiset<std::string> all;
  list(*volume, volume->root(), "", all);
  EXPECT_EQ(all, expected_tree());
  auto other = cluster_.mount();  // for which no directory has been listed ahead
  RequestCount requests(*other);
  EXPECT_EQ(code(other->lookup(other->root(), "missing", kRoot)), ENOENT);
  EXPECT_EQ(requests.count(), 1);
  volume.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(Adoption, SameFileOnTwoBricks_TheAuthoritysIsShown_TheOtherIsKept) {
  for (uint16_t ordinal = 1; ordinal <= 3; ++ordinal)
    for (int i = 0; i < 8; ++i) std::ofstream(cluster_.brick_path(ordinal) / ("both" + std::to_string(i))) << ordinal;
  cluster_.start_all();
  auto volume = cluster_.mount();
  for (int i = 0; i < 8; ++i) {
    const std::string name = "both" + std::to_string(i);
    const auto node = walk(*volume, name);
    ASSERT_TRUE(node);
    EXPECT_EQ(content(*volume, node), std::to_string(cluster_.map().layout(0)->place(kRootId, name)));
  }
  for (uint16_t ordinal = 1; ordinal <= 3; ++ordinal)
    for (int i = 0; i < 8; ++i) EXPECT_TRUE(fs::exists(cluster_.brick_path(ordinal) / ("both" + std::to_string(i))));
}

int flags_of(const fs::path& path) {
  const unique_fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  int flags = 0;
  EXPECT_EQ(::ioctl(fd.get(), FS_IOC_GETFLAGS, &flags), 0) << path;
  return flags & (FS_APPEND_FL | FS_IMMUTABLE_FL);
}

void set_flags(const fs::path& path, int flags) {
  const unique_fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  EXPECT_EQ(::ioctl(fd.get(), FS_IOC_SETFLAGS, &flags), 0) << path;
}

// chattr(1) +a and +i, as logs and settings have them.
TEST_F(Adoption, ProtectedFilesAndDirectories_AreThere_FilesStayProtected) {
  const fs::path root = cluster_.brick_path(1), log = root / "logs/log", fixed = root / "logs/fixed",
                 closed = root / "closed";
  fs::create_directory(root / "logs"), fs::create_directory(closed);
  for (const fs::path& file : {log, fixed, closed / "file"}) put(file);
  set_flags(log, FS_APPEND_FL), set_flags(fixed, FS_IMMUTABLE_FL), set_flags(closed, FS_IMMUTABLE_FL);
  cluster_.start_all();
  {
    auto volume = cluster_.mount();
    std::multiset<std::string> all;
    list(*volume, volume->root(), "", all);
    EXPECT_EQ(all, expected_tree());
    for (const std::string& file : files_) EXPECT_EQ(content(*volume, walk(*volume, file)), file);
    finish(*volume, volume->root());
  }
  EXPECT_EQ(flags_of(log), FS_APPEND_FL);
  EXPECT_EQ(flags_of(fixed), FS_IMMUTABLE_FL);
  EXPECT_EQ(check_bricks(cluster_), "");
  for (const fs::path& file : {log, fixed}) set_flags(file, 0);
}

TEST_F(Adoption, Finished_TellsOfEverythingThatIsHidden) {
  struct Hidden {
    std::string name;
    uint16_t brick;
  };
  std::vector<Hidden> hidden;
  const auto authority = [&](const std::string& name) { return cluster_.map().layout(0)->place(kRootId, name); };
  for (int i = 0; i < 8; ++i) {
    const std::string file = "both" + std::to_string(i), mixed = "mixed" + std::to_string(i);
    for (uint16_t ordinal = 1; ordinal <= 3; ++ordinal) {
      const fs::path root = cluster_.brick_path(ordinal);
      std::ofstream(root / file) << ordinal;
      if (ordinal != authority(file)) hidden.push_back({file, ordinal});
      // A directory hides files, and a file directories.
      if ((i % 2 == 0) == (ordinal == authority(mixed))) fs::create_directory(root / mixed);
      else std::ofstream(root / mixed) << ordinal;
      if (ordinal != authority(mixed)) hidden.push_back({mixed, ordinal});
    }
  }
  cluster_.start_all();
  auto volume = cluster_.mount();
  std::ostringstream log;
  auto& sinks = spdlog::default_logger()->sinks();
  sinks.push_back(std::make_shared<spdlog::sinks::ostream_sink_mt>(log));
  const auto finished = dht::finish_adoption(volume->components().names, volume->root(), kRoot);
  sinks.pop_back();
  EXPECT_EQ(code(finished), 0);
  for (const Hidden& entry : hidden)
    EXPECT_NE(log.str().find("name=\"" + entry.name + "\" brick=" + std::to_string(entry.brick) + ":"),
              std::string::npos)
        << entry.name << " on " << entry.brick;
  for (int i = 0; i < 8; ++i)
    for (const std::string& name : {"both" + std::to_string(i), "mixed" + std::to_string(i)})
      EXPECT_EQ(log.str().find("name=\"" + name + "\" brick=" + std::to_string(authority(name)) + ":"),
                std::string::npos);
  volume.reset();
  std::istringstream wrong(check_bricks(cluster_));
  for (std::string line; std::getline(wrong, line);)  // a brick alone does not know that nobody will ever ask for it
    EXPECT_NE(line.find("[no-id]"), std::string::npos) << line;
}

// mkfs makes one on each brick that is a whole file system.
TEST(AdoptionOfNothing, LostAndFound_IsADirectoryAsAnyOther) {
  Cluster cluster(Cluster::Options{.bricks = 3, .adopt = true});
  for (uint16_t ordinal = 1; ordinal <= 3; ++ordinal) fs::create_directory(cluster.brick_path(ordinal) / "lost+found");
  cluster.start_all();
  auto volume = cluster.mount();
  EXPECT_EQ(code(volume->lookup(volume->root(), "lost+found", kRoot)), 0);
  volume.reset();
  EXPECT_EQ(check_bricks(cluster), "");
}

class AdoptionFault : public Adoption {};

TEST(AdoptionOfOneBrick, FilesOnOneBrickAlone_AreThere_AndTheBricksAgree) {
  for (const uint16_t with_files : {1, 2, 3}) {
    for (const bool looked_at : {false, true}) {
      Cluster cluster(Cluster::Options{.bricks = 3, .adopt = true});
      const fs::path brick = cluster.brick_path(with_files);
      fs::create_directory(brick / "dir");
      std::ofstream(brick / "dir" / "file") << "content";
      cluster.start_all();
      if (looked_at) {
        auto volume = cluster.mount();
        auto dir = volume->lookup(volume->root(), "dir", kRoot);
        ASSERT_EQ(code(dir), 0) << with_files;
        EXPECT_EQ(code(volume->lookup(dir->node, "file", kRoot)), 0) << with_files;
      }
      EXPECT_EQ(cluster.check(), "") << with_files << (looked_at ? ", looked at" : "");
    }
  }
}

TEST_F(AdoptionFault, BrickDown_AbsentNameIsNoENOENT) {
  put_files();
  cluster_.kill(2);
  auto volume = cluster_.mount(client::OnBrickDown::kError, 0);
  EXPECT_EQ(code(volume->lookup(volume->root(), "missing", kRoot)), EIO);
  cluster_.restart(2);
  auto back = cluster_.mount();
  for (const std::string& file : files_) ASSERT_TRUE(walk(*back, file));
}

TEST_F(AdoptionFault, ClientDiesWhileUniting_NextOneCompletesIt) {
  put_files();
  for (int requests = 1; requests < 30; ++requests) {
    auto dying = cluster_.mount();
    die_after(*dying, requests);
    (void)dying->lookup(dying->root(), "shared" + std::to_string(requests % 4), kRoot);
    dying->components().rpc.before_request = nullptr;
  }
  auto volume = cluster_.mount();
  for (const std::string& file : files_) ASSERT_TRUE(walk(*volume, file));
  std::multiset<std::string> all;
  list(*volume, volume->root(), "", all);
  EXPECT_EQ(all, expected_tree());
  volume.reset();
  EXPECT_EQ(check_bricks(cluster_), "");
}

}  // namespace
}  // namespace voldfs::test
