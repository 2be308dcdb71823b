#include "fuse/ops/operations.h"

#include <new>
#include <type_traits>

#include "brick/base/clock.h"
#include "fuse/ops/snapshot_operations.h"

namespace voldfs::fuse {
namespace {

// What an operation does in a snapshot, if it has no function for that.
struct Refuse {
  int error;
  Result<void> operator()(const auto&...) const { return fail(error); }
};
struct Succeed {
  Result<void> operator()(Request& request, const auto&...) const { return request.reply_ok(); }
};
constexpr std::nullptr_t kSame = nullptr;  // the operation tells the kinds of nodes apart by itself

// An operation as libfuse calls it: a Request around it, and its error as the reply.
template <auto operation, auto for_snapshot, size_t index>
struct Run;
template <class... Arguments, Result<void> (*operation)(Request&, Arguments...), auto for_snapshot, size_t index>
struct Run<operation, for_snapshot, index> {
  static void call(fuse_req_t handle, Arguments... arguments) {
    // Now, for the handle is gone with the reply.
    MountMetrics& metrics = static_cast<Mount*>(fuse_req_userdata(handle))->metrics;
    const int64_t begin_us = monotonic_us();
    const int error = answer(handle, arguments...);
    metrics.operations[index].add(error, monotonic_us() - begin_us, 0, 0);
  }

 private:
  static Result<void> dispatch(Request& request, Arguments... arguments) {
    if constexpr (!std::is_null_pointer_v<decltype(for_snapshot)>)
      if (const auto node = request.mount().snapshots->nodes.find(Request::raw->nodeid))
        return for_snapshot(request, *node, arguments...);
    return operation(request, arguments...);
  }

  static int answer(fuse_req_t handle, Arguments... arguments) {
    Request request(handle);
    Result<void> result;
    try {
      result = dispatch(request, arguments...);
    } catch (const std::bad_alloc&) {
      result = fail(ENOMEM);
    }
    // A reply that was refused needs no other: the kernel has given the request up.
    if (!result && !request.is_replied()) static_cast<void>(request.reply_error(result.error()));
    return result ? 0 : result.error().code;
  }
};

}  // namespace

// Not here, because the kernel then does right by itself: access (default_permissions), poll (always ready, as for
// files of any disk file system), bmap. STATX is answered in session.cc, since libfuse 3.17 does not know it.
const fuse_lowlevel_ops kOperations = [] {
  fuse_lowlevel_ops ops{};
  ops.init = init;

  ops.lookup = Run<lookup, in_snapshot::lookup, operation_index("lookup")>::call;
  ops.forget = Run<forget, kSame, operation_index("forget")>::call;
  ops.forget_multi = Run<forget_multi, kSame, operation_index("forget_multi")>::call;
  ops.mknod = Run<mknod, Refuse{EROFS}, operation_index("mknod")>::call;
  ops.mkdir = Run<mkdir, Refuse{EROFS}, operation_index("mkdir")>::call;
  ops.symlink = Run<symlink, Refuse{EROFS}, operation_index("symlink")>::call;
  ops.unlink = Run<unlink, Refuse{EROFS}, operation_index("unlink")>::call;
  ops.rmdir = Run<rmdir, Refuse{EROFS}, operation_index("rmdir")>::call;
  ops.rename = Run<rename, kSame, operation_index("rename")>::call;
  ops.link = Run<link, kSame, operation_index("link")>::call;

  ops.getattr = Run<getattr, in_snapshot::getattr, operation_index("getattr")>::call;
  ops.setattr = Run<setattr, Refuse{EROFS}, operation_index("setattr")>::call;
  ops.readlink = Run<readlink, in_snapshot::readlink, operation_index("readlink")>::call;

  ops.open = Run<open, in_snapshot::open, operation_index("open")>::call;
  ops.create = Run<create, Refuse{EROFS}, operation_index("create")>::call;
  ops.tmpfile = Run<tmpfile, Refuse{EROFS}, operation_index("tmpfile")>::call;
  ops.flush = Run<flush, in_snapshot::flush, operation_index("flush")>::call;
  ops.release = Run<release, in_snapshot::release, operation_index("release")>::call;

  ops.read = Run<read, in_snapshot::read, operation_index("read")>::call;
  ops.write = Run<write, Refuse{EROFS}, operation_index("write")>::call;
  ops.fsync = Run<fsync, Succeed{}, operation_index("fsync")>::call;
  ops.fallocate = Run<fallocate, Refuse{EROFS}, operation_index("fallocate")>::call;
  ops.lseek = Run<lseek, in_snapshot::lseek, operation_index("lseek")>::call;
  ops.copy_file_range = Run<copy_file_range, Refuse{EXDEV}, operation_index("copy_file_range")>::call;

  ops.opendir = Run<opendir, in_snapshot::opendir, operation_index("opendir")>::call;
  ops.readdir = Run<readdir, in_snapshot::readdir, operation_index("readdir")>::call;
  ops.readdirplus = Run<readdirplus, in_snapshot::readdirplus, operation_index("readdirplus")>::call;
  ops.releasedir = Run<releasedir, in_snapshot::releasedir, operation_index("releasedir")>::call;
  ops.fsyncdir = Run<fsyncdir, Succeed{}, operation_index("fsyncdir")>::call;

  ops.setxattr = Run<setxattr, Refuse{EROFS}, operation_index("setxattr")>::call;
  ops.getxattr = Run<getxattr, in_snapshot::getxattr, operation_index("getxattr")>::call;
  ops.listxattr = Run<listxattr, in_snapshot::listxattr, operation_index("listxattr")>::call;
  ops.removexattr = Run<removexattr, Refuse{EROFS}, operation_index("removexattr")>::call;

  ops.getlk = Run<getlk, in_snapshot::getlk, operation_index("getlk")>::call;
  ops.setlk = Run<setlk, in_snapshot::setlk, operation_index("setlk")>::call;
  ops.flock = Run<flock, in_snapshot::flock, operation_index("flock")>::call;

  ops.statfs = Run<statfs, in_snapshot::statfs, operation_index("statfs")>::call;
  ops.ioctl = Run<ioctl, Refuse{ENOTTY}, operation_index("ioctl")>::call;
  return ops;
}();

}  // namespace voldfs::fuse
