#include <sys/stat.h>

#include <map>
#include <random>
#include <set>

#include "tests/lib/seed.h"
#include "tests/mount/churn.h"
#include "tests/mount/restore_site.h"

// Diff and restore after random changes, against what a mount has shown at each snapshot.
namespace voldfs::test {
namespace {

class RestoreRounds {
 public:
  explicit RestoreRounds(Replicas replicas) : site_({.replicas = replicas}) {
    churn(site_.root, random_(), 150);
    moments_.push_back(now());
  }

  void run(uint64_t rounds) {
    for (uint64_t round = 0; round < rounds && !testing::Test::HasFailure(); ++round) {
      churn(site_.root, random_(), 20 + random_() % 100);
      const Moment goal = moments_[random_() % moments_.size()], before = now();
      moments_.push_back(before);
      check_diff(goal, before);
      check_path(goal, before);
      check_whole(goal);
    }
  }

  void rebalance() {
    const Moment before = now();
    site_.servers.grow();
    site_.servers.await_rebalance();
    EXPECT_EQ(RestoreSite::text_of(site_.diff(before.snapshot, site_.take())), "");
  }

 private:
  struct Look {
    std::string state{};  // what "modified" is about
    ino_t inode = 0;
    bool is_directory = false;
  };
  struct Moment {
    voldfs::Snapshot snapshot{};
    Manifest manifest{};
    std::map<std::string, Look> looks{};  // by the paths of a diff
  };

  static std::string without_word(std::string text, const char* word) {
    if (const size_t at = text.find(word); at != std::string::npos) text.erase(at, text.find(' ', at + 1) - at);
    return text;
  }
  static ManifestEntry without_links(const ManifestEntry& entry) {
    return {without_word(entry.content, " same-as="), without_word(entry.stamps, " links=")};
  }
  static std::filesystem::path absolute(const std::string& key) { return key == "." ? "/" : "/" + key; }

  Moment now() {
    Moment moment{site_.take(), manifest_of(site_.root)};
    for (const auto& [key, entry] : moment.manifest) {
      struct stat attr {};
      EXPECT_EQ(::lstat((site_.root / key).c_str(), &attr), 0);
      const ManifestEntry plain = without_links(entry);
      moment.looks[absolute(key)] = {plain.content + (S_ISDIR(attr.st_mode) ? "" : plain.stamps), attr.st_ino,
                                     S_ISDIR(attr.st_mode)};
    }
    return moment;
  }

  // Applied to the older paths, the diff must give the newer ones.
  void check_diff(const Moment& older, const Moment& newer) {
    const auto differences = site_.diff(older.snapshot, newer.snapshot);
    SCOPED_TRACE(RestoreSite::text_of(differences));
    std::map<std::string, std::string> becomes{{"/", "/"}};  // empty: it is removed
    std::multiset<std::string> paths, expected_paths, modified;
    std::set<ino_t> modified_inodes;
    for (const dht::Difference& each : differences) {
      if (each.kind == dht::DifferenceKind::kAdded) paths.insert(each.path);
      if (each.kind == dht::DifferenceKind::kRemoved) becomes[each.path] = "";
      if (each.kind == dht::DifferenceKind::kRenamed) becomes[each.old_path] = each.path;
      if (each.kind != dht::DifferenceKind::kModified) continue;
      modified.insert(each.path);
      modified_inodes.insert(newer.looks.at(each.path).inode);
    }
    for (const auto& [text, was] : older.looks) {
      const std::filesystem::path old_path = text;
      const std::string path =
          becomes.try_emplace(text, becomes.at(old_path.parent_path()) / old_path.filename()).first->second;
      if (path.empty()) continue;
      paths.insert(path);
      ASSERT_TRUE(newer.looks.contains(path)) << text << " has not become " << path;
      const Look& is = newer.looks.at(path);
      EXPECT_TRUE(was.state == is.state || modified_inodes.contains(is.inode)) << path << " is modified";
      EXPECT_FALSE(was.state == is.state && was.inode == is.inode && modified.contains(path)) << path << " is the same";
    }
    for (const auto& [path, look] : newer.looks) expected_paths.insert(path);
    EXPECT_EQ(paths, expected_paths);
  }

  // Where `then` has the directory that is at `path` now. Empty: nowhere.
  static std::string former_place(const Moment& then, const Moment& now, const std::string& path) {
    const auto live = now.looks.find(absolute(path));
    if (live == now.looks.end() || !live->second.is_directory) return "";
    for (const auto& [text, look] : then.looks)
      if (look.inode == live->second.inode) return text.substr(1);
    return "";
  }

