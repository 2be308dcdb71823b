#pragma once

#include <sys/types.h>

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "mgmt/util/files.h"

namespace voldfs::mgmt {

// Keeps files equal to what they are derived from. It remembers each file's source and inode, so an unchanged file
// costs one lstat(2), and a file that was removed or edited is written again. Errors are logged; the next pass retries.
//
// The reconciler's thread only.
class DerivedFiles {
 public:
  // Adds the file to the batch if it differs. `source` identifies the content, as a version or a hash. `content` is
  // called only if the source or the file has changed.
  void write(const std::string& path, uint64_t source, mode_t mode, const std::function<std::string()>& content);
  // Adds a file to the batch that is not watched afterwards.
  Explained<bool> write_once(const std::string& path, std::string_view content, mode_t mode);
  // Puts the batch in place and on disk.
  void flush();
  void remove(const std::string& path);

  // Returns whether any content was generated since the last call.
  bool take_generated() { return std::exchange(has_generated_, false); }

 private:
  struct Signature {
    ino_t inode = 0;
    int64_t size = 0, changed_ns = 0;
    bool operator==(const Signature&) const = default;
  };
  struct File {
    Signature signature;
    uint64_t source = 0;
  };
  static std::optional<Signature> signature_of(const std::string& path);

  std::map<std::string, File> files_;  // by path
  FileBatch batch_;
  std::vector<std::pair<std::string, uint64_t>> in_batch_;  // path and source
  bool has_generated_ = false;
};

}  // namespace voldfs::mgmt
