#include "brick/replica/role/open_writers.h"

#include <fcntl.h>
#include <signal.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <cerrno>
#include <vector>

#include "brick/base/disk/listing.h"
#include "brick/base/unique_fd.h"

namespace voldfs::replica {

namespace {

// Depth first and without recursion, because users choose the depth.
class WriterSearch {
 public:
  std::optional<std::string> run(int root) {
    enter(root, ".");
    if (!levels_.empty()) {
      std::vector<std::string>& top = levels_.front().subdirectories;
      std::erase(top, ".voldfs");
      top.insert(top.end(), {".voldfs/open", ".voldfs/parked"});
    }
    while (!found_ && !levels_.empty()) {
      Level& level = levels_.back();
      if (level.next == level.subdirectories.size()) levels_.pop_back();
      else enter(level.fd.get(), level.subdirectories[level.next++]);
    }
    if (skipped_ != 0) spdlog::warn("writers_not_checked entries={} last_error={}", skipped_, last_error_);
    return found_;
  }

 private:
  struct Level {
    unique_fd fd;
    std::vector<std::string> subdirectories;
    size_t next = 0;
  };

  void enter(int parent, const std::string& name) {
    Level level;
    level.fd.reset(::openat(parent, name.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (!level.fd) return skip(errno);
    const auto listed = each_entry(level.fd.get(), ".", [&](const dirent& entry) {
      const unsigned type = type_of(level.fd.get(), entry);
      if (type == DT_DIR) level.subdirectories.emplace_back(entry.d_name);
      if (type == DT_REG && has_writer(level.fd.get(), entry.d_name)) found_ = path_of(entry.d_name);
      return !found_;
    });
    if (!listed) skip(listed.error().code);
    levels_.push_back(std::move(level));
  }

  unsigned type_of(int dir, const dirent& entry) {
    if (entry.d_type != DT_UNKNOWN) return entry.d_type;
    struct stat st {};
    if (::fstatat(dir, entry.d_name, &st, AT_SYMLINK_NOFOLLOW) != 0) skip(errno);
    return IFTODT(st.st_mode);
  }

  // fcntl(2): a read lease is granted only on a file that is open for writing nowhere. It ends with the descriptor.
  bool has_writer(int dir, const char* name) {
    const unique_fd file(::openat(dir, name, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC));
    // SIGIO, the default signal for a broken lease, would end the process.
    if (file && ::fcntl(file.get(), F_SETSIG, SIGURG) == 0 && ::fcntl(file.get(), F_SETLEASE, F_RDLCK) == 0)
      return false;
    if (errno == EAGAIN) return true;
    skip(errno);
    return false;
  }

  std::string path_of(const char* name) const {
    std::string path;
    for (const Level& level : levels_) path += level.subdirectories[level.next - 1] + "/";
    return path + name;
  }

  void skip(int error) {
    if (error == ENOENT) return;
    ++skipped_;
    last_error_ = error;
  }

  std::vector<Level> levels_;
  std::optional<std::string> found_;
  size_t skipped_ = 0;
  int last_error_ = 0;
};

}  // namespace

std::optional<std::string> find_file_with_writer(int root) { return WriterSearch().run(root); }

}  // namespace voldfs::replica
