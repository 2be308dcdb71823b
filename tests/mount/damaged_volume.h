#pragma once

#include <gtest/gtest.h>

#include <filesystem>
#include <map>
#include <memory>
#include <string>

#include "tests/lib/mount.h"
#include "tests/lib/replica_processes.h"

namespace voldfs::test {

// A way to damage a disk that is not mounted. The script has the functions of damaged_volume.cc, and the file in $f.
struct DiskHarm {
  const char* name;
  const char* script;
  bool needs_fsck = false;  // the kernel refuses to repair it
  bool is_in_data = false;  // no sweep of metadata finds it
  const char* file_system = "ext4";
};
inline std::ostream& operator<<(std::ostream& out, const DiskHarm& harm) { return out << harm.name; }

inline constexpr DiskHarm kFileRemoved{"FileRemoved", "inside rm $f"};
inline constexpr DiskHarm kFileEmptied{"FileEmptied", "inside truncate -s 0 $f"};
inline constexpr DiskHarm kBlockChanged{"BlockChanged", "rot", false, true};
inline constexpr DiskHarm kDirectoryRemoved{"DirectoryRemoved", "inside rm -r dir"};
inline constexpr DiskHarm kBadInode{"BadInode", "debug clri $f", true};
inline constexpr DiskHarm kBadDirectoryInode{"BadDirectoryInode", "debug clri dir", true};
inline constexpr DiskHarm kBadDirectoryBlock{"BadDirectoryBlock", "debug zap_block -f dir 0", true};
inline constexpr DiskHarm kBadDataBlock{"BadDataBlock", "rot", false, true, "btrfs"};
inline constexpr DiskHarm kFsckOfInode{"FsckOfInode", "debug clri $f; check"};
inline constexpr DiskHarm kFsckOfDirectoryInode{"FsckOfDirectoryInode", "debug clri dir; check"};
inline constexpr DiskHarm kFsckOfDirectoryBlock{"FsckOfDirectoryBlock", "debug zap_block -f dir 0; check"};
inline constexpr DiskHarm kRolledBack{"RolledBack", "mv $d.snapshot $d.img"};

// A volume on disks of its own, with the files dir/0, dir/1 and so on, and dir/below/file.
class DamagedVolume : public testing::Test {
 protected:
  static constexpr int kFiles = 12;

  void TearDown() override;

  void start(Replicas replicas, const char* file_system = "ext4", size_t bricks = 1);
  void fill();
  static std::string path_of(int file) { return "dir/" + std::to_string(file); }
  // Runs the script while the disk is not mounted. Nothing may serve it.
  void on_image(const std::filesystem::path& disk, const std::string& script, int file = 0);

  // Each of these has a mount of its own, so no cache answers.
  void through_mount(const std::function<void(const std::filesystem::path&)>& use);
  void append(int file);  // as mkdir -p and >>
  void expect_right_files();
  // 0: the content is right. -1: it is wrong. Otherwise the errno.
  int read_back(const std::filesystem::path& root, const std::string& path) const;

  // Of the first replica set.
  ReplicaProcesses& set() { return volume().replicas(0); }
  void verify(const nlohmann::json& command = {{"command", "verify"}});
  void hand_over(size_t to);
  void replace_disk(size_t replica);
  // The disputed entries of a replica's quarantine, a line each: its state and path.
  std::string told(size_t replica);
  void expect_all_repaired();

  MountedVolume& volume() { return *volume_; }

  std::map<std::string, std::string> contents_;  // by path

 private:
  std::unique_ptr<MountedVolume> volume_;
  size_t mounts_ = 0;
};

}  // namespace voldfs::test
