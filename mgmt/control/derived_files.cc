#include "mgmt/control/derived_files.h"

#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

namespace voldfs::mgmt {

void DerivedFiles::write(const std::string& path, uint64_t source, mode_t mode,
                         const std::function<std::string()>& content) {
  const File& file = files_[path];
  const auto on_disk = signature_of(path);
  if (on_disk && file.source == source && *on_disk == file.signature) return;
  const bool was_touched = file.source == source && file.signature.inode != 0;
  has_generated_ = true;
  const auto written = ensure_file(batch_, path, content(), mode);
  if (!written) {
    spdlog::error("derived_file_not_written path={} reason=\"{}\"", path, written.error());
    in_batch_.clear();  // the batch may have dropped these files
    return;
  }
  if (was_touched && *written) spdlog::warn("derived_file_mended path={}", path);
  in_batch_.emplace_back(path, source);
}

Explained<bool> DerivedFiles::write_once(const std::string& path, std::string_view content, mode_t mode) {
  return ensure_file(batch_, path, content, mode);
}

void DerivedFiles::flush() {
  if (const auto done = batch_.commit(); !done) {
    spdlog::error("derived_files_not_written reason=\"{}\"", done.error());
  } else {
    for (const auto& [path, source] : in_batch_) files_[path] = {signature_of(path).value_or(Signature{}), source};
  }
  in_batch_.clear();
}

void DerivedFiles::remove(const std::string& path) {
  files_.erase(path);
  ::unlink(path.c_str());
}

std::optional<DerivedFiles::Signature> DerivedFiles::signature_of(const std::string& path) {
  struct stat st {};
  if (::lstat(path.c_str(), &st) != 0) return std::nullopt;
  return Signature{st.st_ino, st.st_size, int64_t{st.st_ctim.tv_sec} * 1'000'000'000 + st.st_ctim.tv_nsec};
}

}  // namespace voldfs::mgmt
