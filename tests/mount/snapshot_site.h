#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "dht/snapshot/control.h"
#include "tests/lib/mount.h"
#include "tests/mount/manifest.h"

namespace voldfs::test {

// A mount that has cached nothing, for as long as this object lives.
class FreshMount {
 public:
  explicit FreshMount(MountedVolume& volume) : volume_(volume) {}
  ~FreshMount() { volume_.unmount(index_); }
  FreshMount(const FreshMount&) = delete;
  FreshMount& operator=(const FreshMount&) = delete;

  const std::filesystem::path& path() const { return path_; }
  std::filesystem::path snapshot(const std::string& name) const { return path_ / ".snaps" / name; }

 private:
  MountedVolume& volume_;
  const size_t index_ = volume_.mounts_made();
  const std::filesystem::path path_ = volume_.mount("transport=tcp");
};

// Turns snapshots on for a volume, and administers them without any voldmgmt. Failures are gtest's. The volume's
// thread.
class SnapshotSite {
 public:
  explicit SnapshotSite(MountedVolume& volume);

  // A new client with a server's rights, as each run of voldctl has. Throws if the volume cannot be reached.
  std::unique_ptr<dht::Volume> connect() const;
  voldfs::Snapshot take(const std::string& name) const;  // without a timestamp
  void remove(const std::string& name) const;
  SnapshotList list() const;
  Manifest read(const std::string& name) const { return manifest_of(FreshMount(volume_).snapshot(name)); }

  const dht::VolumeMap& map() const { return map_; }
  // Writes the next version to the map's file. tell_map() gives it to the bricks, and change_map() does both.
  void write_map(const std::function<void(dht::VolumeMap&)>& change);
  void tell_map() const;
  void change_map(const std::function<void(dht::VolumeMap&)>& change);

  // The numbered folders in .voldfs/past of all bricks and replicas.
  std::vector<std::filesystem::path> layers() const;

 private:
  MountedVolume& volume_;
  dht::VolumeMap map_;
  client::ClientOptions client_;
};

}  // namespace voldfs::test
