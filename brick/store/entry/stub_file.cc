#include "brick/store/entry/stub_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>

#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"

namespace voldfs::store {

Result<void> write_stub(Store& store, const Directory& dir, const std::string& name, wire::Link link) {
  if (link.brick.is_none() || link.object.is_none() || link.handle.size > sizeof link.handle.bytes) return fail(EINVAL);
  link.state = wire::LinkState::kCommitted;
  const RootScope scope;
  const std::string built = Id::random().hex();
  constexpr int kFlags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW;
  const unique_fd fd(disk().openat(store.tmp(), built.c_str(), kFlags, mode_t{kStubMode}));
  if (!fd) return fail_errno();
  auto put = set_xattr(fd.get(), kXattrLink, encode_link(link));
  if (put && disk().renameat(store.tmp(), built.c_str(), dir.fd(), name.c_str()) != 0) put = fail_errno();
  if (!put) remove_leftover(store.tmp(), built.c_str());
  return put;
}

}  // namespace voldfs::store
