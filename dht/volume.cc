#include "dht/volume.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cstdio>
#include <utility>

#include "brick/wire/file_state.h"
#include "dht/components.h"
#include "dht/files/durable_names.h"
#include "dht/files/file_ops.h"
#include "dht/files/mode_acl.h"
#include "dht/files/quota_space.h"
#include "dht/listing/dir_stream.h"
#include "dht/names/name_ops.h"
#include "dht/names/retrace.h"

namespace voldfs::dht {
namespace {

// Gives the brick what this mount still holds back of a file: a read, and gathered writes.
Result<void> bring_up_to_date(Components& parts, const Node& node, const Caller& caller) {
  parts.contents.report_read(node);
  return parts.writes.flush(node, caller);
}

// Whether attributes that were asked for at `since` may lack some of that.
bool may_be_outdated(const Components& parts, const Node& node, uint64_t since) {
  return parts.writes.may_lack_writes(node, since) || parts.contents.has_unreported_read(node);
}

// Runs a change of the node after all of that.
auto in_order(Components& parts, const Node& node, const Caller& caller, const auto& change) {
  parts.contents.report_read(node);
  return parts.writes.bypass(node, caller, change);
}

// The same through an open, which changes nothing more once its write-back has failed.
auto in_order(Components& parts, const OpenFile& file, const Caller& caller, const auto& change) {
  return in_order(parts, *file.node(), caller, [&] { return file.check_written_back().and_then(change); });
}

// Runs an operation that may make the name.
auto naming(Components& parts, const Node& dir, std::string_view name, const auto& make) {
  parts.spellings.note(dir, name);
  auto made = make();
  parts.spellings.note(dir, name);
  return made;
}

// Waits for all that is gathered of the open's file.
Result<void> write_back_all(Components& parts, const OpenFile& file, const Caller& caller) {
  return parts.writes.flush(*file.node(), caller).and_then([&] { return file.check_written_back(); });
}

Result<void> sync_all(Components& parts, const OpenFilePtr& file, bool data_only, const Caller& caller) {
  if (const auto synced = parts.writes.send_with_sync(file, data_only))
    return synced->and_then([&] { return file->take_loss(); }).and_then([&] {
      return make_name_durable(parts.names, file->node(), file->brick(), caller);
    });
  return write_back_all(parts, *file, caller).and_then([&] { return sync_file(parts.names, file, data_only, caller); });
}

}  // namespace

Volume::Volume(std::unique_ptr<Components> components) : parts_(std::move(components)) {}
Volume::~Volume() = default;

Explained<std::unique_ptr<Volume>> Volume::open(VolumeMap map, std::vector<uint8_t> secret, VolumeOptions options,
                                                uint32_t wait_ms) {
  if (map.bricks.empty() || map.layouts.empty())
    return explain("The volume map contains no bricks, so the volume cannot be mounted.");
  options.client.volume = map.volume;
  options.client.secret = std::move(secret);
  if (options.client.client.is_none()) options.client.client = Id::random();

  auto volume = std::unique_ptr<Volume>(new Volume(std::make_unique<Components>(std::move(map), options)));
  if (auto reached = reach_root(volume->parts_->names, wait_ms); !reached) return explain(reached.error());
  return volume;
}

NodePtr Volume::root() { return parts_->root; }
NodeTable& Volume::nodes() { return parts_->nodes; }
std::shared_ptr<const VolumeMap> Volume::map() const { return parts_->topology.map(); }
Grants& Volume::grants() { return parts_->coherence.grants(); }
void Volume::listen(CacheListener& cache) { parts_->coherence.listen(cache); }
void Volume::connect_eagerly() { parts_->topology.connect_eagerly(); }
void Volume::side_effect(const NodePtr& node) { parts_->coherence.side_effect(node); }

const client::ClientOptions& Volume::client_options() const { return parts_->topology.client_options(); }

std::vector<BrickUse> Volume::brick_use() const {
  std::vector<BrickUse> all;
  for (const SubvolumeId ordinal : parts_->topology.all_ordinals())
    if (const Subvolume* subvolume = parts_->topology.subvolume(ordinal))
      all.push_back({ordinal, subvolume->is_up(), subvolume->round_trips(), subvolume->primary(),
                     subvolume->is_refused()});
  return all;
}

int64_t Volume::recall_term_ms(const NodePtr& dir, std::string_view name) const {
  const Grants& grants = parts_->coherence.grants();
  if (!Grants::Delivery(grants).recalls_names()) return 0;
  return grants.term_ms(parts_->topology.hashed(dir, name));
}

Result<Entry> Volume::lookup(const NodePtr& dir, std::string_view name, const Caller& caller, Grant* missing) {
  const uint64_t since = parts_->writes.now();
  auto found = dht::lookup(parts_->names, dir, name, caller, missing);
  if (!found || !may_be_outdated(*parts_, *found->node, since)) return found;
  if (auto sent = bring_up_to_date(*parts_, *found->node, caller); !sent) return fail(sent.error());
  return dht::lookup(parts_->names, dir, name, caller, missing);
}

Result<std::optional<std::string>> Volume::find_in_any_case(const NodePtr& dir, std::string_view name,
                                                            const Caller& caller) {
  return parts_->spellings.find(dir, name, caller);
}

Result<Created> Volume::create(const NodePtr& dir, std::string_view name, uint32_t mode, uint32_t flags,
                               const Caller& caller) {
  if ((flags & wire::kOpenGather) && !parts_->writes.is_on()) flags &= ~wire::kOpenGather;
  const uint64_t since = parts_->writes.now();
  auto made = naming(*parts_, *dir, name,
                     [&] { return create_file(parts_->names, parts_->opens, dir, name, mode, flags, caller); });
  if (made) parts_->writes.created(*made, since);
  return made;
}

Result<Created> Volume::tmpfile(const NodePtr& dir, uint32_t mode, uint32_t flags, const Caller& caller) {
  return create_tmpfile(parts_->names, parts_->opens, dir, mode, flags, caller);
}

Result<Entry> Volume::mknod(const NodePtr& dir, std::string_view name, uint32_t mode, uint64_t rdev,
                            const Caller& caller) {
  return naming(*parts_, *dir, name, [&] { return make_node(parts_->names, dir, name, mode, rdev, caller); });
}

Result<Entry> Volume::symlink(const NodePtr& dir, std::string_view name, std::string_view target,
                              const Caller& caller) {
  return naming(*parts_, *dir, name, [&] { return make_symlink(parts_->names, dir, name, target, caller); });
}

Result<Entry> Volume::mkdir(const NodePtr& dir, std::string_view name, uint32_t mode, const Caller& caller) {
  return naming(*parts_, *dir, name, [&] { return make_directory(parts_->names, dir, name, mode, caller); });
}

Result<void> Volume::unlink(const NodePtr& dir, std::string_view name, const Caller& caller, const Id& expected) {
  return remove_file(parts_->names, dir, name, caller, expected);
}

Result<void> Volume::rmdir(const NodePtr& dir, std::string_view name, const Caller& caller, const Id& expected) {
  return remove_directory(parts_->names, dir, name, caller, expected);
}

Result<void> Volume::rename(const NodePtr& from, std::string_view name, const NodePtr& to, std::string_view to_name,
                            uint32_t flags, const Caller& caller, const Id& expected, const Id& expected_target,
                            Renamed* renamed) {
  // So that a crash of this client does not leave an incomplete file in the place of a whole one.
  if (auto flushed = parts_->writes.flush(*from, name, caller); !flushed) return flushed;
  if (flags & RENAME_EXCHANGE)
    if (auto flushed = parts_->writes.flush(*to, to_name, caller); !flushed) return flushed;
  return naming(*parts_, *to, to_name, [&] {
    return rename_entry(parts_->names, from, name, to, to_name, flags, caller, expected, expected_target, renamed);
  });
}

Result<Entry> Volume::link(const NodePtr& node, const NodePtr& dir, std::string_view name, const Caller& caller) {
  return naming(*parts_, *dir, name, [&] {
    return in_order(*parts_, *node, caller, [&] { return make_link(parts_->names, node, dir, name, caller); });
  });
}

Result<NodePtr> Volume::retrace(const Trace& trace, const Caller& caller) {
  return dht::retrace(parts_->names, trace, caller);
}

Result<NodePtr> Volume::parent_of(const NodePtr& dir, const Caller& caller) {
  return current_parent(parts_->names, dir, caller);
}

Result<Entry> Volume::getattr(const NodePtr& node, const OpenFilePtr& file, const Caller& caller) {
  if (auto flushed = parts_->writes.flush(*node, caller); !flushed) return fail(flushed.error());
  if (auto known = parts_->contents.attr(node)) return std::move(*known);
  parts_->contents.report_read(*node);
  return get_attr(parts_->names, node, file, caller);
}

bool Volume::has_name(const NodePtr& node) const {
  const Node::Name last = node->name();
  Grant grant;
  return last.parent && parts_->cache.entries.node_at(last.parent, last.name, grant) == node;
}

Result<Entry> Volume::setattr(const NodePtr& node, const OpenFilePtr& file, const wire::Attr& attr, uint32_t valid,
                              const Caller& caller) {
  if (auto gathered = parts_->writes.set_attributes(node, attr, valid, ALLPERMS)) return std::move(*gathered);
  return in_order(*parts_, *node, caller, [&] { return set_attr(parts_->names, node, file, attr, valid, caller); });
}

Result<std::string> Volume::readlink(const NodePtr& node, const Caller& caller) {
  return read_link(parts_->names, node, caller);
}

Result<std::vector<std::byte>> Volume::getxattr(const NodePtr& node, std::string_view name, const Caller& caller,
                                                bool* is_granted) {
  if (name == "system.posix_acl_access")  // it shows the mode
    if (auto flushed = parts_->writes.flush(*node, caller); !flushed) return fail(flushed.error());
  return get_xattr(parts_->names, node, name, caller, is_granted);
}

Result<void> Volume::setxattr(const NodePtr& node, std::string_view name, std::span<const std::byte> value,
                              uint32_t flags, const Caller& caller) {
  return in_order(*parts_, *node, caller, [&] { return set_xattr(parts_->names, node, name, value, flags, caller); });
}

// A file that has inherited an ACL would lose it, which a change of the mode does not do.
bool Volume::gather_acl(const NodePtr& node, std::string_view name, std::span<const std::byte> value, uint32_t flags) {
  if (name != "system.posix_acl_access" || (flags & ~wire::kXattrClearSetgid)) return false;
  const auto permissions = permissions_of_acl(value);
  const Grant no_xattrs = node->state().no_xattrs();
  if (!permissions || Grants::Delivery(grants()).seconds(node->id(), {&no_xattrs, 1}) == 0) return false;
  wire::Attr attr{};
  attr.mode = *permissions;
  return parts_->writes.set_attributes(node, attr, wire::kSetMode, ACCESSPERMS).has_value();
}

Result<std::vector<std::byte>> Volume::listxattr(const NodePtr& node, const Caller& caller) {
  return list_xattrs(parts_->names, node, caller);
}

Result<void> Volume::removexattr(const NodePtr& node, std::string_view name, const Caller& caller) {
  return in_order(*parts_, *node, caller, [&] { return remove_xattr(parts_->names, node, name, caller); });
}

Result<uint32_t> Volume::get_flags(const NodePtr& node, const Caller& caller) {
  return get_inode_flags(parts_->names, node, caller);
}

Result<void> Volume::set_flags(const NodePtr& node, uint32_t flags, const Caller& caller) {
  return in_order(*parts_, *node, caller, [&] { return set_inode_flags(parts_->names, node, flags, caller); });
}

Result<OpenFilePtr> Volume::open(const NodePtr& node, uint32_t flags, const Caller& caller) {
  const auto open = [&] {
    return open_file(parts_->names, parts_->opens, parts_->open_ahead, parts_->contents, node, flags, caller);
  };
  // What is done through a descriptor does not come by here.
  if ((flags & O_TRUNC) || caller.takes_descriptor) return parts_->writes.bypass(*node, caller, open);
  return parts_->writes.flush(*node, caller).and_then(open);
}

Result<wire::StatfsReply> Volume::statfs(const Caller& caller) { return stat_volume(parts_->names, caller); }

Result<wire::StatfsReply> Volume::statfs(const NodePtr& node, const Caller& caller) {
  return statfs(caller).map([&](const auto& whole) { return within_quota(parts_->names, node, whole, caller); });
}

void Volume::release(const OpenFilePtr& file, const Caller& caller) {
  parts_->contents.drop(*file);
  parts_->local_reads.drop(*file);
  parts_->locks.drop_open(*file, caller);
  parts_->writes.release(file, [&opens = parts_->opens, file] { opens.release(file); });
}

void Volume::tell_releases() {
  parts_->open_ahead.release_all();
  parts_->releases.tell_all();
}

void Volume::drop_locks_of_open(const OpenFilePtr& file, const Caller& caller) {
  parts_->locks.drop_open(*file, caller);
}

Result<void> Volume::flush(const OpenFilePtr& file, const Caller& caller) {
  parts_->contents.drop(*file);
  return parts_->writes.close(file, caller).and_then([&] { return file->take_own_loss(); });
}

Result<void> Volume::write_back(const OpenFilePtr& file, const Caller& caller) {
  return write_back_all(*parts_, *file, caller).and_then([&] { return file->refused_writes().report_to_unlock(); });
}

bool Volume::end_write_behind(int64_t wait_ms) { return parts_->writes.drain_all(wait_ms); }

Result<size_t> Volume::read(const OpenFilePtr& file, uint64_t offset, std::span<std::byte> into, const Caller& caller,
                            uint32_t io_flags) {
  if (auto flushed = parts_->writes.flush(*file->node(), caller); !flushed) return fail(flushed.error());
  if (const auto size = io_flags == 0 ? parts_->contents.read(*file, offset, into) : std::nullopt) return *size;
  file->node()->state().suspend_attr();
  if (const auto size = parts_->local_reads.read(file, offset, into, caller)) return *size;
  return read_file(parts_->rpc, file, offset, into, caller, io_flags);
}

Result<wire::WriteReply> Volume::write(const OpenFilePtr& file, uint64_t offset, std::span<const std::byte> data,
                                       uint32_t io_flags, const Caller& caller) {
  if (!parts_->contents.has_unreported_read(*file)) return parts_->writes.write(file, offset, data, io_flags, caller);
  // An open's content serves reads only until its first write, and that write is never gathered.
  auto written = parts_->writes.write(file, offset, data, io_flags | wire::kIoWasRead, caller);
  if (written) parts_->contents.note_reported(*file);
  return written;
}

// What has found room is made durable, also if other writes have not.
Result<void> Volume::fsync(const OpenFilePtr& file, bool data_only, const Caller& caller) {
  return sync_all(*parts_, file, data_only, caller).and_then([&] { return file->refused_writes().report_to_sync(); });
}

Result<void> Volume::fsync_names(const OpenFilePtr& file, const Caller& caller) {
  return make_name_durable(parts_->names, file->node(), file->brick(), caller);
}

Result<void> Volume::fsync_directory(const NodePtr& dir, const Caller& caller) {
  return sync_directory(parts_->names, dir, caller);
}

Result<Entry> Volume::fallocate(const OpenFilePtr& file, uint32_t mode, uint64_t offset, uint64_t length,
                                const Caller& caller) {
  return in_order(*parts_, *file, caller,
                  [&] { return allocate_file(parts_->names, file, mode, offset, length, caller); });
}

Result<uint64_t> Volume::lseek(const OpenFilePtr& file, uint64_t offset, uint32_t whence, const Caller& caller) {
  if (auto flushed = parts_->writes.flush(*file->node(), caller); !flushed) return fail(flushed.error());
  return seek_file(parts_->rpc, file, offset, whence, caller);
}

Result<wire::WriteReply> Volume::copy_range(const OpenFilePtr& from, uint64_t offset_from, const OpenFilePtr& to,
                                            uint64_t offset_to, uint64_t size, const Caller& caller) {
  if (auto flushed = parts_->writes.flush(*from->node(), caller); !flushed) return fail(flushed.error());
  from->node()->state().suspend_attr();
  return in_order(*parts_, *to, caller,
                  [&] { return copy_between(parts_->rpc, from, offset_from, to, offset_to, size, caller); });
}

Result<std::shared_ptr<DirStream>> Volume::open_directory(const NodePtr& dir, const Caller&,
                                                          std::unique_ptr<ListingObserver> observer) {
  if (!dir->is_directory()) return fail(ENOTDIR);
  return std::make_shared<DirStream>(parts_->names, dir, parts_->kept_page_bytes, std::move(observer));
}

bool Volume::are_cookies_shared(const Node& dir) const {
  return are_names_at_authorities(parts_->names, dir) && !may_flip(parts_->names, dir);
}

Result<void> Volume::read_directory(DirStream& stream, uint64_t cookie, uint32_t attr_room, const Caller& caller,
                                    const std::function<bool(const ListedEntry&)>& take) {
  const uint64_t since = parts_->writes.now();
  std::vector<Scans::File> files;
  std::vector<std::string> subdirectories;
  // The kernel begins each listing with attributes. Who wants names alone needs nothing fetched ahead.
  if (cookie == 0 && attr_room != 0) parts_->list_ahead.entered(*stream.directory());
  auto done = stream.read(cookie, attr_room, caller, [&](const ListedEntry& listed) {
    const bool is_outdated = listed.has_attr && may_be_outdated(*parts_, *listed.entry.node, since);
    if (!(is_outdated ? take({listed.name, listed.cookie, listed.inode, listed.type, false, {}}) : take(listed)))
      return false;
    if (listed.type == wire::ObjectType::kFile) files.push_back({listed.name, listed.inode});
    if (listed.type == wire::ObjectType::kDirectory && listed.name != "." && listed.name != "..")
      subdirectories.push_back(listed.name);
    return true;
  });
  parts_->open_ahead.scans().listed(stream.directory()->id(), cookie == 0, std::move(files));
  parts_->list_ahead.listed(stream.directory(), std::move(subdirectories));
  return done;
}

void Volume::lock(const OpenFilePtr& file, const LockRequest& request, bool wait, const Caller& caller, uint64_t ticket,
                  std::function<void(int error)> granted) {
  parts_->locks.lock(file, request, wait, caller, ticket, std::move(granted));
}

void Volume::cancel_lock(uint64_t ticket) { parts_->locks.cancel(ticket); }

bool Volume::lock_waits_for_brick(uint64_t ticket) { return parts_->locks.waits_for_brick(ticket); }

uint64_t Volume::next_ticket() { return parts_->locks.reserve(); }

Result<LockRequest> Volume::test_lock(const OpenFilePtr& file, const LockRequest& request, const Caller& caller) {
  return find_conflict(parts_->rpc, parts_->locks, file, request, caller);
}

void Volume::drop_locks(const OpenFilePtr& file, wire::LockKind kind, uint64_t owner, const Caller& caller) {
  parts_->locks.drop(*file, kind, owner, caller);
}

}  // namespace voldfs::dht
