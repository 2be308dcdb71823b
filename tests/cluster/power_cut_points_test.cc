#include <fcntl.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <thread>

#include "brick/server/ops/operations.h"
#include "dht/components.h"
#include "dht/repair/housework.h"
#include "dht/names/brick_sync.h"
#include "tests/cluster/loop_disks.h"
#include "tests/cluster/name_promise.h"
#include "tests/cluster/name_script.h"
#include "tests/lib/movers.h"
#include "tests/lib/scrubs.h"
#include "tests/lib/seed.h"
#include "tests/lib/steps.h"

namespace voldfs::test {
namespace {

constexpr uint16_t kCutBricks = 3;

struct CutSite {
  Cluster cluster{{.bricks = kCutBricks, .adopt = true}};
  LoopDisks disks{cluster};
};

// Runs a script, cuts the power, recovers, and checks the promise. It chooses the brick of each name and object, the
// request before which the power fails, the bricks that lose it, how far each journal has come, and the scrubs' order.
class PowerCutTrial {
 public:
  PowerCutTrial(CutSite& site, Choices& choices) : cluster_(site.cluster), disks_(site.disks), choices_(choices) {}

  void run(const std::string& script) {
    const std::vector<NameCall> calls = parse_script(script);
    prepare(calls);
    mount_->volume->components().rpc.before_request = [this, own = std::this_thread::get_id()](
                                                          uint16_t brick, const wire::Request& request) {
      return std::this_thread::get_id() == own ? before_request(brick, request) : fail(EHOSTDOWN);
    };
    for (const NameCall& call : calls) {
      story_ += "\n" + call.verb + ":";
      const int result = perform(call);
      if (is_dark_) break;
      ASSERT_EQ(result, 0) << script << story_;
      if (!choices_.once_in(4)) mount_->volume->components().finished_txns.tell_all();
      if (is_dark_) break;
    }
    is_dark_ = true;
    nodes_.clear();
    mount_.reset();
    recover(cut_power());
    SCOPED_TRACE(script + "\n" + story_);
    check();
  }

 private:
  using Name = NamePromise::Name;

  // Bricks that nothing has been put on yet are alike.
  uint16_t choose_brick() {
    const auto brick = static_cast<uint16_t>(1 + choices_.below(std::min<size_t>(bricks_used_ + 1, kCutBricks)));
    bricks_used_ = std::max(bricks_used_, brick);
    return brick;
  }

  Name name_of(const std::string& path) {
    const size_t slash = path.rfind('/');
    const Id dir = slash == std::string::npos ? top_ : object_at(path.substr(0, slash));
    const std::string label = path.substr(slash + 1);
    std::string& name = names_[{dir, label}];
    if (name.empty()) {
      const uint16_t brick = choose_brick();
      name = cluster_.name_at(brick, nodes_.at(dir), fmt::format("{}@{}_", label, brick));
    }
    return {dir, name};
  }
  Id object_at(const std::string& path) { return promise_.names().at(name_of(path)); }

  int make(const Name& name, bool is_directory) {
    dht::Volume& volume = *mount_->volume;
    const auto made = is_directory ? volume.mkdir(nodes_.at(name.first), name.second, S_IRWXU, kRoot)
                                   : volume.mknod(nodes_.at(name.first), name.second, S_IFREG | S_IRWXU, 0, kRoot);
    if (!made) return code(made);
    nodes_[made->node->id()] = made->node;
    promise_.link(made->node->id(), name);
    return is_directory ? 0 : code(volume.setattr(made->node, nullptr, size_of_one(), wire::kSetSize, kRoot));
  }
  static wire::Attr size_of_one() {
    wire::Attr attr{};
    attr.size = 1;
    return attr;
  }

