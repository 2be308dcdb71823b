#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "dht/cache/change.h"
#include "dht/files/file_types.h"
#include "dht/lease/grants.h"
#include "dht/listing/listing.h"
#include "dht/node/trace.h"
#include "dht/subvolume/volume_options.h"

// A volume as one tree: the operations of a file system over bricks. Volume is a facade, which forwards each call to
// the room that implements it. Blocking; any thread.
namespace voldfs::dht {

struct Components;  // components.h

// A brick as this mount uses it.
struct BrickUse {
  uint16_t ordinal = 0;
  bool up = false;
  uint64_t round_trips = 0;
  std::string primary{};  // HOST:PORT, of a replica set that is up
  bool is_refused = false;  // An address rule keeps this host from the brick.
};

class Volume {
 public:
  // Connects to the bricks. Fails with a sentence when no copy of the root can be reached within
  // `wait_ms`.
  static Explained<std::unique_ptr<Volume>> open(VolumeMap map, std::vector<uint8_t> secret, VolumeOptions options,
                                                 uint32_t wait_ms);
  ~Volume();

  NodePtr root();
  NodeTable& nodes();
  std::shared_ptr<const VolumeMap> map() const;
  const client::ClientOptions& client_options() const;
  Grants& grants();
  std::vector<BrickUse> brick_use() const;
  // Adds a cache of the volume's answers, which from now on hears every change. It must outlive the volume.
  void listen(CacheListener& cache);
  // From now on the bricks of a newer map are connected at once. recall_term_ms() is 0 for a brick without a session.
  void connect_eagerly();
  // For a call that fails and has changed the node all the same: reports that to the caches.
  void side_effect(const NodePtr& node);
  // For how many ms from now another mount's change of the name waits for this mount's acknowledgement, provided that
  // the name's authority has a hold on the directory.
  int64_t recall_term_ms(const NodePtr& dir, std::string_view name) const;

  // Names (names/)
  // `missing`, if not null, gets the permission to cache that the name is missing (ENOENT), by the directory's id.
  // Only the name's authority gives it, because no other brick would recall the name.
  Result<Entry> lookup(const NodePtr& dir, std::string_view name, const Caller& caller, Grant* missing = nullptr);
  // As Spellings::find(). The caller checks that the directory may be listed.
  Result<std::optional<std::string>> find_in_any_case(const NodePtr& dir, std::string_view name, const Caller& caller);
  // A new file alone, as with O_EXCL: who may open one that is there is for the caller to check.
  Result<Created> create(const NodePtr& dir, std::string_view name, uint32_t mode, uint32_t flags,
                         const Caller& caller);
  Result<Created> tmpfile(const NodePtr& dir, uint32_t mode, uint32_t flags, const Caller& caller);
  Result<Entry> mknod(const NodePtr& dir, std::string_view name, uint32_t mode, uint64_t rdev, const Caller& caller);
  Result<Entry> symlink(const NodePtr& dir, std::string_view name, std::string_view target, const Caller& caller);
  Result<Entry> mkdir(const NodePtr& dir, std::string_view name, uint32_t mode, const Caller& caller);
  // `expected`, `expected_target`: ESTALE, and nothing is changed, if the name leads to another object. None: any.
  Result<void> unlink(const NodePtr& dir, std::string_view name, const Caller& caller, const Id& expected = {});
  Result<void> rmdir(const NodePtr& dir, std::string_view name, const Caller& caller, const Id& expected = {});
  // flags: RENAME_NOREPLACE, RENAME_EXCHANGE; others EINVAL. `renamed` may be null.
  Result<void> rename(const NodePtr& from, std::string_view name, const NodePtr& to, std::string_view to_name,
                      uint32_t flags, const Caller& caller, const Id& expected = {}, const Id& expected_target = {},
                      Renamed* renamed = nullptr);
  Result<Entry> link(const NodePtr& node, const NodePtr& dir, std::string_view name, const Caller& caller);
  // For file handles, as retrace() and current_parent() in names/retrace.h.
  Result<NodePtr> retrace(const Trace& trace, const Caller& caller);
  Result<NodePtr> parent_of(const NodePtr& dir, const Caller& caller);

