#include "tests/lib/movers.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <algorithm>
#include <span>
#include <string_view>
#include <tuple>
#include <utility>

#include "dht/components.h"
#include "tests/lib/eventually.h"

namespace voldfs::test {
namespace {

void set_task(dht::VolumeMap& map, dht::TaskKind kind, bool force) {
  map.task = dht::Task{.id = Id::random(), .kind = kind, .force = force};
}

void add_layout(dht::VolumeMap& map, std::vector<dht::Target> targets) {
  map.layouts.emplace_back(map.newest_layout().epoch() + 1, map.newest_layout().rule(), std::move(targets));
}

std::string as_text(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

std::string content_hash(dht::Volume& volume, const dht::NodePtr& node) {
  const auto file = volume.open(node, O_RDONLY, kRoot);
  if (!file) return fmt::format("open: {}", code(file));
  std::string content;
  std::vector<std::byte> block(128U << 10);
  Result<size_t> size;
  while ((size = volume.read(*file, content.size(), block, kRoot)) && *size != 0)
    content += as_text(std::span(block).first(*size));
  volume.release(*file, kRoot);
  return size ? std::to_string(std::hash<std::string>()(content)) : fmt::format("read: {}", code(size));
}

std::string xattrs_of(dht::Volume& volume, const dht::NodePtr& node) {
  const auto list = volume.listxattr(node, kRoot);
  if (!list) return fmt::format("listxattr: {}", code(list));
  std::vector<std::string_view> names = wire::split_texts(*list);
  std::ranges::sort(names);
  std::string text;
  for (const std::string_view name : names) {
    const auto value = volume.getxattr(node, name, kRoot);
    text += fmt::format("{}={} ", name, value ? as_text(*value) : std::to_string(code(value)));
  }
  return text;
}

void add_to_snapshot(dht::Volume& volume, const dht::NodePtr& node, const std::string& path, Snapshot& snapshot) {
  const auto entry = volume.getattr(node, nullptr, kRoot);
  if (!entry) return void(snapshot[path] = fmt::format("getattr: {}", code(entry)));
  const wire::Attr& attr = entry->attr;
  std::string& line = snapshot[path];
  EXPECT_EQ(line, "") << path << " is listed twice";
  line = fmt::format("{} mode {:o} owner {}:{} links {} mtime {}.{:09} rdev {} {}", node->id().hex(), attr.mode,
                     attr.uid, attr.gid, attr.nlink, attr.mtime, attr.mtime_ns, attr.rdev, xattrs_of(volume, node));
  if (S_ISREG(attr.mode)) line += fmt::format("size {} content {}", attr.size, content_hash(volume, node));
  if (S_ISLNK(attr.mode)) line += volume.readlink(node, kRoot).value_or("?");
  if (!S_ISDIR(attr.mode)) return;
  std::vector<std::string> names;
  const auto listed = volume.open_directory(node, kRoot).and_then([&](const auto& stream) {
    return volume.read_directory(*stream, 0, 0, kRoot, [&](const dht::ListedEntry& each) {
      if (each.name != "." && each.name != "..") names.push_back(each.name);
      return true;
    });
  });
  if (!listed) line += fmt::format("readdir: {}", code(listed));
  for (const std::string& name : names) {
    const std::string below = fmt::format("{}/{}", path, name);
    if (const auto found = volume.lookup(node, name, kRoot)) add_to_snapshot(volume, found->node, below, snapshot);
    else snapshot[below] = fmt::format("lookup: {}", code(found));
  }
}

}  // namespace

void start_task(Cluster& cluster, dht::TaskKind kind, bool force) {
  cluster.change_map([&](dht::VolumeMap& map) {
    map.options.try_emplace("cluster.rebal-throttle", "aggressive");
    set_task(map, kind, force);
  });
}

void start_reshuffle(Cluster& cluster, const std::vector<uint32_t>& weights) {
  cluster.change_map([&](dht::VolumeMap& map) {
    std::vector<dht::Target> targets = map.newest_layout().targets();
    for (dht::Target& target : targets) target.weight = weights.at(target.ordinal - 1U);
    add_layout(map, std::move(targets));
    map.options.try_emplace("cluster.rebal-throttle", "aggressive");
    set_task(map, dht::TaskKind::kRebalance, true);
  });
}

void start_removal(Cluster& cluster, uint16_t ordinal) {
  cluster.change_map([&](dht::VolumeMap& map) {
    std::vector<dht::Target> targets = map.newest_layout().targets();
    std::erase_if(targets, [&](const dht::Target& target) { return target.ordinal == ordinal; });
    if (map.root_home == ordinal) map.root_home = targets.front().ordinal;
    add_layout(map, std::move(targets));
    map.bricks.at(ordinal - 1U).state = dht::BrickState::kLeaving;
    map.options.try_emplace("cluster.rebal-throttle", "aggressive");
    set_task(map, dht::TaskKind::kRemoveBrick, false);
  });
}

void commit_removal(Cluster& cluster, uint16_t ordinal) {
  cluster.stop(ordinal);
  cluster.change_map([&](dht::VolumeMap& map) {
    map.bricks.at(ordinal - 1U).state = dht::BrickState::kGone;
    if (map.task) map.task->running = false;
  });
}

nlohmann::json report_of(Cluster& cluster, uint16_t ordinal) {
  return nlohmann::json::parse(cluster.brick(ordinal).status()).value("mover", nlohmann::json::object());
}

SteppedMover::SteppedMover(Cluster& cluster, uint16_t ordinal)
    : cluster_(cluster),
      ordinal_(ordinal),
      volume_(cluster.mount_for_mover()),
      rebalancer_(volume_->components(), ordinal, pacer_, stop_) {}

dht::Rebalancer::Next SteppedMover::pass() {
  if (volume_->map()->version != cluster_.map().version && !components().topology.fetch_map(ordinal_))
    return dht::Rebalancer::Next::kSoon;
  return volume_->map()->task ? rebalancer_.pass() : dht::Rebalancer::Next::kNothing;
}

SteppedMovers::SteppedMovers(Cluster& cluster) : cluster_(cluster) {
  for (uint16_t ordinal = 1; ordinal <= cluster.count(); ++ordinal)
    if (cluster.serves(ordinal)) each.try_emplace(ordinal, cluster, ordinal);
}

bool SteppedMovers::pass() {
  bool has_finished = true;
  for (auto& [ordinal, mover] : each) has_finished &= mover.pass() == dht::Rebalancer::Next::kNothing;
  return has_finished;
}

std::string SteppedMovers::finish() {
  if (eventually([this] { return pass(); })) return "";
  std::string reports;
  for (const auto& [ordinal, mover] : each)
    reports += fmt::format("brick {}: {}\n", ordinal, report_of(cluster_, ordinal).dump());
  return reports;
}

Snapshot snapshot_of(dht::Volume& volume) {
  Snapshot snapshot;
  add_to_snapshot(volume, volume.root(), ".", snapshot);
  return snapshot;
}

std::string differences(const Snapshot& found, const Snapshot& expected) {
  Snapshot all = found;
  all.insert(expected.begin(), expected.end());
  const auto line_of = [](const Snapshot& snapshot, const std::string& path) {
    return snapshot.contains(path) ? snapshot.at(path) : "nothing";
  };
  std::string text;
  for (const auto& [path, line] : all)
    if (line_of(found, path) != line_of(expected, path))
      text += fmt::format("{}\n  is  {}\n  was {}\n", path, line_of(found, path), line_of(expected, path));
  return text;
}

}  // namespace voldfs::test
