#include "brick/store/past/snapshot_view.h"

#include <fcntl.h>

#include "brick/base/disk/sparse_file.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/past/copy_on_write.h"
#include "brick/store/past/inode_history.h"
#include "brick/wire/status.h"

namespace voldfs::store::past {
namespace {

// Opens `path` with O_PATH. Returns an empty descriptor if the entry does not exist, is a directory, or has an id that
// is not wanted.
Result<unique_fd> open_if_id(int dir, const std::string& path, const std::function<bool(const Id&)>& is_wanted) {
  unique_fd fd(::openat(dir, path.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return errno == ENOENT ? Result<unique_fd>() : fail_errno();
  if (is_fenced(fd.get())) return fail(EIO);
  const auto key = find_id(fd.get()).and_then([&](const Id& id) { return RecordKey::of_inode(id, fd.get(), ""); });
  if (!key) return fail(key.error());
  return !key->is_directory && is_wanted(key->id) ? std::move(fd) : unique_fd();
}

Result<wire::Handle> first_handle(Past& past, uint32_t snapshot, const Id& file) {
  const RecordKey key = RecordKey::file(file);
  const auto layers = InodeHistory(past, snapshot, key).layers_with_handle();
  if (!layers) return fail(layers.error());
  for (const uint32_t layer : *layers) {
    const auto value = read_value(past.dot, RecordPaths(layer, key).handle());
    if (!value) return fail(value.error());
    if (const std::optional<Bytes>& bytes = *value) return decode_handle(*bytes);
  }
  return wire::Handle{};
}

// Returns a filter for the changes that saved a chunk within [begin, end). For a long range, it accepts any chunk.
InodeHistory::Filter chunks_between(const RecordPaths& paths, uint64_t begin, uint64_t end) {
  if (end - begin > kSpanBytes) return {{paths.chunk(0), paths.chunks()}};
  InodeHistory::Filter filter;
  for (uint64_t chunk = begin / kChunkBytes; chunk * kChunkBytes < end; ++chunk)
    filter.paths.push_back(paths.chunk(chunk));
  return filter;
}

}  // namespace

// A regular file whose data is being read.
struct SnapshotView::Contents {
  InodeHistory history;
  const ObjectLocator& object;
  const Result<DirectoryPtr>& dir;
  unique_fd inode{};  // It is opened when the first byte without a saved chunk is read.
};

Result<void> SnapshotView::check() const {
  const DiskScope below(&past_.disk);
  auto checked = past_.layers.check();
  while (checked == fail(EAGAIN)) checked = past_.layers.check();
  const auto set = past_.layers.current();
  // A brick that was offline at the commit has the layer before its list has the snapshot.
  const bool is_undecided = snapshot_ >= set->list.next && !set->between(snapshot_, snapshot_ + 1).empty();
  if (set->list.find(snapshot_) == nullptr && !is_undecided) return fail(ESTALE);
  return !checked || set->list.is_broken(snapshot_) ? fail(EIO) : Result<void>();
}

// Returns null if the directory is not on this brick. Call it before an id is locked, because the locks of directories
// come first in the lock order.
Result<DirectoryPtr> SnapshotView::live_directory(const Id& id) const {
  auto dir = id.is_none() ? DirectoryPtr() : directories_.find(id);
  return !dir && !dir.error().is_errno() ? DirectoryPtr() : dir;
}

// Finds the inode that has the file's unchanged data, whether it is live or retained. Returns a descriptor that may
// have O_PATH, or an empty one if the inode is not found.
Result<unique_fd> SnapshotView::find_file(InodeHistory& history, const ObjectLocator& file,
                                          const Result<DirectoryPtr>& dir) const {
  const RecordKey key = RecordKey::file(file.ref.id);
  const auto end = history.end();
  if (!end) return fail(end.error());
  if (end->is_retained) return open_if_id(past_.dot, RecordPaths(end->layer, key).retained_inode(), is_kept_id);
  if (end->has_ended) return unique_fd();
  const Id& id = file.ref.id;
  const auto is_wanted = [&](const Id& found) { return found == id; };
  const auto by_handle = [&](const wire::Handle& handle) -> Result<unique_fd> {
    auto fd = past_.handles.open({id, handle}, O_RDONLY | O_NOATIME);
    if (!fd && fd.error().code == wire::kStaleHandle) return unique_fd();
    return fd;
  };
  auto fd = dir && *dir ? open_if_id((*dir)->fd(), file.name, is_wanted) : unique_fd();
  const auto layers = fd && !*fd ? history.layers_with_handle() : LayerNumbers();
  if (!layers) return fail(layers.error());
  for (auto layer = layers->begin(); fd && !*fd && layer != layers->end(); ++layer) {
    const auto value = read_value(past_.dot, RecordPaths(*layer, key).handle());
    if (!value) return fail(value.error());
    if (*value) fd = decode_handle(**value).and_then(by_handle);
  }
  // A rename in progress may not yet have moved the file to the path that its stub implies.
  if (fd && !*fd) fd = by_handle(file.ref.handle);
  if (fd && !*fd) fd = open_if_id(past_.dot, "parked/" + id.hex(), is_wanted);
  // A removed file waits at the staging path while the disk has no space for its record.
  for (const bool is_moved : {false, true})
    if (fd && !*fd) fd = open_if_id(past_.dot, CopyOnWrite::staging_path(id, is_moved), is_kept_id);
  if (fd && !*fd && !file.dir.is_none()) {  // A restore may have moved the handle into the record of the name.
    const auto named = occupant(file.dir, dir, file.name);
    if (!named) return fail(named.error());
    if (named->object == id) fd = by_handle(named->handle);
  }
  return fd;
}

Result<InodeState> SnapshotView::directory_state(const Id& id) const {
  const auto dir = live_directory(id);
  return past_.ids.read(id, [&]() -> Result<InodeState> {
    InodeHistory history(past_, snapshot_, RecordKey::directory(id));
    const auto saved = history.state();
    if (!saved || *saved != nullptr) return saved.map([](const InodeState* state) { return *state; });
    const auto end = history.end();
    if (!end) return fail(end.error());
    if (end->has_ended || (dir && !*dir)) return fail(ENOENT);
    auto state = dir ? InodeState::of_inode((*dir)->fd()) : fail(dir.error());
    if (state && state->attr.nlink == 0) return fail(ENOENT);
    if (state) state->find_location((*dir)->fd());
    return state;
  });
}

Result<InodeState> SnapshotView::file_state(const ObjectLocator& file) const {
  const auto dir = live_directory(file.dir);
  return past_.ids.read(file.ref.id, [&]() -> Result<InodeState> {
    InodeHistory history(past_, snapshot_, RecordKey::file(file.ref.id));
    const auto saved = history.state();
    if (!saved || *saved != nullptr) return saved.map([](const InodeState* state) { return *state; });
    const auto end = history.end();
    if (!end) return fail(end.error());
    if (end->has_ended && !end->is_retained) return fail(ENOENT);
    const auto fd = find_file(history, file, dir);
    if (!fd || !*fd) return fd ? fail(file.dir.is_none() ? ENOENT : EIO) : fail(fd.error());
    auto state = InodeState::of_inode(fd->get());
    if (state && file.dir.is_none()) state->find_location(fd->get());
    return state;
  });
}

Result<InodeState> SnapshotView::state(const ObjectLocator& object) const {
  auto state = object.dir.is_none() ? directory_state(object.ref.id) : fail(ENOENT);
  if (state || state.error().code != ENOENT) return state;
  return file_state(object);
}

Result<wire::Handle> SnapshotView::recorded_handle(const Id& file) const {
  return past_.ids.read(file, [&] { return first_handle(past_, snapshot_, file); });
}

// A removed file that is still open is linked in `.voldfs/open`, and its handle was saved when it was moved there.
Result<bool> SnapshotView::is_removed_by(const Id& file, uint32_t until) const {
  return past_.ids.read(file, [&]() -> Result<bool> {
    const RecordKey key = RecordKey::file(file);
    const auto end = InodeHistory(past_, snapshot_, key).end();
    if (!end) return fail(end.error());
    if (end->is_retained && end->layer < until)
      return find_id(past_.dot, RecordPaths(end->layer, key).retained_inode().c_str()).map([](Id id) {
        return id == kRemovedId;
      });
    if (end->has_ended) return false;
    struct stat inode {};
    if (::fstatat(past_.dot, ("open/" + file.hex()).c_str(), &inode, AT_SYMLINK_NOFOLLOW) != 0)
      return errno == ENOENT ? Result<bool>(false) : fail_errno();
    if (inode.st_nlink > 1) return false;
    return first_handle(past_, until, file).map([](const auto& later) { return later.size == 0; });
  });
}

Result<wire::SnapshotEntry> SnapshotView::describe(const Id& id, const InodeState& state) {
  wire::SnapshotEntry entry{.kind = wire::EntryKind::kObject,
                            .type = type_of_mode(state.attr.mode),
                            .object = {id, {}},
                            .parent = state.parent,
                            .attr = state.attr};
  entry.attr.flags = state.xattrs.empty() ? wire::kAttrNoXattrs : 0;
  if (!S_ISDIR(state.attr.mode)) return entry;
  return decode_directory(state.directory, id).map([&](const wire::DirRecord& record) {
    entry.dir = record;
    return entry;
  });
}

Result<wire::Link> SnapshotView::occupant(const Id& dir, const Result<DirectoryPtr>& live,
                                          const std::string& name) const {
  std::optional<wire::Link> saved;
  const auto look_in = [&](const std::string& folder) -> Result<bool> {
    if (auto verified = disk().vouch(past_.dot, folder.c_str(), nullptr); !verified) return fail(verified.error());
    const auto value = read_value(past_.dot, folder + '/' + name);
    if (!value || !*value) return value.map([](const auto&) { return false; });
    return decode_occupant(**value).map([&](const wire::Link& link) {
      saved = link;
      return true;
    });
  };
  InodeHistory history(past_, snapshot_, RecordKey::directory(dir));
  if (const auto pending = look_in(history.paths().pending_renames()); !pending) return fail(pending.error());
  if (saved) return *saved;
  const auto end =
      history.each_change({{history.paths().names() + '/' + name}},
                          [&](const InodeHistory::Change& change) { return look_in(change.paths.names()); });
  if (!end) return fail(end.error());
  if (saved) return *saved;
  if (end->value_or(InodeHistory::EndOfLife{}).has_ended || (live && !*live)) return wire::Link{};
  return live ? read_occupant((*live)->fd(), name.c_str()) : fail(live.error());
}

Result<wire::SnapshotEntry> SnapshotView::lookup(const Id& dir, const std::string& name) const {
  const auto live = live_directory(dir);
  const auto found = past_.ids.read(dir, [&] { return occupant(dir, live, name); });
  if (!found) return fail(EIO);
  const Id& id = found->object;
  if (id.is_none()) return fail(ENOENT);
  wire::SnapshotEntry stub{
      .kind = wire::EntryKind::kStub, .type = found->type, .object = {id, found->handle}, .brick = found->brick};
  if (!stub.brick.is_none()) return stub;
  const bool is_directory = found->type == wire::ObjectType::kDirectory;
  // This fails with ENOENT if another program created the entry, and the brick adopted it after the snapshot.
  const auto then = is_directory ? directory_state(id) : file_state({{id, {}}, dir, name});
  auto entry = then ? describe(id, *then) : fail(then.error());
  if (!entry || !is_directory || (entry->dir.role & wire::kRoleHome)) return entry;
  const auto mark = then->name_mark.empty() ? Leaving{} : decode_leaving(then->name_mark);
  if (!mark) return fail(mark.error());
  if (mark->parent != dir || mark->name != name) return fail(ENOENT);
  stub.brick = mark->authority;
  return stub;
}

// Opens the file's inode for reading, if that has not been done yet. The descriptor belongs to `file`.
Result<int> SnapshotView::inode_of(Contents& file) const {
  if (file.inode) return file.inode.get();
  const auto found = find_file(file.history, file.object, file.dir);
  const auto attr = found && *found ? get_attr(found->get()) : fail(EIO);
  if (!attr) return fail(attr.error());
  auto opened = S_ISREG(attr->mode) ? reopen_for_reading(found->get()) : fail(EINVAL);
  if (!opened) return fail(opened.error());
  file.inode = std::move(*opened);
  return file.inode.get();
}

// Returns the file's size at the snapshot. Fails with EINVAL if it was not a regular file.
Result<uint64_t> SnapshotView::size_of(Contents& file) const {
  const auto saved = file.history.state();
  if (!saved) return fail(saved.error());
  const auto attr = *saved != nullptr ? (*saved)->attr : inode_of(file).and_then([](int fd) { return get_attr(fd); });
  if (!attr) return fail(attr.error());
  if (!S_ISREG(attr->mode)) return fail(EINVAL);
  return attr->size;
}

// Reads within one chunk. If a byte was beyond the file's size at a later snapshot, and no layer before that one has
// its chunk, then the byte was in a hole.
Result<void> SnapshotView::read_chunk(Contents& file, uint64_t offset, std::span<std::byte> out) const {
  const auto end_at = [&](uint64_t limit) {
    const size_t size = std::min<uint64_t>(out.size(), std::max(limit, offset) - offset);
    std::memset(out.data() + size, 0, out.size() - size);
    out = out.first(size);
  };
  const auto read_saved = [&](const InodeHistory::Change& change) -> Result<bool> {
    end_at(change.state.attr.size);
    if (out.empty()) return true;
    const std::string path = change.paths.chunk(offset / kChunkBytes);
    const unique_fd chunk(::openat(past_.dot, path.c_str(), O_RDONLY | O_NOFOLLOW | O_NOATIME | O_CLOEXEC));
    if (chunk) return read_padded(chunk.get(), out, offset % kSpanBytes).map([] { return true; });
    if (errno != ENOENT) return errno == ELOOP ? fail(EIO) : fail_errno();
    for (const std::string& folder : {change.paths.chunks(), path.substr(0, path.rfind('/'))})
      if (auto verified = disk().vouch(past_.dot, folder.c_str(), nullptr); !verified) return fail(verified.error());
    return read_truncation_offset(past_.dot, change.paths).map(end_at).map([&] { return out.empty(); });
  };
  const RecordPaths& paths = file.history.paths();
  const auto end = file.history.each_change(
      {{paths.chunk(offset / kChunkBytes), paths.truncation()}, offset + out.size(), /*includes_first=*/true},
      read_saved);
  if (!end || !*end) return end.map([](const auto&) {});
  return inode_of(file).and_then([&](int inode) { return read_padded(inode, out, offset); });
}

Result<size_t> SnapshotView::read(const ObjectLocator& file, uint64_t offset, std::span<std::byte> out) const {
  const auto dir = live_directory(file.dir);
  return past_.ids.read(file.ref.id, [&]() -> Result<size_t> {
    Contents contents{{past_, snapshot_, RecordKey::file(file.ref.id)}, file, dir};
    const auto file_size = size_of(contents);
    if (!file_size) return fail(file_size.error());
    const size_t size = std::min<uint64_t>(out.size(), std::max(*file_size, offset) - offset);
    for (size_t done = 0; done < size;) {
      const size_t part = std::min(size - done, kChunkBytes - (offset + done) % kChunkBytes);
      if (auto read = read_chunk(contents, offset + done, out.subspan(done, part)); !read) return fail(read.error());
      done += part;
    }
    return size;
  });
}

// An inode that cannot be opened counts as data, so that the read which follows reports the error.
Result<uint64_t> SnapshotView::next_data(const ObjectLocator& file, uint64_t offset) const {
  const auto dir = live_directory(file.dir);
  return past_.ids.read(file.ref.id, [&]() -> Result<uint64_t> {
    Contents contents{{past_, snapshot_, RecordKey::file(file.ref.id)}, file, dir};
    const auto size = size_of(contents);
    if (!size || offset >= *size) return size.map([&](uint64_t) { return offset; });
    const auto inode = inode_of(contents);
    const auto live = inode ? voldfs::next_data(*inode, offset) : offset;
    if (!live || *live <= offset) return live.map([&](uint64_t) { return offset; });
    uint64_t next = std::min(*live, *size);
    const auto take_chunks = [&](const InodeHistory::Change& change) {
      return list_chunks(past_.dot, change.paths, offset / kChunkBytes, 1).map([&](const auto& chunks) {
        if (!chunks.empty()) next = std::min(next, chunks.front() * kChunkBytes);
        return next <= offset;
      });
    };
    return contents.history.each_change(chunks_between(contents.history.paths(), offset, next), take_chunks)
        .map([&](const auto&) { return std::max(offset, next); });
  });
}

}  // namespace voldfs::store::past
