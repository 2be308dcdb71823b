#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fs.h>

#include <algorithm>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "tests/lib/seed.h"
#include "tests/lib/steps.h"

// Several clients change the same few names at the same time. Nobody can say what comes of it, but: each file has a
// name that nobody touches, so that it must be there in the end, with as many links as there are names of it; each call
// ends with what rename(2) and its like may say; and the bricks hold nothing else. VOLDFS_CONTENTION_STEPS: of each
// client. VOLDFS_SEED: the same choices, not the same order.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

constexpr size_t kClients = 4, kFiles = 4, kNames = 5;
constexpr uint64_t kSteps = 250;

class Client {
 public:
  Client(Cluster& cluster, const std::vector<std::string>& names, const std::vector<std::string>& files, uint64_t seed,
         bool directories)
      : mount_(cluster), names_(names), files_(files), random_(seed), directories_(directories) {}

  void run(uint64_t steps) {
    for (const std::string& file : files_) nodes_.push_back(mount_.volume->lookup(mount_.root, file, kRoot)->node);
    for (uint64_t i = 0; i < steps; ++i) step();
    mount_.volume->components().finished_txns.tell_all();
  }
  // Answers that no local file system gives.
  const std::set<std::string>& strange() const { return strange_; }

 private:
  size_t any(size_t count) { return std::uniform_int_distribution<size_t>(0, count - 1)(random_); }
  const std::string& name() { return names_[any(names_.size())]; }

  void expect(const char* call, int error, const std::set<int>& may_be) {
    if (error != 0 && !may_be.contains(error)) strange_.insert(std::string(call) + ": " + std::to_string(error));
  }

  void step() {
    dht::Volume& volume = *mount_.volume;
    const dht::NodePtr& root = mount_.root;
    switch (any(directories_ ? 9 : 7)) {
      case 0:
      case 1: return expect("link", code(volume.link(nodes_[any(kFiles)], root, name(), kRoot)), {EEXIST});
      case 2: return expect("unlink", code(volume.unlink(root, name(), kRoot)), {ENOENT, EISDIR});
      case 3: return expect("rename", mount_.rename(name(), name()), {ENOENT, EISDIR, ENOTDIR, ENOTEMPTY});
      case 4: return expect("exchange", mount_.rename(name(), name(), RENAME_EXCHANGE), {ENOENT});
      case 5: return expect("rename to free", mount_.rename(name(), name(), RENAME_NOREPLACE), {ENOENT, EEXIST});
      case 6: {
        auto found = volume.lookup(root, name(), kRoot);
        return expect("lookup", code(found), {ENOENT});
      }
      case 7: return expect("mkdir", code(volume.mkdir(root, name(), 0755, kRoot)), {EEXIST});
      default: return expect("rmdir", code(volume.rmdir(root, name(), kRoot)), {ENOENT, ENOTDIR, ENOTEMPTY});
    }
  }

  TreeMount mount_;
  const std::vector<std::string>& names_;
  const std::vector<std::string>& files_;
  std::vector<dht::NodePtr> nodes_;
  std::mt19937_64 random_;
  const bool directories_;
  std::set<std::string> strange_;
};

class ContentionSlow : public testing::TestWithParam<bool> {};

TEST_P(ContentionSlow, ManyClients_EachFileHasAsManyLinksAsNames) {
  const uint64_t seed = begin_with_seed(), steps = environment("VOLDFS_CONTENTION_STEPS", kSteps);
  SCOPED_TRACE("VOLDFS_SEED=" + std::to_string(seed));
  Cluster cluster(Cluster::Options{.bricks = 3});
  TreeMount mount(cluster);
  std::vector<std::string> names, files;
  for (size_t i = 0; i < kNames; ++i) names.push_back("n" + std::to_string(i));
  std::map<Id, size_t> links;
  for (size_t i = 0; i < kFiles; ++i) {
    files.push_back("kept" + std::to_string(i));
    links[mount.file(mount.root, files.back())] = 0;
  }
  {
    std::vector<std::unique_ptr<Client>> clients;
    for (size_t i = 0; i < kClients; ++i)
      clients.push_back(std::make_unique<Client>(cluster, names, files, seed + i, GetParam()));
    std::vector<std::thread> threads;
    for (auto& client : clients) threads.emplace_back([&client, steps] { client->run(steps); });
    for (std::thread& thread : threads) thread.join();
    for (auto& client : clients) EXPECT_TRUE(client->strange().empty()) << testing::PrintToString(client->strange());
  }
  TreeMount after(cluster);
  const Tree tree = after.tree();
  for (const auto& [name, id] : tree) ++links[id];
  for (const std::string& file : files) EXPECT_TRUE(tree.contains(file)) << file;
  for (const auto& [name, id] : tree) {
    auto entry = after.volume->lookup(after.root, name, kRoot);
    ASSERT_EQ(code(entry), 0) << name;
    EXPECT_EQ(entry->attr.nlink, entry->node->is_directory() ? 2 : links[id]) << name;
  }
  EXPECT_EQ(cluster.check(), "");
  for (uint16_t ordinal = 1; ordinal <= cluster.count(); ++ordinal)
    for (const auto& parked : fs::directory_iterator(cluster.brick_path(ordinal) / ".voldfs/parked"))
      EXPECT_TRUE(parked.is_directory()) << parked.path();
}

// On most bricks the directories above a file are there only as the way to it, and go with it while others go the same
// way.
TEST(Contention, TreesThatComeAndGo_AreInNobodysWay) {
  Cluster cluster(Cluster::Options{.bricks = 4});
  const uint64_t steps = environment("VOLDFS_CONTENTION_STEPS", 50);
  std::set<Id> kept{kRootId};
  auto mount = std::make_unique<TreeMount>(cluster);
  for (dht::NodePtr dir = mount->root; kept.size() < 3; kept.insert(dir->id())) dir = mount->directory(dir, "shared");
  std::vector<std::thread> threads;
  for (size_t i = 0; i < kClients; ++i) {
    threads.emplace_back([&cluster, steps, i] {
      TreeMount own(cluster);
      dht::Volume& volume = *own.volume;
      dht::NodePtr dir = own.root;
      for (int depth = 0; depth < 2; ++depth) dir = volume.lookup(dir, "shared", kRoot)->node;
      for (uint64_t step = 0; step < steps; ++step) {
        const std::string name = std::to_string(i) + "." + std::to_string(step);
        const auto outer = own.directory(dir, name), inner = own.directory(outer, name);
        own.file(inner, name);
        EXPECT_EQ(code(volume.unlink(inner, name, kRoot)), 0) << name;
        EXPECT_EQ(code(volume.rmdir(outer, name, kRoot)), 0) << name;
        EXPECT_EQ(code(volume.rmdir(dir, name, kRoot)), 0) << name;
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  mount.reset();  // which tells what nobody has waited for
  EXPECT_EQ(cluster.check(), "");
  for (uint16_t ordinal = 1; ordinal <= cluster.count(); ++ordinal) {
    for (const auto& entry : fs::recursive_directory_iterator(cluster.brick_path(ordinal) / ".voldfs/index"))
      EXPECT_TRUE(entry.is_directory() || kept.contains(*Id::parse(entry.path().filename().string()))) << entry.path();
  }
}

INSTANTIATE_TEST_SUITE_P(All, ContentionSlow, testing::Bool(),
                         [](const auto& info) { return info.param ? "WithDirectories" : "Files"; });

}  // namespace
}  // namespace voldfs::test
