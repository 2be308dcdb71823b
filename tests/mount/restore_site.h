#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include "dht/restore/diff.h"
#include "dht/restore/restore.h"
#include "tests/lib/programs.h"
#include "tests/mount/snapshot_servers.h"

namespace voldfs::test {

// A volume with one mount, which stays up while it is restored. A refusal that is not expected throws.
struct RestoreSite {
  explicit RestoreSite(const SnapshotServers::Options& options = {}) : servers(options) {}

  // Runs the script in the mount, and returns its output.
  std::string run(const std::string& script) const {
    const Output output = shell(fmt::format("set -e; cd {}; {}", root.string(), script));
    EXPECT_EQ(output.code, 0) << script << "\n" << output;
    return output.out;
  }

  voldfs::Snapshot take() { return servers.site().take(next_name()); }

  Explained<dht::RestoreReport> try_restore(const voldfs::Snapshot& snapshot, dht::RestoreOptions options = {}) {
    options.undo_name = next_name();
    return dht::restore_snapshot(*servers.site().connect(), snapshot, options);
  }
  dht::RestoreReport restore(const voldfs::Snapshot& snapshot, const std::string& path = "/") {
    return or_throw(try_restore(snapshot, {.path = path}));
  }
  dht::RestoreReport undo(const dht::RestoreReport& report, const std::string& path = "/") {
    return report.undo ? restore(*report.undo, path) : dht::RestoreReport();
  }

  // Why the restore is refused. Checks that this has changed nothing.
  std::string refusal(const voldfs::Snapshot& snapshot, const std::string& path = "/") {
    const Manifest before = manifest_of(root);
    const auto snapshots = servers.site().list().snapshots;
    const auto result = try_restore(snapshot, {.path = path});
    EXPECT_EQ(mismatches(manifest_of(root), before), "");
    EXPECT_EQ(servers.site().list().snapshots, snapshots);
    return result ? "no refusal" : result.error();
  }

  std::vector<dht::Difference> diff(const voldfs::Snapshot& older, const voldfs::Snapshot& newer) {
    return or_throw(dht::diff_snapshots(*servers.site().connect(), older, newer));
  }
  static std::string text_of(const std::vector<dht::Difference>& differences) {
    std::string text;
    for (const dht::Difference& each : differences)
      text += fmt::format("{} {}{}\n", "+-MR"[static_cast<int>(each.kind)],
                          each.old_path.empty() ? "" : each.old_path + " ", each.path);
    return text;
  }

  std::string next_name() { return fmt::format("s{}", ++names); }
  template <class Value>
  static Value or_throw(Explained<Value> result) {
    if (!result) throw std::runtime_error(result.error());
    return std::move(*result);
  }

  SnapshotServers servers;
  const std::filesystem::path root = servers.volume().mount("transport=tcp");
  int names = 0;
};

}  // namespace voldfs::test
