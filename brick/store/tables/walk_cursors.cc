#include "brick/store/tables/walk_cursors.h"

#include <cerrno>
#include <span>

#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/store.h"

namespace voldfs::store {
namespace {

constexpr uint64_t kCursorVersion = 1;

struct CursorBytes {
  uint64_t version = 0;
  Id boot;
  wire::WalkCursor cursor;
};
static_assert(sizeof(CursorBytes) == 48);

const char* attribute_of(wire::StoredWalk walk) {
  return walk == wire::StoredWalk::kScrub ? "trusted.voldfs.scrub" : "trusted.voldfs.orphans";
}

}  // namespace

std::optional<wire::WalkCursor> load_cursor(Store& store, wire::StoredWalk walk) {
  const RootScope scope;
  CursorBytes bytes;
  const auto size =
      get_xattr(store.directories().index_fd(), attribute_of(walk), std::as_writable_bytes(std::span(&bytes, 1)));
  if (size != sizeof bytes || bytes.version != kCursorVersion) return std::nullopt;
  // Another power cut, or another program, may have undone what was mended.
  const bool is_outdated = bytes.boot != store.boot() || store.directories().is_damaged();
  if (walk == wire::StoredWalk::kScrub && is_outdated) return std::nullopt;
  return bytes.cursor;
}

Result<void> save_cursor(Store& store, wire::StoredWalk walk, const std::optional<wire::WalkCursor>& cursor) {
  const RootScope scope;
  const int index = store.directories().index_fd();
  if (!cursor) {
    const auto removed = remove_xattr(index, attribute_of(walk));
    return removed || removed.error().code == ENODATA ? Result<void>() : removed;
  }
  const CursorBytes bytes{kCursorVersion, store.boot(), *cursor};
  return set_xattr(index, attribute_of(walk), std::as_bytes(std::span(&bytes, 1)));
}

}  // namespace voldfs::store
