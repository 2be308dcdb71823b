#include "tests/mount/snapshot_servers.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/ioctl.h>

#include <csignal>
#include <iostream>

#include "dht/rebalance/progress.h"
#include "tests/lib/eventually.h"
#include "tests/lib/files.h"
#include "tests/lib/programs.h"
#include "tests/lib/replica_processes.h"

namespace voldfs::test {
namespace {

void await_brick_status(MountedVolume& volume, size_t brick, const std::function<bool(const nlohmann::json&)>& holds) {
  const auto look = [&] {
    if (holds(volume.brick_status(brick))) return true;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));  // a status costs a brick some work
    return false;
  };
  EXPECT_TRUE(eventually(look, std::chrono::seconds(90))) << volume.brick_status(brick);
}

}  // namespace

SnapshotServers::SnapshotServers(const Options& options)
    : volume_({.bricks = options.bricks,
               .brick_flags = {fmt::format("--election_timeout_ms={}", std::min(1'000 * time_scale(), 60'000)),
                               fmt::format("--lease_ms={}", 4'000 * time_scale())},  // a scrub waits for that long

               .disk_mib = std::vector(options.bricks + 1, options.disk_mib),
               .fill = [](size_t, const std::filesystem::path& disk) { std::filesystem::remove(disk / "lost+found"); },
               .replicas = options.replicas,
               .file_system = options.file_system}) {
  restore();
}

SnapshotServers::~SnapshotServers() {
  if (testing::Test::HasFailure() || std::uncaught_exceptions() != 0) std::cout << volume_.logs();
}

std::vector<SnapshotServers::Server> SnapshotServers::all() const {
  std::vector<Server> servers;
  for (size_t brick = 0; brick < bricks(); ++brick)
    for (size_t i = 0; i < site_.map().bricks[brick].members().size(); ++i) servers.push_back({brick, i});
  return servers;
}

SnapshotServers::Server SnapshotServers::primary(size_t brick) {
  return {brick, volume_.is_replicated() ? volume_.replicas(brick).primary() : 0};
}

std::filesystem::path SnapshotServers::disk(Server server) const {
  return site_.map().bricks.at(server.brick).members().at(server.replica).path;
}

Process& SnapshotServers::process(Server server) {
  return volume_.is_replicated() ? volume_.replicas(server.brick).process(server.replica) : volume_.brick(server.brick);
}

void SnapshotServers::stop(Server server) { EXPECT_EQ(process(server).terminate(60'000), 0); }

void SnapshotServers::cut_power(const std::vector<Server>& servers, bool commits_journal) {
  for (const Server server : servers) {
    ASSERT_TRUE(process(server).is_running());
    ::kill(process(server).pid(), SIGSTOP);  // so none outlives another
  }
  for (const Server server : servers) {
    kill(server);
    if (volume_.file_system() == "btrfs") {
      run_at(server, "cp --sparse=always $d.img $d.cut");
      continue;
    }
    constexpr unsigned long kShutdown = _IOR('X', 125, uint32_t);  // EXT4_IOC_SHUTDOWN, XFS_IOC_GOINGDOWN
    constexpr uint32_t kLogFlush = 1, kNoLogFlush = 2;
    const unique_fd root(::open(disk(server).c_str(), O_RDONLY | O_CLOEXEC));
    EXPECT_EQ(fails(::ioctl(root.get(), kShutdown, commits_journal ? &kLogFlush : &kNoLogFlush)), 0);
  }
  for (const Server server : servers) run_unmounted(server, "test ! -e $d.cut || mv $d.cut $d.img");
}

void SnapshotServers::replace_disk(Server server) {
  kill(server);
  run_at(server, "umount $d");
  spawner_.run([&] { volume_.mount_disk(disk(server), true); });
  std::filesystem::remove(disk(server) / "lost+found");
}

void SnapshotServers::restore() {
  for (size_t i = 0; i < bricks() && volume_.is_replicated(); ++i) volume_.replicas(i).start_all();
  for (size_t i = 0; i < bricks(); ++i)
    if (volume_.is_replicated() || !volume_.brick(i).is_running()) volume_.start_brick(i);
  const auto is_clean = [](const nlohmann::json& status) {
    return !status.value("unclean", true) && !status.value("adopting", false);
  };
  for (size_t i = 0; i < bricks(); ++i) await_brick_status(volume_, i, is_clean);
}

void SnapshotServers::grow() {
  const dht::BrickEntry added = volume_.add_brick();
  site_.write_map([&](dht::VolumeMap& map) {
    std::vector<dht::Target> targets = map.newest_layout().targets();
    targets.push_back({added.ordinal, added.id, added.weight});
    map.bricks.push_back(added);
    map.layouts.emplace_back(map.newest_layout().epoch() + 1, map.newest_layout().rule(), std::move(targets));
  });
  volume_.start_brick(bricks() - 1);
  site_.change_map([](dht::VolumeMap& map) { map.task = dht::Task{.id = Id::random(), .force = true}; });
}

void SnapshotServers::await_rebalance() {
  const auto has_ended = [task = site_.map().task.value_or(dht::Task()).id](const nlohmann::json& status) {
    const auto report = dht::Progress::parse(status.value("mover", nlohmann::json()).dump());
    return report.task == task && report.state == dht::Progress::State::kCompleted;
  };
  for (size_t i = 0; i < bricks(); ++i) await_brick_status(volume_, i, has_ended);
}

void SnapshotServers::run_at(Server server, const std::string& script) {
  run(fmt::format("d={}; {}", disk(server).string(), script));
}

void SnapshotServers::run_unmounted(Server server, const std::string& script) {
  run_at(server, "umount $d; " + script);
  spawner_.run([&] { volume_.mount_disk(disk(server)); });
}

void SnapshotServers::run(const std::string& script) {
  Output output;
  spawner_.run([&] { output = shell("set -e; " + script); });
  EXPECT_EQ(output.code, 0) << script << "\n" << output;
}

}  // namespace voldfs::test