  // The path in `then` that .snaps shows for `path`.
  static std::string source_of(const Moment& then, const Moment& now, const std::filesystem::path& path, bool is_last) {
    if (path.empty()) return "";
    std::string by_id = former_place(then, now, path);
    if (!is_last && !by_id.empty()) return by_id;
    const std::string by_name = source_of(then, now, path.parent_path(), /*is_last=*/false) / path.filename();
    return by_id.empty() || then.manifest.contains(by_name) ? by_name : by_id;
  }

  // `outside`, with `path` as `source` is in `inside`. Hard links across that border, and the mtime above it, do not
  // count.
  static Manifest grafted(const Manifest& outside, const std::string& path, const Manifest& inside,
                          const std::string& source) {
    Manifest all;
    for (const auto& [key, entry] : outside)
      if (key != path && !key.starts_with(path + "/")) all[key] = without_links(entry);
    for (const auto& [key, entry] : inside)
      if (key == source || key.starts_with(source + "/")) all[path + key.substr(source.size())] = without_links(entry);
    all.at(path.find('/') == std::string::npos ? "." : path.substr(0, path.rfind('/'))).stamps.clear();
    return all;
  }

  void check_path(const Moment& goal, const Moment& before) {
    std::vector<std::string> paths;  // a directory as often as it has names below it
    for (const Moment* moment : {&goal, &before})
      for (const auto& [key, entry] : moment->manifest)
        for (std::filesystem::path path = key; !path.empty() && key != "."; path = path.parent_path())
          if (std::filesystem::is_directory(site_.root / path.parent_path())) paths.push_back(path);
    if (paths.empty()) return;
    const std::string path = paths[random_() % paths.size()];
    SCOPED_TRACE(path);
    const std::string source = source_of(goal, before, path, /*is_last=*/true);
    if (!goal.manifest.contains(source) && !before.manifest.contains(path)) return;
    const auto mismatches_with = [&](const Moment& moment, const std::string& from) {
      const Manifest found = manifest_of(site_.root);
      return mismatches(grafted(found, path, found, path), grafted(before.manifest, path, moment.manifest, from));
    };
    if (goal.manifest.contains(source)) interrupt(goal, path);
    site_.restore(goal.snapshot, path);
    EXPECT_EQ(mismatches_with(goal, source), "");
    site_.restore(before.snapshot, path);
    EXPECT_EQ(mismatches_with(before, path), "");
  }

  void check_whole(const Moment& goal) {
    interrupt(goal, "/");
    const Manifest before = manifest_of(site_.root);
    const dht::RestoreReport report = site_.restore(goal.snapshot);
    EXPECT_EQ(mismatches(manifest_of(site_.root), goal.manifest), "");
    EXPECT_FALSE(site_.restore(goal.snapshot).undo);
    if (random_() % 3 == 0) return;
    site_.undo(report);
    EXPECT_EQ(mismatches(manifest_of(site_.root), before), "");
  }

  void interrupt(const Moment& goal, const std::string& path) {
    const uint64_t percent = random_() % 100;
    const auto goes_on = [&](const dht::RestoreProgress& progress) {
      return progress.phase == dht::RestorePhase::kComparing || progress.done * 100 < percent * progress.total;
    };
    const auto result = site_.try_restore(goal.snapshot, {.path = path, .progress = goes_on});
    EXPECT_TRUE(result || result.error().starts_with("The restore was interrupted.")) << result.error();
  }

  std::mt19937_64 random_{begin_with_seed()};
  RestoreSite site_;
  std::vector<Moment> moments_;
};

TEST(RestoreRandom, PlainVolume_AfterChurn_IsAsItWas) { RestoreRounds(Replicas::kNone).run(2); }

TEST(RestoreRandom, ReplicatedVolume_AfterChurn_IsAsItWas) { RestoreRounds(Replicas::kThree).run(1); }

void restore_around_rebalance(Replicas replicas) {
  RestoreRounds rounds(replicas);
  rounds.run(environment("VOLDFS_ROUNDS", 4));
  rounds.rebalance();
  rounds.run(environment("VOLDFS_ROUNDS", 4));
}

TEST(RestoreRandomSlow, PlainVolume_AfterChurnAndRebalance_IsAsItWas) { restore_around_rebalance(Replicas::kNone); }

TEST(RestoreRandomSlow, ReplicatedVolume_AfterChurnAndRebalance_IsAsItWas) {
  restore_around_rebalance(Replicas::kThree);
}

}  // namespace
}  // namespace voldfs::test