  // Objects (files/). `file` may be null.
  Result<Entry> getattr(const NodePtr& node, const OpenFilePtr& file, const Caller& caller);
  // Whether a name is known to lead to the object now. Asks nobody; false: there may be one or none.
  bool has_name(const NodePtr& node) const;
  Result<Entry> setattr(const NodePtr& node, const OpenFilePtr& file, const wire::Attr& attr, uint32_t valid,
                        const Caller& caller);
  Result<std::string> readlink(const NodePtr& node, const Caller& caller);
  // `is_granted`, if not null, gets whether a change of the answer would be recalled; also with an error.
  Result<std::vector<std::byte>> getxattr(const NodePtr& node, std::string_view name, const Caller& caller,
                                          bool* is_granted = nullptr);
  Result<void> setxattr(const NodePtr& node, std::string_view name, std::span<const std::byte> value, uint32_t flags,
                        const Caller& caller);
  // Gathers a setxattr() that only changes the permission bits of a new file, as setattr() would. Returns false,
  // and does nothing, for any other.
  bool gather_acl(const NodePtr& node, std::string_view name, std::span<const std::byte> value, uint32_t flags);
  Result<std::vector<std::byte>> listxattr(const NodePtr& node, const Caller& caller);
  Result<void> removexattr(const NodePtr& node, std::string_view name, const Caller& caller);
  Result<uint32_t> get_flags(const NodePtr& node, const Caller& caller);  // FS_IOC_GETFLAGS
  Result<void> set_flags(const NodePtr& node, uint32_t flags, const Caller& caller);
  // `flags` may have wire::kOpenWithContent, and those of create() wire::kOpenGather.
  Result<OpenFilePtr> open(const NodePtr& node, uint32_t flags, const Caller& caller);
  Result<wire::StatfsReply> statfs(const Caller& caller);  // summed; a file system shared by bricks counts once
  // The same within the limits of the node's quota.
  Result<wire::StatfsReply> statfs(const NodePtr& node, const Caller& caller);

  // Open files (files/)
  void release(const OpenFilePtr& file, const Caller& caller);
  void tell_releases();  // now; otherwise bricks hear of them a little late
  void drop_locks_of_open(const OpenFilePtr& file, const Caller& caller);  // a part of release()
  // At each close(2): waits for what the open has gathered. Fails if what it has written may be lost.
  Result<void> flush(const OpenFilePtr& file, const Caller& caller = {});
  // Before an unlock: waits for all that is gathered of the file, and reports the open's losses.
  Result<void> write_back(const OpenFilePtr& file, const Caller& caller);
  // Before the mount ends. False: gathered writes are left after `wait_ms`.
  bool end_write_behind(int64_t wait_ms);
  Result<size_t> read(const OpenFilePtr& file, uint64_t offset, std::span<std::byte> into, const Caller& caller,
                      uint32_t io_flags = 0);
  // With wire::kIoGather it may return before the brick has the data, and flush() has to follow.
  Result<wire::WriteReply> write(const OpenFilePtr& file, uint64_t offset, std::span<const std::byte> data,
                                 uint32_t io_flags, const Caller& caller);
  Result<void> fsync(const OpenFilePtr& file, bool data_only, const Caller& caller);
  // Makes the path of a file durable whose data has been synced on its brick already.
  Result<void> fsync_names(const OpenFilePtr& file, const Caller& caller);
  Result<void> fsync_directory(const NodePtr& dir, const Caller& caller);
  Result<Entry> fallocate(const OpenFilePtr& file, uint32_t mode, uint64_t offset, uint64_t length,
                          const Caller& caller);
  Result<uint64_t> lseek(const OpenFilePtr& file, uint64_t offset, uint32_t whence, const Caller& caller);
  Result<wire::WriteReply> copy_range(const OpenFilePtr& from, uint64_t offset_from, const OpenFilePtr& to,
                                      uint64_t offset_to, uint64_t size, const Caller& caller);

  // Directories (listing/). Pages come from all bricks of the set; `cookie` 0 is the start.
  Result<std::shared_ptr<DirStream>> open_directory(const NodePtr& dir, const Caller& caller,
                                                    std::unique_ptr<ListingObserver> observer = nullptr);
  // Whether a reader may go on at a cookie of another stream. It may not while two bricks can have one name, because
  // then each stream remembers what it has listed.
  bool are_cookies_shared(const Node& dir) const;
  // Calls `take` for the entries after the cookie until it returns false (the reply is full) or there are no more; with
  // attributes perhaps for fewer, but at least one. `attr_room`: bytes of the reply, for attributes too; 0: names
  // alone.
  Result<void> read_directory(DirStream& stream, uint64_t cookie, uint32_t attr_room, const Caller& caller,
                              const std::function<bool(const ListedEntry&)>& take);

  // Locks (files/). A wait does not block: `granted` is called once, from another thread or before this
  // returns, with 0, EINTR after cancel_lock(), EDEADLK, or what else went wrong.
  using LockRequest = dht::LockRequest;
  void lock(const OpenFilePtr& file, const LockRequest& request, bool wait, const Caller& caller, uint64_t ticket,
            std::function<void(int error)> granted);
  void cancel_lock(uint64_t ticket);
  bool lock_waits_for_brick(uint64_t ticket);  // False while it waits only for another holder.
  uint64_t next_ticket();
  Result<LockRequest> test_lock(const OpenFilePtr& file, const LockRequest& request, const Caller& caller);  // F_GETLK
  void drop_locks(const OpenFilePtr& file, wire::LockKind kind, uint64_t owner,
                  const Caller& caller);  // flush, release

  // For the maintenance and for tests, which work below these operations.
  Components& components() { return *parts_; }

 private:
  explicit Volume(std::unique_ptr<Components> components);
  const std::unique_ptr<Components> parts_;
};

}  // namespace voldfs::dht
