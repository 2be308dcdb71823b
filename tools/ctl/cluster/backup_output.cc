#include "tools/ctl/cluster/backup_output.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <iostream>
#include <system_error>

#include "mgmt/util/files.h"

namespace voldfs::ctl {
namespace {

constexpr mode_t kBackupMode = 0600;  // a backup holds the secrets of all volumes

const char* special_file_kind(mode_t mode) {
  return S_ISDIR(mode) ? "a directory" : S_ISFIFO(mode) ? "a FIFO" : S_ISSOCK(mode) ? "a socket" : "a device";
}

bool is_standard_output(const struct stat& file) {
  struct stat out {};
  return ::fstat(STDOUT_FILENO, &out) == 0 && out.st_dev == file.st_dev && out.st_ino == file.st_ino;
}

Explained<BackupOutput> write_to_standard_output(std::string_view content, bool is_file) {
  const bool written = (!is_file || ::fchmod(STDOUT_FILENO, kBackupMode) == 0) && std::cout << content << std::flush &&
                       (!is_file || ::fsync(STDOUT_FILENO) == 0);
  if (!written) return explain("Could not write to standard output: " + std::generic_category().message(errno) + ".");
  return BackupOutput::kStandardOutput;
}

Explained<BackupOutput> replace_backup(const std::string& path, std::string_view content) {
  if (auto written = mgmt::write_file(path, content, kBackupMode); !written) return explain(written.error());
  return BackupOutput::kFile;
}

}  // namespace

Explained<BackupOutput> write_backup(const std::string& path, std::string_view content) {
  if (path.empty()) return explain("The file name is empty.");
  struct stat file {};
  if (::lstat(path.c_str(), &file) != 0) {
    if (errno != ENOENT) return explain(path + ": " + std::generic_category().message(errno) + ".");
    const std::string directory = std::filesystem::path(path).parent_path();
    if (!directory.empty() && ::access(directory.c_str(), F_OK) != 0)
      return explain("The directory " + directory + " does not exist.");
    return replace_backup(path, content);
  }
  if (S_ISREG(file.st_mode)) return replace_backup(path, content);
  const auto unfollowed = [&](const std::string& cause) {
    return explain(path + " is a symbolic link that cannot be followed: " + cause + ". Specify the file itself.");
  };
  // stat(2) comes before canonical(), because only the kernel applies fs.protected_symlinks.
  if (::stat(path.c_str(), &file) != 0) return unfollowed(std::generic_category().message(errno));
  if (is_standard_output(file)) return write_to_standard_output(content, S_ISREG(file.st_mode));
  if (!S_ISREG(file.st_mode))
    return explain(path + " is " + special_file_kind(file.st_mode) + ". Specify a regular file or /dev/stdout.");
  std::error_code error;
  const std::string target = std::filesystem::canonical(path, error);
  if (error) return unfollowed(error.message());
  return replace_backup(target, content);
}

}  // namespace voldfs::ctl
