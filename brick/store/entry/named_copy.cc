#include "brick/store/entry/named_copy.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/tables/store.h"
#include "brick/store/disk/attributes/xattr.h"

namespace voldfs::store {

Result<void> take_stubs_name(int from_dir, const std::string& from_name, const Directory& to, const std::string& name,
                             const Id& home_brick) {
  // First, for it says nothing until the copy is there.
  auto set = set_xattr_at(from_dir, from_name.c_str(), kXattrName, encode_leaving({to.id(), Id{}, home_brick, name}));
  if (!set) return set;
  if (disk().renameat2(from_dir, from_name.c_str(), to.fd(), name.c_str(), RENAME_EXCHANGE) != 0) return fail_errno();
  if (disk().unlinkat(from_dir, from_name.c_str(), 0) != 0) return fail_errno();
  return {};
}

Result<void> give_name_to_stub(Store& store, const Directory& dir, const std::string& name, const Id& copy,
                               const Id& home_brick) {
  const std::string built = copy.hex();
  remove_leftover(store.tmp(), built.c_str());  // of an attempt that was cut
  unique_fd fd(disk().openat(store.tmp(), built.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0));
  if (!fd) return fail_errno();
  if (disk().fchmod(fd.get(), kStubMode) != 0) return fail_errno();
  wire::Link link{};
  link.state = wire::LinkState::kCommitted;
  link.type = wire::ObjectType::kDirectory;
  link.brick = home_brick;
  link.object = copy;
  if (auto set = set_xattr(fd.get(), kXattrLink, encode_link(link)); !set) return set;
  if (disk().renameat2(store.tmp(), built.c_str(), dir.fd(), name.c_str(), RENAME_EXCHANGE) != 0) return fail_errno();
  return {};
}

}  // namespace voldfs::store
