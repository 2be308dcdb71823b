#pragma once

#include <optional>
#include <string>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"

// The write protection of a brick is a read-only bind mount of its directory onto itself. Other programs reach the
// directory through that mount, and get EROFS. The brick works through descriptors of the mount underneath. Nothing
// but the mount table records the protection, so it outlasts a crash of the brick, and ends with a reboot.
// See docs/design/damage.md. All of this may be used by any thread.
namespace voldfs {

// Whether such a mount covers the directory. It also works after the file system has failed.
bool is_write_protected(const std::string& path);
// Whether the file system underneath a protected directory is read-only as well.
bool is_read_only_underneath(const std::string& path);
// Removes the protection, if there is one. A program that is inside the directory keeps its read-only view.
Result<void> lift_write_protection(const std::string& path);

// Opens the directory with O_RDONLY, so that its files can be changed even if it is protected. It stays protected. The
// exception is a directory that is a mount point itself, whose protection has to be lifted for a moment.
Result<unique_fd> open_underneath_protection(const std::string& path);
// Opens ".." of `dir` with O_RDONLY, or sets errno. The brick has to use this function, because the kernel takes ".."
// from a child of `root` onto the protection.
unique_fd open_parent_in_brick(int root, int dir);
// A directory on the same file system in which a trial may create a file. That is `path`, or its parent if `path` is
// protected.
std::string directory_for_trials(const std::string& path);

// Protects the directory of a running brick. The destructor lifts the protection.
class WriteProtection {
 public:
  struct State {
    bool is_on = false;
    std::string obstacle{};  // why it is off although it is wanted, as a clause
  };

  // `root` is the brick's descriptor of the directory at `path`, and outlives this object.
  WriteProtection(std::string path, int root) : path_(std::move(path)), root_(root) {}
  ~WriteProtection() { set(false); }
  WriteProtection(const WriteProtection&) = delete;
  WriteProtection& operator=(const WriteProtection&) = delete;

  // Sets up the protection, takes over one that a crash has left, or lifts it. A failure is logged, and shows in
  // state(). The brick serves all the same.
  void set(bool is_wanted);
  State state() const;

 private:
  bool has_left_its_path() const;

  const std::string path_;
  const int root_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  // This keeps the mount busy. Otherwise umount(8) of a disk whose root is the brick would remove only the protection,
  // and report success.
  unique_fd mount_ GUARDED_BY(mutex_);
  std::optional<Error> failure_ GUARDED_BY(mutex_);
};

}  // namespace voldfs
