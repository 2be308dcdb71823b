#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/id.h"
#include "brick/wire/types.h"
#include "dht/data_stamp.h"
#include "dht/lease/grant.h"
#include "dht/kernel_listing.h"
#include "dht/kernel_pages.h"
#include "dht/node/known_attr.h"
#include "dht/node/known_names.h"
#include "dht/util/small_mutex.h"

namespace voldfs::dht {

// The inode number of an object: from its id, so it survives rename, migration and remount. The root's is 1.
uint64_t inode_number(const Id& id);

class Durability;  // durability.h: whether what was written to a file is safe
class Node;
using NodePtr = std::shared_ptr<Node>;

// What a mount knows of one file or directory. Made by the first lookup, shared by all operations on the object, and
// freed when the kernel has forgotten the object and no operation holds it. Any thread: everything that changes is
// guarded by mutex_, a leaf lock that is held to copy values only, never across a request.
class Node : public std::enable_shared_from_this<Node> {
 public:
  Node(const Id& id, wire::ObjectType type) : id_(id), type_(type) {}
  ~Node();

  const Id& id() const { return id_; }
  wire::ObjectType type() const { return type_; }
  bool is_file() const { return type_ == wire::ObjectType::kFile; }
  bool is_directory() const { return type_ == wire::ObjectType::kDirectory; }

  // Where the object is: ordinal of its brick (a directory's home) and its handle there.
  struct Location {
    uint16_t brick = 0;
    wire::Handle handle{};
  };
  Location location() const;
  void set_location(const Location& location);

  // A name of the object: the last one that was looked up. A directory has only one. The root's parent is null.
  struct Name {
    NodePtr parent;
    std::string name;
  };
  Name name() const;
  void set_name(NodePtr parent, std::string_view name);
  // Notes that the name's authority has said that it leads here. False: the node has been given another name since.
  bool note_name_grant(const Node& parent, std::string_view name, const Grant& told);
  // The grant by which the name leads here; none if no brick has said so, or the node has another name by now.
  Grant name_grant(const Node& parent, std::string_view name) const;

  // Directories: the newest record that this mount has seen (by change counter; epoch and set included).
  wire::DirRecord record() const;
  void update_record(const wire::DirRecord& record);  // ignores an older one

  // Directories: the attributes that each brick has last told. While its grant holds, a stat merges them without a
  // request; after that they are only used while the brick is down. Older ones are ignored, since answers can overtake
  // each other.
  struct BrickAttr {
    Grant grant;  // sequence orders those of one brick
    wire::Attr attr{};
    uint32_t subdirectories = 0;
    uint32_t times_change = 0;  // as in the record
    int64_t told_ms = boottime_ms();
  };
  void note_attr(const BrickAttr& told);
  // What the brick has told before `since` is outdated.
  void forget_attr(Grant since);
  // The same for all bricks, after a change of the directory whose outcome no brick reports.
  void forget_attrs();
  std::optional<BrickAttr> attr_of(uint16_t brick) const;

  // Whether the kernel may keep an answer with these grants: nothing newer is known, and no change of the directory by
  // this mount is under way. (The kernel would take an answer that a change has overtaken for the newer one.)
  bool may_keep(std::span<const Grant> grants) const { return changing.load() == 0 && !knows_newer(grants); }
  // Whether bricks have told something newer of the object, the outcome of this mount's own changes included.
  bool knows_newer(std::span<const Grant> grants) const;

  // Not for directories: the attributes of the last lookup or stat, true as long as the grant holds. Empty once this
  // mount has changed them or opened the file: then the brick has to be asked.
  struct FileAttr {
    wire::Attr attr;
    Grant grant;
  };
  void note_file_attr(const FileAttr& told);
  void forget_file_attr(const Grant& since);
  std::optional<FileAttr> file_attr() const;

  // Whether the object's name survives a power failure (dht/files/durable_names.h). `change`: the change counter of a
  // directory's record, whose set has to be durable too; 0 for other objects.
  bool is_name_durable(uint64_t change) const;
  void set_name_durable(uint64_t change);

