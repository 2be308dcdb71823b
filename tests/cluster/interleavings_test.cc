#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <condition_variable>
#include <filesystem>
#include <random>
#include <thread>
#include <optional>

#include "brick/wire/op_info.h"
#include "dht/components.h"
#include "tests/lib/seed.h"
#include "tests/lib/steps.h"
#include "tests/lib/movers.h"

// A few clients change a few names, and the test chooses in which order their requests reach the bricks: one client
// runs at a time, and is stopped before some request while the others go on for long. Threads that are left to
// themselves hardly ever come to such orders (Burckhardt et al., "A randomized scheduler with probabilistic guarantees
// of finding bugs", 2010).
//
// After each round the answers and the names must be those of some order of the calls (linearizability), and the bricks
// must hold one link for each name. VOLDFS_ROUNDS: how many. VOLDFS_FIRST_ROUND: where to begin; its number is all that
// a round's choices depend on. One that fails prints its requests.

namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

constexpr size_t kBricks = 3, kClients = 3, kCalls = 3, kFiles = 3, kNames = 3;
constexpr size_t kMovers = kClients;  // they take their turns as one more client
constexpr int kNothing = -1, kDirectory = kFiles;
using Names = std::array<int, kNames>;  // the file that each leads to

// Lets one of the clients' threads run at a time. Any thread.
class Turns {
 public:
  // `head_start`: so many requests of the movers come first. Without it there are no movers.
  explicit Turns(uint64_t seed, std::optional<uint64_t> head_start)
      : random_(seed), head_start_(head_start.value_or(0)) {
    if (head_start) queue_.push_back(kMovers);
    for (size_t client = 0; client < kClients; ++client) queue_.push_back(client);
  }
  // Returns when it is the client's turn. Now and then it goes to the end of the queue first.
  void take(size_t client) {
    std::unique_lock lock(mutex_);
    if (client == kMovers && head_start_ > 0) {
      --head_start_;
    } else if (queue_.front() == client && random_() % mean_requests_ == 0) {
      std::ranges::rotate(queue_, queue_.begin() + 1);
      if (queue_.size() > 2 && random_() % 2) std::swap(queue_[0], queue_[1]);
      changed_.notify_all();
    }
    changed_.wait(lock, [&] { return queue_.front() == client; });
  }
  void leave(size_t client) {
    std::lock_guard lock(mutex_);
    std::erase(queue_, client);
    changed_.notify_all();
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::mt19937_64 random_;
  uint64_t head_start_;
  const uint64_t mean_requests_ = 3 + random_() % 12;  // of a turn
  std::vector<size_t> queue_;
};

struct Call {
  enum Kind { kLink, kUnlink, kRename, kRenameToFree, kExchange, kLookup, kMkdir, kRmdir, kKinds } kind;
  size_t name, to;
  int file;  // that is linked, or was found
  int error = 0;
  size_t begun = 0, ended = 0;  // places in the trace

  static Call any(std::mt19937_64& random, bool with_directories) {
    const size_t kinds = with_directories ? kKinds : kMkdir;  // links twice as often
    const size_t name = random() % kNames;
    return {static_cast<Kind>(random() % (kinds + 1) % kinds), name, (name + 1 + random() % (kNames - 1)) % kNames,
            static_cast<int>(random() % kFiles)};
  }

  // Does it as a local file system would. False: that answers otherwise.
  bool fits(Names& names) const {
    int &source = names[name], &target = names[to];
    const bool makes = kind == kLink || kind == kMkdir, is_directory = source == kDirectory;
    if (makes != (source == kNothing)) return error == (makes ? EEXIST : ENOENT);
    if (kind == kUnlink && is_directory) return error == EISDIR;
    if (kind == kRmdir && !is_directory) return error == ENOTDIR;
    if (kind == kRename && target != kNothing && is_directory != (target == kDirectory))
      return error == (is_directory ? ENOTDIR : EISDIR);
    if (kind == kExchange && target == kNothing) return error == ENOENT;
    if (kind == kRenameToFree && target != kNothing) return error == EEXIST;
    if (kind == kLookup) return error == 0 && source == file;
    if (makes) source = kind == kLink ? file : kDirectory;
    else if (kind == kUnlink || kind == kRmdir) source = kNothing;
    else if (kind == kExchange) std::swap(source, target);
    else if (source != target || is_directory) target = std::exchange(source, kNothing);
    return error == 0;
  }
};

// Whether the calls lead from the ones to the others in some order, in which none comes before one that had ended when
// it began (Wing and Gong, "Testing and verifying concurrent objects", 1993).
bool is_linearizable(const std::vector<Call>& calls, const Names& before, const Names& after) {
  if (calls.empty()) return before == after;
  const size_t first_end = std::ranges::min(calls, {}, &Call::ended).ended;
  for (size_t i = 0; i < calls.size(); ++i) {
    Names names = before;
    if (calls[i].begun > first_end || !calls[i].fits(names)) continue;
    std::vector<Call> rest = calls;
    rest.erase(rest.begin() + static_cast<ptrdiff_t>(i));
    if (is_linearizable(rest, names, after)) return true;
  }
  return false;
}

class Interleavings : public testing::TestWithParam<bool> {
 protected:
  Interleavings() {
    for (auto& client : clients_) client = std::make_unique<TreeMount>(cluster_);
  }

