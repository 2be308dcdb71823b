#include "brick/store/past/view.h"

#include <fcntl.h>

#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/store/disk/attr.h"
#include "brick/store/disk/kept_id.h"
#include "brick/store/past/keeper.h"
#include "brick/wire/status.h"

namespace voldfs::store::past {
namespace {

// None: there is no such entry, or it is another file or a directory.
Result<unique_fd> open_if_id(int dir, const std::string& path, const std::function<bool(const Id&)>& is_wanted) {
  unique_fd fd(::openat(dir, path.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return errno == ENOENT ? Result<unique_fd>() : fail_errno();
  if (is_withheld(fd.get())) return fail(EIO);
  const auto key = find_id(fd.get()).and_then([&](const Id& id) { return RecordKey::of_inode(id, fd.get(), ""); });
  if (!key) return fail(key.error());
  return !key->is_directory && is_wanted(key->id) ? std::move(fd) : unique_fd();
}

}  // namespace

// What the layers from the snapshot on say of the inode that had an id then.
struct View::History {
  struct Change {
    RecordPaths paths;
    State state;
  };
  std::vector<Change> changes{};      // the oldest first; only these layers have names or pieces
  std::vector<RecordPaths> layers{};  // all up to its end
  bool has_ended = false;             // the live inode of that id, if there is one, is another
  bool is_gone = false;               // the last of the layers has that record
};

struct View::Contents {
  History history;
  Result<unique_fd> inode;  // for what has no piece
  uint64_t size = 0;
};

Result<void> View::check() const {
  const DiskScope below(&past_.disk);
  auto checked = past_.layers.check();
  while (checked == fail(EAGAIN)) checked = past_.layers.check();
  const auto set = past_.layers.now();
  // A brick that was down at the commit has the layer before it has the list.
  const bool is_undecided = snapshot_ >= set->list.next && !set->between(snapshot_, snapshot_ + 1).empty();
  if (set->list.find(snapshot_) == nullptr && !is_undecided) return fail(ESTALE);
  return !checked || set->list.is_broken(snapshot_) ? fail(EIO) : Result<void>();
}

Result<View::History> View::history(const RecordKey& key) const {
  History history;
  const auto set = past_.layers.now();
  for (const auto& layer : set->between(snapshot_)) {
    for (const std::string& folder : {layer_path(layer->number), bucket_path(layer->number, key.id.bytes[0])})
      if (auto vouched = disk().vouch(past_.dot, folder.c_str(), nullptr); !vouched) return fail(vouched.error());
    const RecordPaths& paths = history.layers.emplace_back(layer->number, key);
    const auto value = read_value(past_.dot, paths.state());
    const auto is_gone = value ? exists_at(past_.dot, paths.gone().c_str()) : fail(value.error());
    if (!is_gone) return fail(is_gone.error());
    const bool is_new = *value && (*value)->empty();
    if (is_new && is_withheld(past_.dot, paths.state().c_str())) return fail(EIO);
    if (*value && !is_new) {
      auto state = State::decode(**value);
      if (!state) return fail(state.error());
      history.changes.push_back({paths, std::move(*state)});
    }
    history.is_gone = *is_gone && !is_new;
    history.has_ended = *is_gone || is_new;
    if (history.has_ended) break;
  }
  return history;
}

// Null: it is not here. Call it before an id's lock is taken, which comes after those of the directories.
Result<DirectoryPtr> View::live_directory(const Id& id) const {
  auto dir = id.is_none() ? DirectoryPtr() : directories_.find(id);
  return !dir && !dir.error().is_errno() ? DirectoryPtr() : dir;
}

// Returns a descriptor of any kind, or none.
Result<unique_fd> View::find_file(const History& history, const Subject& file, const Result<DirectoryPtr>& dir) const {
  if (history.is_gone) return open_if_id(past_.dot, history.layers.back().gone(), is_kept_id);
  if (history.has_ended) return unique_fd();
  const Id& id = file.ref.id;
  const auto is_wanted = [&](const Id& found) { return found == id; };
  const auto by_handle = [&](const wire::Handle& handle) -> Result<unique_fd> {
    auto fd = past_.handles.open({id, handle}, O_RDONLY | O_NOATIME);
    if (!fd && fd.error().code == wire::kStaleHandle) return unique_fd();
    return fd;
  };
  auto fd = dir && *dir ? open_if_id((*dir)->fd(), file.name, is_wanted) : unique_fd();
  for (auto paths = history.layers.begin(); fd && !*fd && paths != history.layers.end(); ++paths) {
    const auto value = read_value(past_.dot, paths->handle());
    if (!value) return fail(value.error());
    if (*value) fd = decode_handle(**value).and_then(by_handle);
  }
  // A rename may not yet have brought it to the path of its stub.
  if (fd && !*fd) fd = by_handle(file.ref.handle);
  if (fd && !*fd) fd = open_if_id(past_.dot, "parked/" + id.hex(), is_wanted);
  // A removed file waits there while the disk has no room for its record.
  for (const bool is_moved : {false, true})
    if (fd && !*fd) fd = open_if_id(past_.dot, Keeper::transit_path(id, is_moved), is_kept_id);
  if (fd && !*fd && !file.dir.is_none()) {  // A restore may have moved the handle into the record of the name.
    const auto named = occupant(file.dir, dir, file.name);
    if (!named) return fail(named.error());
    if (named->object == id) fd = by_handle(named->handle);
  }
  return fd;
}

Result<State> View::directory_state(const Id& id) const {
  const auto dir = live_directory(id);
  return past_.ids.read(id, [&]() -> Result<State> {
    auto known = history(RecordKey::directory(id));
    if (!known) return fail(known.error());
    if (!known->changes.empty()) return std::move(known->changes.front().state);
    if (known->has_ended || (dir && !*dir)) return fail(ENOENT);
    auto state = dir ? State::of_inode((*dir)->fd()) : fail(dir.error());
    if (state && state->attr.nlink == 0) return fail(ENOENT);
    if (state) state->find_place((*dir)->fd());
    return state;
  });
}

Result<State> View::file_state(const Subject& file) const {
  const auto dir = live_directory(file.dir);
  return past_.ids.read(file.ref.id, [&]() -> Result<State> {
    auto known = history(RecordKey::file(file.ref.id));
    if (!known) return fail(known.error());
    if (!known->changes.empty()) return std::move(known->changes.front().state);
    if (known->has_ended && !known->is_gone) return fail(ENOENT);
    const auto fd = find_file(*known, file, dir);
    if (!fd || !*fd) return fd ? fail(file.dir.is_none() ? ENOENT : EIO) : fail(fd.error());
    return State::of_inode(fd->get());
  });
}

Result<State> View::state(const Subject& subject) const {
  auto state = subject.dir.is_none() ? directory_state(subject.ref.id) : fail(ENOENT);
  if (state || state.error().code != ENOENT) return state;
  return file_state(subject);
}

Result<wire::SnapshotEntry> View::describe(const Id& id, const State& state) {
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

Result<wire::Link> View::occupant(const Id& dir, const Result<DirectoryPtr>& live, const std::string& name) const {
  const auto known = history(RecordKey::directory(dir));
  if (!known) return fail(known.error());
  std::vector<std::string> folders{RecordPaths(snapshot_, RecordKey::directory(dir)).settled()};
  for (const History::Change& change : known->changes) folders.push_back(change.paths.names());
  for (std::string& path : folders) {
    if (auto vouched = disk().vouch(past_.dot, path.c_str(), nullptr); !vouched) return fail(vouched.error());
    const auto value = read_value(past_.dot, path.append("/").append(name));
    if (!value) return fail(value.error());
    if (*value) return decode_occupant(**value);
  }
  if (known->has_ended || (live && !*live)) return wire::Link{};
  return live ? read_occupant((*live)->fd(), name.c_str()) : fail(live.error());
}

Result<wire::SnapshotEntry> View::lookup(const Id& dir, const std::string& name) const {
  const auto live = live_directory(dir);
  const auto found = past_.ids.read(dir, [&] { return occupant(dir, live, name); });
  if (!found) return fail(EIO);
  const Id& id = found->object;
  if (id.is_none()) return fail(ENOENT);
  wire::SnapshotEntry stub{
      .kind = wire::EntryKind::kStub, .type = found->type, .object = {id, found->handle}, .brick = found->brick};
  if (!stub.brick.is_none()) return stub;
  const bool is_directory = found->type == wire::ObjectType::kDirectory;
  // ENOENT: another program's entry has been adopted since.
  const auto then = is_directory ? directory_state(id) : file_state({{id, {}}, dir, name});
  auto entry = then ? describe(id, *then) : fail(then.error());
  if (!entry || !is_directory || (entry->dir.role & wire::kRoleHome)) return entry;
  const auto mark = then->name_mark.empty() ? Leaving{} : decode_leaving(then->name_mark);
  if (!mark) return fail(mark.error());
  if (mark->parent != dir || mark->name != name) return fail(ENOENT);
  stub.brick = mark->authority;
  return stub;
}

Result<View::Contents> View::contents(const Subject& file, const Result<DirectoryPtr>& dir) const {
  auto known = history(RecordKey::file(file.ref.id));
  if (!known) return fail(known.error());
  const auto found = find_file(*known, file, dir);
  const auto attr = found && *found ? get_attr(found->get()) : fail(EIO);
  const auto then = known->changes.empty() ? attr : known->changes.front().state.attr;
  if (!then) return fail(then.error());
  if (!S_ISREG(then->mode)) return fail(EINVAL);
  return Contents{std::move(*known), attr && S_ISREG(attr->mode) ? reopen_for_reading(found->get()) : fail(EIO),
                  then->size};
}

// What lay beyond the file's size at a later snapshot, and has no piece before that, was a hole.
Result<void> View::read_piece(const Contents& file, uint64_t offset, std::span<std::byte> out) const {
  const auto end_at = [&](uint64_t limit) {
    const size_t size = std::min<uint64_t>(out.size(), std::max(limit, offset) - offset);
    std::memset(out.data() + size, 0, out.size() - size);
    out = out.first(size);
  };
  for (const History::Change& change : file.history.changes) {
    end_at(change.state.attr.size);
    if (out.empty()) return {};
    const std::string path = change.paths.piece(offset / kPieceBytes);
    const unique_fd piece(::openat(past_.dot, path.c_str(), O_RDONLY | O_NOFOLLOW | O_NOATIME | O_CLOEXEC));
    if (piece) return read_padded(piece.get(), out, offset % kSpanBytes);
    if (errno != ENOENT) return errno == ELOOP ? fail(EIO) : fail_errno();
    for (const std::string& folder : {change.paths.pieces(), path.substr(0, path.rfind('/'))})
      if (auto vouched = disk().vouch(past_.dot, folder.c_str(), nullptr); !vouched) return vouched;
    if (auto ended = read_cut(past_.dot, change.paths).map(end_at); !ended) return ended;
  }
  return file.inode ? read_padded(file.inode->get(), out, offset) : fail(file.inode.error());
}

Result<size_t> View::read(const Subject& file, uint64_t offset, std::span<std::byte> out) const {
  const auto dir = live_directory(file.dir);
  return past_.ids.read(file.ref.id, [&]() -> Result<size_t> {
    const auto found = contents(file, dir);
    if (!found) return fail(found.error());
    const size_t size = std::min<uint64_t>(out.size(), std::max(found->size, offset) - offset);
    for (size_t done = 0; done < size;) {
      const size_t part = std::min(size - done, kPieceBytes - (offset + done) % kPieceBytes);
      if (auto read = read_piece(*found, offset + done, out.subspan(done, part)); !read) return fail(read.error());
      done += part;
    }
    return size;
  });
}

Result<uint64_t> View::next_data(const Subject& file, uint64_t offset) const {
  const auto dir = live_directory(file.dir);
  return past_.ids.read(file.ref.id, [&]() -> Result<uint64_t> {
    const auto found = contents(file, dir);
    if (!found) return fail(found.error());
    auto next = found->inode && offset < found->size ? voldfs::next_data(found->inode->get(), offset) : offset;
    for (const History::Change& change : found->history.changes) {
      if (!next || *next <= offset) break;
      const auto pieces = list_pieces(past_.dot, change.paths, offset / kPieceBytes, 1);
      if (!pieces) return fail(pieces.error());
      if (!pieces->empty()) next = std::min(*next, pieces->front() * kPieceBytes);
    }
    return next.map([&](uint64_t at) { return std::max(offset, std::min(at, found->size)); });
  });
}

}  // namespace voldfs::store::past