  int rename(const Name& from, const Name& to, uint32_t flags) {
    const Id moved = promise_.names().at(from);
    const Id other = promise_.names().contains(to) ? promise_.names().at(to) : Id{};
    const dht::NodePtr& dir = nodes_.at(from.first);
    if (flags == RENAME_EXCHANGE) promise_.link(other, from);
    else promise_.unlink(from);
    if (moved == other && flags == 0) return code(mount_->volume->unlink(dir, from.second, kRoot));  // as mv(1) does
    promise_.link(moved, to);
    return code(mount_->volume->rename(dir, from.second, nodes_.at(to.first), to.second, flags, kRoot));
  }

  int fsync(const Id& object) {
    dht::Volume& volume = *mount_->volume;
    const dht::NodePtr& node = nodes_.at(object);
    const auto sync_file = [&](const dht::OpenFilePtr& file) {
      const auto synced = volume.fsync(file, false, kRoot);
      volume.release(file, kRoot);
      return synced;
    };
    const auto synced = node->is_directory() ? volume.fsync_directory(node, kRoot)
                                             : volume.open(node, O_RDONLY, kRoot).and_then(sync_file);
    if (synced) promise_.synced(object);
    return code(synced);
  }

  int idle() {
    dht::Components& parts = mount_->volume->components();
    parts.finished_txns.tell_all();
    for (uint16_t brick = 1; brick <= kCutBricks; ++brick)
      if (const auto freed = dht::free_replaced_files(parts.names, brick, kRoot); !freed) return code(freed);
    return 0;
  }

  int rebalance() {
    mount_->volume->components().finished_txns.tell_all();
    if (is_dark_) return EIO;
    std::vector<uint32_t> weights(kCutBricks, 1);
    weights[choices_.below(kCutBricks)] = 4;
    start_reshuffle(cluster_, weights);
    EXPECT_EQ(SteppedMovers(cluster_).finish(), "");
    return 0;
  }

  int perform(const NameCall& call) {
    if (call.path.empty()) return call.verb == "idle" ? idle() : rebalance();
    const Name name = name_of(call.path);
    if (call.verb == "create" || call.verb == "mkdir") return make(name, call.verb == "mkdir");
    if (call.verb == "fsync") return fsync(object_at(call.path));
    if (call.verb == "mv" || call.verb == "swap")
      return rename(name, name_of(call.to), call.verb == "mv" ? 0 : RENAME_EXCHANGE);
    dht::Volume& volume = *mount_->volume;
    if (call.verb == "ln") {
      const Name to = name_of(call.to);
      promise_.link(object_at(call.path), to);
      return code(volume.link(nodes_.at(object_at(call.path)), nodes_.at(to.first), to.second, kRoot));
    }
    if (call.verb == "rmfull")
      return code(volume.rmdir(nodes_.at(name.first), name.second, kRoot)) == ENOTEMPTY ? 0 : EIO;
    promise_.unlink(name);
    const dht::NodePtr& dir = nodes_.at(name.first);
    return code(call.verb == "rm" ? volume.unlink(dir, name.second, kRoot) : volume.rmdir(dir, name.second, kRoot));
  }

  // Makes those parts of the first tree that the calls touch.
  void prepare(const std::vector<NameCall>& calls) {
    const dht::NodePtr top = mount_->directory(mount_->root, cluster_.name_at(choose_brick(), mount_->root));
    top_ = top->id();
    nodes_[top_] = top;
    for (const auto& [path, is_directory] : kFirstTree) {
      const auto touches = [first = path[0]](const NameCall& call) {
        return call.path[0] == first || call.to[0] == first;
      };
      if (std::ranges::none_of(calls, touches)) continue;
      const Name first = name_of(path + "-first");
      ASSERT_EQ(make(first, is_directory), 0);
      ASSERT_EQ(rename(first, name_of(path), 0), 0);
      promise_.synced(object_at(path));
      story_ += fmt::format("{} was {}; ", name_of(path).second, first.second);
    }
    ASSERT_EQ(idle(), 0);
    ASSERT_EQ(code(dht::sync_bricks(mount_->volume->components().rpc, {1, 2, 3}, kRoot)), 0);
  }

