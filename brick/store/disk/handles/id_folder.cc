#include "brick/store/disk/handles/id_folder.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"

namespace voldfs::store {

IdFolder::IdFolder(int dot, const char* name) {
  RootScope scope;
  std::ignore = disk().mkdirat(dot, name, 0700);  // it exists, as a rule; any other failure shows in the open
  fd_ = unique_fd(openat(dot, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
}

std::string IdFolder::bucket(uint8_t first_byte) {
  constexpr char kDigits[] = "0123456789abcdef";
  return {kDigits[first_byte / 16], kDigits[first_byte % 16]};
}

std::string IdFolder::path(const Id& id) { return bucket(id.bytes[0]) + '/' + id.hex(); }

bool IdFolder::make_bucket(const Id& id) const {
  return disk().mkdirat(fd(), bucket(id.bytes[0]).c_str(), 0700) == 0 || errno == EEXIST;
}

}  // namespace voldfs::store