  void play(uint64_t seed, bool with_movers = false) {
    std::mt19937_64 random(seed);
    const bool with_directories = random() % 2;
    const Names before = set_up(random, with_directories);
    std::optional<uint64_t> head_start;
    if (with_movers) {
      head_start = random() % 120;
      start_reshuffle(cluster_, {1U << random() % 5, 1U << random() % 5, 1U << random() % 5});
    }
    Turns turns(random(), head_start);
    std::vector<Call> calls;
    while (calls.size() < kClients * kCalls) calls.push_back(Call::any(random, with_directories));
    // One that takes all others for dead, and ends their transactions.
    if (GetParam()) clients_.back()->volume->components().settle_after_ms = 0;
    {
      std::vector<std::jthread> threads;
      if (with_movers) threads.emplace_back([&] { run_movers(turns); });
      for (size_t i = 0; i < kClients; ++i)
        threads.emplace_back([&, i] { run_client(i, turns, std::span(calls).subspan(i * kCalls, kCalls)); });
    }
    const Names after = look();
    SCOPED_TRACE(fmt::format("VOLDFS_FIRST_ROUND={}\n{}", seed, trace_));
    EXPECT_TRUE(is_linearizable(calls, before, after));
    expect_links(after);
    if (!HasFailure()) witness_.remove_all();
  }

  void check_bricks() {
    clients_ = {};  // which tells what nobody has waited for
    witness_.volume.reset();
    EXPECT_EQ(cluster_.check(), "");
  }

 private:
  // Each file has one more name, which nobody touches.
  Names set_up(std::mt19937_64& random, bool with_directories) {
    trace_.clear();
    const auto name_at = [&](const char* kind, size_t number, uint16_t brick) {
      return cluster_.name_at(brick, witness_.root, fmt::format("{}{}@{}_", kind, number, brick));
    };
    for (size_t i = 0; i < kFiles; ++i) {
      files_[i].brick = static_cast<uint16_t>(1 + random() % 2);
      files_[i].name = name_at("file", i, files_[i].brick);
      files_[i].id = witness_.file(witness_.root, files_[i].name);
    }
    for (size_t i = 0; i < kNames; ++i) {
      names_[i] = name_at("name", i, static_cast<uint16_t>(1 + random() % kBricks));
      Call link{Call::kLink, i, i, static_cast<int>(random() % kFiles)};
      if (random() % 4 == 0) continue;
      if (with_directories && random() % 2)
        make_spread_directory(names_[i], static_cast<uint16_t>(1 + random() % kBricks));
      else EXPECT_EQ(make(witness_, link), 0);
    }
    witness_.volume->components().finished_txns.tell_all();
    return look();
  }

  void make_spread_directory(const std::string& name, uint16_t brick) {
    const dht::NodePtr dir = witness_.directory(witness_.root, name);
    const std::string inside = cluster_.name_at(brick, dir);
    witness_.file(dir, inside);
    EXPECT_EQ(code(witness_.volume->unlink(dir, inside, kRoot)), 0);
  }

  void run_client(size_t client, Turns& turns, std::span<Call> calls) {
    static constexpr const char* kKindNames[] = {"link",     "unlink", "rename", "rename to free",
                                                 "exchange", "lookup", "mkdir",  "rmdir"};
    dht::Components& volume = clients_[client]->volume->components();
    const auto note = [&](const std::string& what) {
      trace_ += std::string(8 * client, ' ') + what + '\n';
      return trace_.size();
    };
    volume.rpc.before_request = [&, own = std::this_thread::get_id()](uint16_t brick, const wire::Request& request) {
      if (std::this_thread::get_id() != own) return Result<void>();
      turns.take(client);
      note(fmt::format("  {} @{}", wire::op_name(static_cast<wire::Op>(request.header().op)), brick));
      return Result<void>();
    };
    for (Call& call : calls) {
      turns.take(client);
      const bool has_one_name = call.kind == Call::kUnlink || call.kind >= Call::kLookup;
      const std::string other = call.kind == Call::kLink ? file(call.file).name : has_one_name ? "" : names_[call.to];
      call.begun = note(fmt::format("{} {} {}", kKindNames[call.kind], names_[call.name], other));
      call.error = make(*clients_[client], call);
      call.ended = note(call.kind == Call::kLookup && call.error == 0 ? "= " + text(call.file)
                                                                      : fmt::format("= {}", call.error));
    }
    volume.rpc.before_request = nullptr;
    volume.finished_txns.tell_all();
    turns.leave(client);
  }

