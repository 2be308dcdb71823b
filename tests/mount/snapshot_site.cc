#include "tests/mount/snapshot_site.h"

#include <fcntl.h>
#include <gtest/gtest.h>

#include <fstream>
#include <span>
#include <stdexcept>

#include "brick/base/disk/listing.h"
#include "brick/client/connection.h"
#include "dht/map/brick_address.h"
#include "dht/map/map_file.h"
#include "tests/lib/eventually.h"
#include "tests/lib/servers_key.h"

namespace voldfs::test {

SnapshotSite::SnapshotSite(MountedVolume& volume)
    : volume_(volume), map_(dht::read_map_file(volume.map_file()).value()) {
  client_.client = Id::random();
  client_.volume = map_.volume;
  client_.secret = servers_key();
  change_map([](dht::VolumeMap& map) { map.options[kSnapshotsOption] = "on"; });
}

std::unique_ptr<dht::Volume> SnapshotSite::connect() const {
  auto volume = dht::open_for_snapshots(map_, client_);
  if (!volume) throw std::runtime_error(volume.error());
  return std::move(*volume);
}

voldfs::Snapshot SnapshotSite::take(const std::string& name) const {
  const auto taken = dht::take_snapshot(*connect(), {.name = name, .has_timestamp = false});
  EXPECT_TRUE(taken) << taken.error();
  return taken.value_or(voldfs::Snapshot());
}

void SnapshotSite::remove(const std::string& name) const {
  const auto deleted = dht::delete_snapshot(*connect(), name);
  EXPECT_TRUE(deleted) << deleted.error();
}

SnapshotList SnapshotSite::list() const {
  const auto found = dht::list_snapshots(*connect());
  EXPECT_TRUE(found) << found.error();
  if (!found) return {};
  EXPECT_EQ(found->brick_errors, std::vector<std::string>());
  return found->list;
}

void SnapshotSite::write_map(const std::function<void(dht::VolumeMap&)>& change) {
  change(map_);
  ++map_.version;
  const std::string draft = volume_.map_file().string() + ".new";
  std::ofstream(draft) << map_.to_json();
  std::filesystem::rename(draft, volume_.map_file());
}

void SnapshotSite::tell_map() const {
  const std::string text = map_.to_json();
  for (const dht::BrickEntry& brick : map_.bricks) {
    const auto is_told = [&] {
      return client::ask(dht::address_of(brick), client_, wire::Op::kMapPut, std::as_bytes(std::span(text))) &&
             volume_.brick_status(brick.ordinal - 1U).value("map_version", uint64_t{0}) == map_.version;
    };
    EXPECT_TRUE(eventually(is_told)) << brick.path;
  }
}

void SnapshotSite::change_map(const std::function<void(dht::VolumeMap&)>& change) {
  write_map(change);
  tell_map();
}

std::vector<std::filesystem::path> SnapshotSite::layers() const {
  std::vector<std::filesystem::path> found;
  for (const dht::BrickEntry& brick : map_.bricks) {
    for (const ReplicaEntry& member : brick.members()) {
      const std::filesystem::path past = member.path + "/.voldfs/past";
      const auto names = names_in(AT_FDCWD, past.c_str());
      EXPECT_TRUE(names || names.error().code == ENOENT) << past;
      for (const std::string& name : names.value_or(std::vector<std::string>()))
        if (name.find_first_not_of("0123456789") == std::string::npos) found.push_back(past / name);
    }
  }
  return found;
}

}  // namespace voldfs::test
