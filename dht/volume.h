#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "brick/client/brick_client.h"
#include "dht/lease/grants.h"
#include "dht/cache/name_cache.h"
#include "dht/node/node.h"
#include "dht/map/volume_map.h"

// A volume as one tree: the operations of a file system over bricks. What the kernel side (fuse/) calls; blocking;
// any thread. Implemented in dht/volume_*.cc, one file per family of operations.
namespace voldfs::dht {

using client::Caller;

struct VolumeOptions {
  client::ClientOptions client;  // volume, secret and client id are filled in by open()
  // Set for this mount alone. If empty, the volume's options count, then `client`.
  std::optional<client::OnBrickDown> on_brick_down;
  std::optional<uint32_t> down_timeout_ms;
  std::function<void(std::string_view map_json)> save_map;  // called with each newer map; may be empty
  std::function<void(const VolumeMap&)> heed_map;  // called with the first map and each newer one; may be empty
};

struct Entry {
  NodePtr node;
  wire::Attr attr{};
  // What may be cached, subject to Grants::Delivery: the name, by a grant on its directory's id; the attributes, by
  // grants on the node's id, for a directory one from each brick of its set. Without a grant nothing may.
  Id directory;
  Grant name_grant;
  std::vector<Grant> attr_grants;
  // A process on the brick's host can change the file without a request (WIRE.md, "Descriptors"), so neither attributes
  // nor data may be cached. Owner and permissions change by requests alone: while owner_grant (on the node's id) holds,
  // the name may be cached.
  bool pinned = false;
  Grant owner_grant;
  // The file is gone from its brick, and `attr` is that of a placeholder (lost_object.h). Its name can be removed,
  // renamed and replaced; all else fails with EIO.
  bool lost = false;
};

class OpenFile;   // open_file.h: an open of a file on its brick, reopened by handle when the brick comes back
class DirStream;  // dir_stream.h: a directory being read
using OpenFilePtr = std::shared_ptr<OpenFile>;

struct Created {
  Entry entry;
  OpenFilePtr file;
};

// One directory entry as readdir gives it.
struct ListedEntry {
  std::string name;
  uint64_t cookie = 0;  // telldir position after it: {ordinal 10 bits, position 53 bits}; 1 and 2: "." and ".."
  uint64_t inode = 0;
  wire::ObjectType type{};
  bool has_attr = false;  // with attributes: `entry` is a whole lookup result
  Entry entry;
};

// A cache of the volume's answers, which drops them when a brick recalls them. Called on the threads that take the
// bricks' notifications, and on those that change something; must not block on anything but the kernel's short locks.
class Caches {
 public:
  virtual ~Caches() = default;
  // With them go a file's pages, or a directory's listing. After an error they may still be cached.
  virtual Result<void> drop_attributes(const NodePtr& node) = 0;
  virtual void drop_open(const NodePtr& node) = 0;  // closes the file now if its close was deferred
  virtual void drop_opens() = 0;                    // the same for all files
};

// What a rename has moved.
struct Renamed {
  Id moved;    // to the new name; none: both names led to one file, and stay
  Id swapped;  // to the old name, by an exchange
};

// A brick as this mount uses it.
struct BrickUse {
  uint16_t ordinal = 0;
  bool up = false;
  uint64_t round_trips = 0;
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
  Grants& grants();
  std::vector<BrickUse> brick_use() const;
  // The caches that bricks recall from: the kernel's, through fuse/. Set before the first request.
  void set_caches(Caches* caches, NameCache* names);
  // For a call that fails and has changed the directory all the same: the kernel would keep its attributes and listing.
  void drop_kept(const NodePtr& dir);
  // For how many ms from now another mount's change of the name waits for this mount's acknowledgement, provided that
  // the name's authority has a hold on the directory.
  int64_t recall_term_ms(const NodePtr& dir, std::string_view name) const;

  // Names (volume_lookup.cc, volume_create.cc, volume_mkdir.cc, volume_remove.cc, volume_remove_dir.cc,
  // volume_rename.cc, volume_link.cc)
  // `missing`, if not null, gets the permission to cache that the name is missing (ENOENT), by the directory's id.
  // Only the name's authority gives it, because no other brick would recall the name.
  Result<Entry> lookup(const NodePtr& dir, std::string_view name, const Caller& caller, Grant* missing = nullptr);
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

