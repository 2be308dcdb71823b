#pragma once

#include <cerrno>
#include <cstdint>
#include <string>

#include "brick/base/id.h"
#include "brick/base/unique_fd.h"

namespace voldfs::store {

// A folder of `.voldfs` whose entries are named by ids, in 256 buckets by their first byte (disk-format.md). Any thread.
class IdFolder {
 public:
  // Opens it, and makes it first if it is missing. Converts to false if that has failed.
  IdFolder(int dot, const char* name);
  explicit operator bool() const { return static_cast<bool>(fd_); }
  int fd() const { return fd_.get(); }

  // Paths below fd().
  static std::string bucket(uint8_t first_byte);
  static std::string path(const Id& id);

  // Runs a system call that makes something in the id's bucket, and once more if the bucket had to be made. Returns
  // what it returned, with errno set.
  template <class Call>
  int make(const Id& id, Call call) const {
    const int done = call();
    return done < 0 && errno == ENOENT && make_bucket(id) ? call() : done;
  }

 private:
  bool make_bucket(const Id& id) const;

  unique_fd fd_;
};

}  // namespace voldfs::store