  // This mount has removed the object's last name. `last`: the attributes that an O_PATH descriptor, or one of a
  // directory, still shows. Ids are never used again, so this is final. A removed file that is open may still change.
  void set_removed(const wire::Attr& last);
  std::optional<wire::Attr> removed() const;

  // Files: shared by all opens of the file through this mount; made on first use.
  std::shared_ptr<Durability> durability();
  bool is_open() const;  // through this mount
  // An open of the file has ended. `used`: what it had from durability(), which is freed if it says nothing any more.
  void end_open(std::shared_ptr<Durability> used);

  // Files: what the file looked like when it was last opened.
  SmallStamp exchange_data_stamp(const SmallStamp& stamp) {
    std::lock_guard guard(mutex_);
    return std::exchange(data_stamp_, stamp);
  }

  // Files: not null while the file is open through the daemon (not passed through).
  std::shared_ptr<KernelPages> kernel_pages() const {
    if (!has_kernel_pages_.load(std::memory_order_acquire)) return nullptr;
    std::lock_guard guard(mutex_);
    return as_file_ ? as_file_->kernel_pages : nullptr;
  }
  bool make_kernel_pages(const wire::Attr& as_opened, const Grant& grant);  // false: they are there

  // The clock by which the kernel counts how long it may keep an answer; it stands still while the host is suspended.
  static int64_t kernel_ms() { return monotonic_us() / 1'000; }
  // Call for each answer with attributes. False while the kernel may not have taken in new permissions or owners yet:
  // then it must not keep the answer. What is kept is recalled, and of an answer that an invalidation has overtaken the
  // kernel takes in nothing: it would go by the permissions of before (fs/fuse/dir.c, fuse_permission).
  bool tell_permissions(const wire::Attr& attr);
  // Call before the answer to a SETATTR, which it takes in whatever has happened.
  void note_permissions_taken(const wire::Attr& attr);
  // Call when the kernel is told that it may keep the attributes for so long, with this mode.
  void note_kept(double seconds, uint32_t mode);
  int64_t told_to_keep_ms() const {
    return told_to_keep_ms_.load(std::memory_order_acquire);
  }  // when that was last, or when it was told of new permissions; by kernel_ms()
  // Not by the clock: the kernel counts from when it takes an answer in, which may be any time later.
  bool may_be_kept() const { return is_kept_.load(std::memory_order_acquire); }
  // When the kernel is through with a validity that it is told now, if it takes that in at once; by kernel_ms().
  static int64_t end_of_validity(double seconds);
  // By that measure, of the last one that it was told. False: it was told none.
  bool has_run_out() const;
  // Then it counts as not kept. REQUIRES: Grants::between_deliveries().
  void end_if_run_out() {
    if (has_run_out()) is_kept_.store(false, std::memory_order_release);
  }
  // Call when the kernel asks for the ACL. It keeps the answer until the attributes are invalidated.
  void note_acl_kept() { is_acl_kept_.store(true, std::memory_order_release); }
  // Whether the kernel may have kept a mode with set-id bits. Resets that: call right before the mode is invalidated.
  bool end_kept_set_id() { return kept_set_id_.exchange(false, std::memory_order_acq_rel); }
  // Whether the kernel may still keep the attributes, or, `with_acl`, the ACL. Resets that: call right before they are
  // invalidated. REQUIRES: Grants::between_deliveries().
  bool end_kept(bool with_acl) {
    const bool had_acl = with_acl && is_acl_kept_.exchange(false, std::memory_order_acq_rel);
    return is_kept_.exchange(false, std::memory_order_acq_rel) || had_acl;
  }

  // The kernel takes an answer in when the thread that has asked runs again, which may be long after. So call this
  // before may_keep(), for each answer with attributes. `thread`: the application's; 0: not known.
  void note_told_to(uint32_t thread);
  // Whether another thread has been told since the last call.
  bool end_told_to_others(uint32_t thread);

  // Directories. Calls `use` with the node's lock held; it must not take another one.
  void use_kernel_listing(const std::function<void(KernelListing&)>& use);

  // Directories: bricks that were down during a listing. Since then they are read last, in this order, by all readers:
  // with an order of its own, a reader that continues at another one's position would miss names.
  void note_postponed(uint16_t brick);
  std::vector<uint16_t> postponed_bricks() const;

  // Directories: which names may exist (known_names.h). Each operation that makes a name calls will_have() first.
  void will_have(std::string_view name) {
    use_known_names([name](KnownNames& known) { known.will_have(name); });
  }
  // Calls `use` with the node's lock held; it must not take another one.
  void use_known_names(const std::function<void(KnownNames&)>& use);
  // The grants that prove that the name is missing; empty if it may exist.
  std::vector<Grant> grants_of_missing(std::string_view name) const;
  Grant grant_of_missing(std::string_view name, uint16_t authority) const;  // by that brick alone

  // Directories: counts the changes by this mount. Starts at a value that no earlier node of the same directory has
  // had.
  std::atomic<uint64_t> changes = 0;
  // A change at that brick which no fsync has followed yet: a power failure may undo it.
  void note_change_at(uint16_t brick);
  bool has_unsynced(uint16_t brick) const;
  void note_synced(uint16_t brick, uint64_t changes);  // `changes`: its value before the fsync was sent

  // Files: a close(2) has begun; the kernel's RELEASE may still have to come.
  void note_close();
  bool was_closed_lately() const;

  // Files: while the grant holds, the file has no security.capability, which the kernel asks for before it writes.
  // Remembered while the file is open.
  void note_no_capability(const Grant& grant);
  Grant no_capability() const;

  // While the grant holds, a file has no extended attributes that a client can see, and a directory no access ACL.
  void note_no_xattrs(const Grant& grant);
  // This mount has changed them. `when`: the change's place among the brick's answers; older answers are void.
  // `capability`: security.capability may be among them.
  void note_xattrs_changed(const Grant& when, bool capability);
  Grant no_xattrs() const;

  // The kernel's lookup count; fuse/ alone uses it, under the NodeTable's shard lock.
  uint64_t kernel_lookups = 0;

  std::atomic<uint16_t> lookups_asked = 0;  // lookups that cost a request since LookAhead last fetched the directory
  std::atomic<uint8_t> fetches_unused = 0;  // of LookAhead, since an entry of one has last served a lookup
  std::atomic<bool> fetched_ahead = false;  // LookAhead is fetching it now

  // Directories: changes by this mount that have not been answered to the kernel yet (Changing).
  std::atomic<uint16_t> changing = 0;

 private:
  // What most nodes do not need, made on first use: a mount knows very many files and has few of them open.
  struct AsDirectory {
    std::optional<wire::DirRecord> record;
    std::vector<BrickAttr> brick_attrs;  // by no order
    KernelListing listing;
    std::vector<uint16_t> postponed;
    std::vector<std::pair<uint16_t, uint64_t>> unsynced;  // brick, and the last change there
    std::unique_ptr<KnownNames> known_names;
    Grant xattrs_changed;
    uint64_t durable_change = 0;  // counts while is_name_durable_
    std::unique_ptr<wire::Attr> removed;
  };
  struct AsFile {
    std::shared_ptr<Durability> durability;
    std::shared_ptr<KernelPages> kernel_pages;
    Grant xattrs_changed, no_capability;
    std::unique_ptr<wire::Attr> removed;
  };

  // These REQUIRE mutex_.
  AsDirectory& as_directory();
  AsFile& as_file();
  bool is_open_locked() const { return as_file_ && as_file_->durability.use_count() > 1; }
  bool is_newer_than_xattrs(const Grant& told) const;

  // Ordered so that there is little padding.
  std::atomic<uint16_t> told_to_ = 0;  // a hash of the thread, or that there are several
  const Id id_;
  std::atomic<int64_t> told_to_keep_ms_ = 0;
  std::atomic<uint32_t> closed_ms_ = 0;  // CLOCK_BOOTTIME, wraps around
  const wire::ObjectType type_;
  std::atomic<bool> is_kept_ = false, is_acl_kept_ = false, kept_set_id_ = false, has_kernel_pages_ = false;
  std::atomic<uint16_t> permissions_ = 0;    // a hash of those that the kernel was told last; 0: none
  std::atomic<uint32_t> kept_until_ms_ = 0;  // kernel_ms(), wraps around; 0: never

  mutable SmallMutex mutex_;  // guards all below
  bool is_name_durable_ = false;
  uint16_t brick_ = 0;
  wire::Handle handle_{};
  Name name_;
  Grant name_grant_;
  KnownAttr known_attr_;  // not of directories
  Grant no_xattrs_;
  SmallStamp data_stamp_;                      // of files
  std::unique_ptr<AsDirectory> as_directory_;  // null until needed
  std::unique_ptr<AsFile> as_file_;            // null until needed
};

// From before a request that changes a directory, or names in it, until the kernel has its answer.
class [[nodiscard]] Changing {
 public:
  explicit Changing(NodePtr node) : node_(std::move(node)) { node_->changing.fetch_add(1); }
  ~Changing() { node_->changing.fetch_sub(1); }
  Changing(const Changing&) = delete;
  Changing& operator=(const Changing&) = delete;
  const NodePtr& node() const { return node_; }

