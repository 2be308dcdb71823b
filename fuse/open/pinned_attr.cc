#include "fuse/open/pinned_attr.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "brick/wire/statx.h"

namespace voldfs::fuse {
namespace {

Result<dht::Entry> describe(const dht::NodePtr& node, int descriptor) {
  struct statx found;
  if (::statx(descriptor, "", AT_EMPTY_PATH, wire::kStatxMask, &found) != 0) return fail_errno();
  dht::Entry entry;
  entry.node = node;
  entry.attr = wire::to_attr(found);
  entry.attr.flags |= wire::kAttrPinned;
  entry.pinned = true;
  return entry;
}

// The descriptor tells what the brick would, but for the link in .voldfs/open of a file that has lost its last name.
std::optional<dht::Entry> describe_named(const dht::Volume& volume, const dht::NodePtr& node, int descriptor) {
  auto entry = describe(node, descriptor);
  if (!entry || entry->attr.nlink != 1 || !volume.has_name(node)) return std::nullopt;
  return std::move(*entry);
}

// A chown takes set-id bits away, also one that changes no owner.
bool changes_rights(const wire::Attr& has, const wire::Attr& wanted, uint32_t valid) {
  if (!(valid & wire::kSetOwners)) return false;
  return (has.mode & (S_ISUID | S_ISGID)) || ((valid & wire::kSetUid) && wanted.uid != has.uid) ||
         ((valid & wire::kSetGid) && wanted.gid != has.gid);
}

Result<void> touch(int descriptor, const wire::Attr& wanted, uint32_t valid) {
  // Without the owner, for another mount may have changed that since it was looked at.
  if ((valid & wire::kSetOwners) && ::fchown(descriptor, static_cast<uid_t>(-1), static_cast<gid_t>(-1)) != 0)
    return fail_errno();
  if (!(valid & wire::kSetTimes)) return {};
  const auto times = wire::to_times(wanted, valid);
  if (!times) return fail(times.error());
  return ::futimens(descriptor, times->data()) == 0 ? Result<void>() : fail_errno();
}

}  // namespace

std::optional<dht::Entry> stat_pinned(const dht::Volume& volume, BackingFiles* backings, const dht::NodePtr& node) {
  std::optional<dht::Entry> found;
  if (!backings || !node->is_file()) return found;
  backings->with_writer(*node, [&](int descriptor) { found = describe_named(volume, node, descriptor); });
  return found;
}

std::optional<Result<dht::Entry>> touch_pinned(const dht::Volume& volume, BackingFiles* backings,
                                               const dht::NodePtr& node, const wire::Attr& wanted, uint32_t valid) {
  constexpr uint32_t kMayBeSet = wire::kSetTimes | wire::kSetOwners | wire::kSetCtime | wire::kKillPrivileges;
  std::optional<Result<dht::Entry>> done;
  if (!backings || !node->is_file() || (valid & ~kMayBeSet)) return done;
  backings->with_writer(*node, [&](int descriptor) {
    const auto before = describe_named(volume, node, descriptor);
    if (!before || changes_rights(before->attr, wanted, valid)) return;
    done = touch(descriptor, wanted, valid).and_then([&] { return describe(node, descriptor); });
  });
  return done;
}

}  // namespace voldfs::fuse