  Result<void> before_request(uint16_t brick, const wire::Request& request) {
    constexpr size_t kRequestsPerCut = 40;
    constexpr size_t kRequestsPerCommit = 6;
    if (is_dark_) return fail(EIO);
    const server::Operation& operation = *server::find_operation(static_cast<wire::Op>(request.header().op));
    const bool is_sync = operation.op == wire::Op::kSyncNames || operation.op == wire::Op::kFsync;
    if (!operation.recalls() && !operation.once() && !is_sync && operation.op != wire::Op::kBatch) return {};
    is_dark_ = choices_.once_in(kRequestsPerCut);
    if (is_dark_) return fail(EIO);
    if (!changed_.insert(brick).second && !committed_.contains(brick) && choices_.once_in(kRequestsPerCommit))
      commit(brick);
    story_ += fmt::format(" {}:{}({} {})", brick, operation.name, request.name(), request.name2());
    return {};
  }

  void commit(uint16_t brick) {
    story_ += fmt::format(" [{} commits]", brick);
    disks_.commit(brick);
    committed_.insert(brick);
  }

  // Returns the bricks that have lost it, in the order of their scrubs.
  std::vector<uint16_t> cut_power() {
    std::vector<uint16_t> order;
    for (const uint16_t brick : changed_) {
      if (choices_.once_in(4)) continue;
      if (!committed_.contains(brick) && choices_.once_in(4)) commit(brick);
      disks_.cut_power(brick);
      order.insert(order.begin() + static_cast<ptrdiff_t>(choices_.below(order.size() + 1)), brick);
    }
    return order;
  }

  void recover(const std::vector<uint16_t>& order) {
    mount_.emplace(cluster_);
    dht::Components& parts = mount_->volume->components();
    parts.settle_after_ms = 0;
    if (!order.empty() && choices_.once_in(2)) {
      story_ += "\nlookups";
      for (const auto& [label, name] : names_)
        if (const auto dir = parts.directories.find(label.first, kRoot))
          story_ += fmt::format(" {}={}", name, code(mount_->volume->lookup(*dir, name, kRoot)));
    }
    const std::atomic<bool> stop = false;
    if (choices_.once_in(2)) {
      story_ += "\nsettling";
      for (uint16_t brick = 1; brick <= kCutBricks; ++brick)
        EXPECT_EQ(code(dht::Housework(parts.names, brick, stop).settle()), 0);
    }
    for (size_t next = 0; next < order.size();) {
      std::vector<uint16_t> group;
      story_ += "\nscrub";
      do {
        story_ += fmt::format(" {}", order[next]);
        group.push_back(order[next++]);
      } while (next < order.size() && choices_.once_in(2));
      EXPECT_EQ(idle(), 0) << story_;
      EXPECT_EQ(code(scrub_bricks(*mount_->volume, group)), 0) << story_;
      for (const uint16_t brick : group) cluster_.brick(brick).scrubbed();
    }
    for (uint16_t brick = 1; brick <= kCutBricks; ++brick)
      EXPECT_EQ(code(dht::Housework(parts.names, brick, stop).settle()), 0);
  }

  void collect(const dht::NodePtr& dir, NamePromise::Names& found) {
    for (const std::string& name : mount_->names(dir)) {
      const auto entry = mount_->volume->lookup(dir, name, kRoot);
      ASSERT_EQ(code(entry), 0) << name;
      EXPECT_TRUE(!entry->lost && entry->attr.nlink != 0) << name << " leads to nothing";
      const auto is_same = [&](const auto& other) { return other.second == entry->node->id(); };
      ASSERT_FALSE(entry->node->is_directory() && std::ranges::any_of(found, is_same)) << name << " is a second name";
      found[{dir->id(), name}] = entry->node->id();
      if (entry->node->is_directory()) collect(entry->node, found);
    }
  }

  void check() {
    mount_.emplace(cluster_);
    mount_->volume->components().settle_after_ms = 0;
    NamePromise::Names found;
    collect(mount_->root, found);
    EXPECT_EQ(promise_.check(top_, found), "") << text(mount_->tree());
    mount_->remove_all();
  }