 private:
  const NodePtr node_;
};

// All nodes of a mount, by id: two lookups of one object (hard links, a rename) find the same node. Sharded; any
// thread. Nodes are kept while the kernel counts them or somebody holds them (weak references otherwise).
class NodeTable {
 public:
  NodePtr get(const Id& id, wire::ObjectType type);  // finds or makes
  NodePtr find(const Id& id);                        // null: not known
  // By hash_of() its id, for who keeps very many of them. Of two nodes with one hash either may be found.
  static constexpr int kHashBits = 48;
  static size_t hash_of(const Id& id) { return IdHash{}(id) >> (64 - kHashBits); }
  struct ByHash {
    size_t hash;
  };
  NodePtr find(ByHash id);
  // fuse/: the kernel got (n > 0) or forgot lookups of the node; a counted node is held by the table. count() says
  // whether the kernel has not had it until now.
  bool count(const NodePtr& node, uint64_t n);
  void forget(Node* node, uint64_t n);
  bool is_counted(const Node& node) const;  // the kernel has it, or will when it has read all replies
  // Some that are no directories, `max` at most; by no order.
  std::vector<NodePtr> some_counted_files(size_t max) const;
  size_t size() const;
  size_t counted() const { return counted_.load(); }  // nodes that the kernel has
  // Of more than `max` those that it was told of the longest ago, some at a time; without a lock during the calls.
  void for_oldest_counted(size_t max, const std::function<void(std::vector<NodePtr>)>& visit);
  uint64_t forgotten() const { return forgotten_.load(); }  // nodes that the kernel has forgotten, so far
  // Of each node that is there now; without a lock during the calls.
  void for_each(const std::function<void(const NodePtr&)>& visit);

