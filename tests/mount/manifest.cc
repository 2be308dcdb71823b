#include "tests/mount/manifest.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <climits>
#include <cstring>
#include <set>
#include <string_view>

#include "brick/base/disk/listing.h"
#include "brick/base/unique_fd.h"

namespace voldfs::test {
namespace {

class ManifestWalk {
 public:
  explicit ManifestWalk(Manifest& manifest) : manifest_(manifest) {}

  void add(const std::string& path, const std::string& key) {
    ManifestEntry& entry = manifest_[key];
    struct stat attr {};
    if (::lstat(path.c_str(), &attr) != 0) {
      entry.content = failure("lstat");
      return;
    }
    entry.content = fmt::format("{:o} {}:{}{}", attr.st_mode, attr.st_uid, attr.st_gid, xattrs(path));
    entry.stamps = fmt::format("mtime={}.{:09}", attr.st_mtim.tv_sec, attr.st_mtim.tv_nsec);
    if (!S_ISDIR(attr.st_mode)) entry.stamps += fmt::format(" links={}", attr.st_nlink);
    if (const auto [first, is_new] = first_names_.emplace(attr.st_ino, key); !is_new)
      entry.content += " same-as=" + first->second;
    if (S_ISREG(attr.st_mode)) entry.content += data(path, attr.st_size);
    if (S_ISLNK(attr.st_mode)) entry.content += target(path);
    if (!S_ISDIR(attr.st_mode)) return;
    const auto names = names_in(AT_FDCWD, path.c_str());
    if (!names) entry.content += failure("readdir", names.error().code);
    for (const std::string& name : names.value_or(std::vector<std::string>()))
      add(fmt::format("{}/{}", path, name), key == "." ? name : fmt::format("{}/{}", key, name));
  }

 private:
  static constexpr off_t kHashedBytes = 256 << 10;
  // Holes are read too if they are this near to an end of the file.
  static constexpr off_t kMarginBytes = 3 * kHashedBytes;

  static std::string failure(const char* call, int error = errno) {
    return fmt::format(" !{}: {}", call, ::strerrorname_np(error));
  }
  std::string_view filled(ssize_t size) const { return {buffer_.data(), static_cast<size_t>(size)}; }
  uint32_t hash(ssize_t size) const { return static_cast<uint32_t>(std::hash<std::string_view>()(filled(size))); }

  std::string xattrs(const std::string& path) {
    const ssize_t size = ::llistxattr(path.c_str(), buffer_.data(), XATTR_LIST_MAX);
    if (size < 0) return failure("listxattr");
    std::set<std::string> names;
    for (const char* name = buffer_.data(); name < buffer_.data() + size; name += std::strlen(name) + 1)
      if (std::string_view(name).starts_with("user.")) names.insert(name);
    std::string text;
    for (const std::string& name : names) {
      const ssize_t length = ::lgetxattr(path.c_str(), name.c_str(), buffer_.data(), XATTR_SIZE_MAX);
      text += length < 0 ? failure("getxattr") : fmt::format(" {}[{}]={:x}", name, length, hash(length));
    }
    return text;
  }

  std::string target(const std::string& path) {
    const ssize_t size = ::readlink(path.c_str(), buffer_.data(), PATH_MAX);
    return size < 0 ? failure("readlink") : fmt::format(" -> {}", filled(size));
  }

  std::string data(const std::string& path, off_t size) {
    static const std::string zeros(kHashedBytes, '\0');
    const unique_fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file) return failure("open");
    if (size > 2 * kMarginBytes) ::posix_fadvise(file.get(), 0, 0, POSIX_FADV_RANDOM);  // no read-ahead into holes
    std::string text = fmt::format(" size={}", size);
    for (off_t offset = 0; offset < size; offset += kHashedBytes) {
      if (offset >= kMarginBytes && offset < size - kMarginBytes) {
        const off_t next = ::lseek(file.get(), offset, SEEK_DATA);
        if (next < 0 && errno != ENXIO) return text + failure("lseek");
        offset = std::min(next < 0 ? size : next, size - kMarginBytes) / kHashedBytes * kHashedBytes;
      }
      const ssize_t length = ::pread(file.get(), buffer_.data(), kHashedBytes, offset);
      if (length != std::min(kHashedBytes, size - offset)) text += failure("read", length < 0 ? errno : ENODATA);
      else if (!zeros.starts_with(filled(length))) text += fmt::format(" {}={:x}", offset / kHashedBytes, hash(length));
    }
    return text;
  }

  Manifest& manifest_;
  std::map<ino_t, std::string> first_names_;
  std::string buffer_ = std::string(kHashedBytes, '\0');
};

}  // namespace

Manifest manifest_of(const std::filesystem::path& root) {
  Manifest manifest;
  ManifestWalk(manifest).add(root, ".");
  return manifest;
}

Manifest without_stamps(Manifest manifest) {
  for (auto& [path, entry] : manifest) entry.stamps.clear();
  return manifest;
}

std::string mismatches(const Manifest& found, const Manifest& expected) {
  std::string text;
  for (const auto& [path, entry] : found) {
    const auto other = expected.find(path);
    if (other == expected.end()) {
      text += fmt::format("{} is too many: {}\n", path, entry.content);
    } else if (entry != other->second || entry.content.find(" !") != std::string::npos) {
      text += fmt::format("{} is [{} {}], and should be [{} {}]\n", path, entry.content, entry.stamps,
                          other->second.content, other->second.stamps);
    }
  }
  for (const auto& [path, entry] : expected)
    if (!found.contains(path)) text += fmt::format("{} is missing: {}\n", path, entry.content);
  return text;
}

}  // namespace voldfs::test