  void run_movers(Turns& turns) {
    SteppedMovers movers(cluster_);
    for (auto& [ordinal, mover] : movers.each) {
      mover.components().rpc.before_request = [&, own = std::this_thread::get_id()](uint16_t, const wire::Request&) {
        if (std::this_thread::get_id() == own) turns.take(kMovers);
        return Result<void>();
      };
    }
    EXPECT_EQ(movers.finish(), "");
    turns.leave(kMovers);
  }

  int make(TreeMount& mount, Call& call) {
    const std::string &name = names_[call.name], &to = names_[call.to];
    switch (call.kind) {
      case Call::kUnlink: return code(mount.volume->unlink(mount.root, name, kRoot));
      case Call::kRename: return mount.rename(name, to);
      case Call::kRenameToFree: return mount.rename(name, to, RENAME_NOREPLACE);
      case Call::kExchange: return mount.rename(name, to, RENAME_EXCHANGE);
      case Call::kMkdir: return code(mount.volume->mkdir(mount.root, name, 0755, kRoot));
      case Call::kRmdir: return code(mount.volume->rmdir(mount.root, name, kRoot));
      default: break;
    }
    const auto found = mount.volume->lookup(mount.root, call.kind == Call::kLink ? file(call.file).name : name, kRoot);
    if (!found) return code(found);
    if (call.kind == Call::kLink) return code(mount.volume->link(found->node, mount.root, name, kRoot));
    call.file = static_cast<int>(std::ranges::find(files_, found->node->id(), &File::id) - files_.begin());
    return 0;
  }

  Names look() {
    Names names;
    for (size_t i = 0; i < kNames; ++i) {
      Call lookup{Call::kLookup, i, i, kNothing};
      const int error = make(witness_, lookup);
      EXPECT_TRUE(error == 0 || error == ENOENT) << error;
      names[i] = lookup.file;
      trace_ += fmt::format("{} is {}\n", names_[i], text(lookup.file));
    }
    return names;
  }

  void expect_links(const Names& names) const {
    for (int number = 0; number < static_cast<int>(kFiles); ++number) {
      const dht::NodePtr node = witness_.volume->lookup(witness_.root, file(number).name, kRoot).value().node;
      const fs::path brick = cluster_.brick_path(node->location().brick), kept = brick / file(number).name;
      EXPECT_EQ(fs::hard_link_count(kept), 1u + std::ranges::count(names, number)) << kept;
      for (size_t i = 0; i < kNames; ++i) {
        std::error_code missing;
        EXPECT_EQ(fs::equivalent(kept, brick / names_[i], missing), names[i] == number) << kept << " " << names_[i];
      }
    }
  }

  struct File {
    uint16_t brick;
    std::string name;
    Id id;
  };
  const File& file(int number) const { return files_.at(static_cast<size_t>(number)); }
  std::string text(int number) const {
    return number == kNothing ? "nothing" : number == kDirectory ? "a directory" : file(number).name;
  }

  Cluster cluster_{Cluster::Options{.bricks = kBricks}};
  TreeMount witness_{cluster_};
  std::array<std::unique_ptr<TreeMount>, kClients> clients_;
  std::array<File, kFiles> files_;
  std::array<std::string, kNames> names_;
  std::string trace_;  // written by whose turn it is
};

TEST_P(Interleavings, OfChangesOfNames_AreAsOneAfterTheOther) {
  const uint64_t first = environment("VOLDFS_FIRST_ROUND", 0), rounds = environment("VOLDFS_ROUNDS", 200);
  for (uint64_t round = 0; round < rounds && !HasFailure(); ++round) play(first + round);
  if (!HasFailure()) check_bricks();
}

TEST_P(Interleavings, WithFlipsAndMoves_AreAsOneAfterTheOther) {
  const uint64_t first = environment("VOLDFS_FIRST_ROUND", 0), rounds = environment("VOLDFS_ROUNDS", 25);
  for (uint64_t round = 0; round < rounds && !HasFailure(); ++round) play(first + round, true);
  if (!HasFailure()) check_bricks();
}

INSTANTIATE_TEST_SUITE_P(All, Interleavings, testing::Bool(),
                         [](const auto& info) { return info.param ? "DriversTakenForDead" : "Patient"; });

}  // namespace
}  // namespace voldfs::test