  // Objects (volume_attr.cc, volume_xattr.cc, volume_open.cc). `file` may be null.
  Result<Entry> getattr(const NodePtr& node, const OpenFilePtr& file, const Caller& caller);
  // Whether a name is known to lead to the object now. Asks nobody; false: there may be one or none.
  bool has_name(const NodePtr& node) const;
  Result<Entry> setattr(const NodePtr& node, const OpenFilePtr& file, const wire::Attr& attr, uint32_t valid,
                        const Caller& caller);
  Result<std::string> readlink(const NodePtr& node, const Caller& caller);
  Result<std::vector<std::byte>> getxattr(const NodePtr& node, std::string_view name, const Caller& caller);
  Result<void> setxattr(const NodePtr& node, std::string_view name, std::span<const std::byte> value, uint32_t flags,
                        const Caller& caller);
  Result<std::vector<std::byte>> listxattr(const NodePtr& node, const Caller& caller);
  Result<void> removexattr(const NodePtr& node, std::string_view name, const Caller& caller);
  Result<uint32_t> get_flags(const NodePtr& node, const Caller& caller);  // FS_IOC_GETFLAGS
  Result<void> set_flags(const NodePtr& node, uint32_t flags, const Caller& caller);
  Result<OpenFilePtr> open(const NodePtr& node, uint32_t flags, const Caller& caller);
  Result<wire::StatfsReply> statfs(const Caller& caller);  // summed; a file system shared by bricks counts once

  // Open files (volume_open.cc: their end; volume_io.cc: data)
  void release(const OpenFilePtr& file, const Caller& caller);
  void tell_releases();  // now; otherwise bricks hear of them a little late
  void drop_locks_of_open(const OpenFilePtr& file, const Caller& caller);  // a part of release()
  // At each close(2): EIO when writes through this mount are known to be lost. No round trip.
  Result<void> flush(const OpenFilePtr& file);
  Result<size_t> read(const OpenFilePtr& file, uint64_t offset, std::span<std::byte> into, const Caller& caller,
                      uint32_t io_flags = 0);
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

  // Directories (volume_open_dir.cc). Pages come from all bricks of the set; `cookie` 0 is the start.
  Result<std::shared_ptr<DirStream>> open_directory(const NodePtr& dir, const Caller& caller);
  // Whether the directory's names are what they were when the kernel's listing was begun (kernel_listing.h).
  bool is_listing_current(const NodePtr& dir) const;
  ListingUse listing_use(const DirStream& stream) const;  // as decided when it was opened
  // Calls `take` for the entries after the cookie until it returns false (the reply is full) or there are no more; with
  // attributes perhaps for fewer, but at least one. `attr_room`: bytes of the reply, for attributes too; 0: names
  // alone.
  Result<void> read_directory(DirStream& stream, uint64_t cookie, uint32_t attr_room, const Caller& caller,
                              const std::function<bool(const ListedEntry&)>& take);

  // Locks (volume_lock.cc). A wait does not block: `granted` is called once, from another thread or before this
  // returns, with 0, EINTR after cancel_lock(), EDEADLK, or what else went wrong.
  struct LockRequest {
    wire::LockKind kind;
    wire::LockType type;
    uint64_t owner, start, end;  // bytes, both inside
    uint32_t pid;
  };
  void lock(const OpenFilePtr& file, const LockRequest& request, bool wait, const Caller& caller, uint64_t ticket,
            std::function<void(int error)> granted);
  void cancel_lock(uint64_t ticket);
  uint64_t next_ticket();
  Result<LockRequest> test_lock(const OpenFilePtr& file, const LockRequest& request, const Caller& caller);  // F_GETLK
  void drop_locks(const OpenFilePtr& file, wire::LockKind kind, uint64_t owner,
                  const Caller& caller);  // flush, release

  // What the implementation files share (volume_impl.h).
  struct Impl;
  Impl& impl() { return *impl_; }

 private:
  Volume();
  std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::dht