 private:
  static constexpr size_t kShards = 64;
  static constexpr size_t kSweepMin = 256;
  struct Entry {
    std::weak_ptr<Node> node;
    NodePtr held;  // not null while kernel_lookups > 0
  };
  struct Hash {  // noexcept: so the map does not store it
    using is_transparent = void;
    size_t operator()(const Id& id) const noexcept { return hash_of(id); }
    size_t operator()(ByHash id) const noexcept { return id.hash; }
  };
  struct Equal {
    using is_transparent = void;
    bool operator()(const Id& one, const Id& other) const { return one == other; }
    bool operator()(ByHash one, const Id& other) const { return one.hash == hash_of(other); }
    bool operator()(const Id& one, ByHash other) const { return hash_of(one) == other.hash; }
  };
  struct Shard {
    mutable std::mutex mutex;
    std::unordered_map<Id, Entry, Hash, Equal> nodes;  // guarded by mutex
    size_t sweep_at = kSweepMin;  // guarded by mutex: when so many are there, ended ones are taken out
  };
  template <class Key>
  NodePtr find_by(size_t hash, const Key& key);
  Shard& shard(const Id& id) { return shards_[hash_of(id) % kShards]; }
  const Shard& shard(const Id& id) const { return shards_[hash_of(id) % kShards]; }
  std::atomic<uint64_t> forgotten_ = 0;
  std::atomic<size_t> counted_ = 0;
  std::array<Shard, kShards> shards_;
  static constexpr int kChangesBits = 32;  // of one node while the kernel knows it
  std::atomic<uint64_t> made_ = 0;
};

}  // namespace voldfs::dht