  Cluster& cluster_;
  LoopDisks& disks_;
  Choices& choices_;
  NamePromise promise_;
  Id top_;
  std::map<Name, std::string> names_;  // by label
  uint16_t bricks_used_ = 0;
  std::set<uint16_t> changed_, committed_;
  bool is_dark_ = false;
  std::string story_;
  std::optional<TreeMount> mount_{cluster_};
  std::map<Id, dht::NodePtr> nodes_;
};

// VOLDFS_ROUNDS overrides `trials`. 0 stands for every combination of choices.
void run_cut_trials(size_t trials, const std::function<std::string(Choices&)>& script) {
  constexpr size_t kTrialsPerSite = 8;
  trials = environment("VOLDFS_ROUNDS", trials);
  Choices choices = trials == 0 ? Choices() : Choices(begin_with_seed());
  std::optional<CutSite> site;
  size_t done = 0;
  do {
    if (done++ % kTrialsPerSite == 0) site.emplace();
    PowerCutTrial(*site, choices).run(script(choices));
    site->cluster.restart(site->cluster.map().root_home);  // or the next trial would wait for the volume's lock
  } while (!testing::Test::HasFailure() && choices.advance() && done != trials);
  fmt::print("{} power cuts\n", done);
}

// Each needs one of the rules of docs/design/power-cuts.md.
const std::map<std::string, std::string> kCutScripts{
    {"Rename", "mv a x"},
    {"Rotation", "mv a x; mv b a"},
    {"RenameAndCreate", "mv a x; create a"},
    {"ChainAndReuse", "mv a x; mv x y; mv b x"},
    {"Replace", "mv b a"},
    {"ReplaceByUnsynced", "create x; mv x a"},
    {"ReplaceTwice", "create x; mv x a; create y; mv y a"},
    {"ReplaceANewName", "mv a x; mv b x"},
    {"ReplaceAndFree", "create x; mv x a; idle"},
    {"RemoveAndReuse", "rm a; mv b a"},
    {"LinkAndUnlink", "ln a x; rm a; mv b a"},
    {"LinkAndReplace", "ln a x; mv b a"},
    {"RollBack", "ln a x; mv b a; mv x a"},
    {"EmptyAndRemove", "mv d/c x; rmdir d"},
    {"LinkOutAndRemove", "ln d/c x; rm d/c; rmdir d"},
    {"IntoNewDirectories", "mkdir x; mkdir x/y; mv a x/y/z"},
    {"IntoAReusedName", "mv a x; mkdir a; mv b a/y"},
    {"IntoARemadeDirectory", "rmdir e; mkdir e; mv a e/x"},
    {"MoveDirectory", "mv d e/x"},
    {"MoveDirectoryAndFailToRemove", "mkdir x; mv d x/y; rmfull x"},
    {"FillAndFailToRemove", "mkdir e/x; mv a e/x/y; rmfull e"},
    {"RotateDirectories", "mv d x; mv e d"},
    {"TurnDirectoriesOver", "mv d e/x; mv e/x y; mv e y/z"},
    {"ReplaceDirectory", "mv d e"},
    {"Exchange", "swap a b"},
    {"ExchangeWithDirectory", "swap a d; mv b d"},
    {"RotationAroundRebalance", "mv a x; rebalance; mv b a"},
    {"ReplaceAroundRebalance", "mv b a; rebalance; mv d/c a"},
};

using PowerCutPointsFaultSlow = testing::TestWithParam<std::pair<const std::string, std::string>>;
INSTANTIATE_TEST_SUITE_P(Each, PowerCutPointsFaultSlow, testing::ValuesIn(kCutScripts),
                         [](const auto& each) { return each.param.first; });

TEST_P(PowerCutPointsFaultSlow, SyncedObjects_KeepAName) {
  run_cut_trials(48, [](Choices&) { return GetParam().second; });
}

TEST(PowerCutFault, AnyFourCalls_SyncedObjectsKeepAName) {
  run_cut_trials(24, [](Choices& choices) { return choose_script(choices, environment("VOLDFS_CALLS", 4)); });
}

}  // namespace

}  // namespace voldfs::test
