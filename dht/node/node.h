#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "brick/base/id.h"
#include "brick/wire/types.h"
#include "dht/lease/grant.h"
#include "dht/node/directory_state.h"
#include "dht/node/location.h"
#include "dht/node/object_state.h"
#include "dht/util/small_mutex.h"

namespace voldfs::dht {

// The inode number of an object: from its id, so it survives rename, migration and remount. The root's is 1.
uint64_t inode_number(const Id& id);

class Node;
using NodePtr = std::shared_ptr<Node>;

// One file or directory of a mount: its identity, and where it is on the bricks and in the tree. What is cached of it
// hangs off it in classes of their own. Made by the first lookup, shared by all operations on the object, and freed
// when nobody holds it. The volume's user may derive from it to keep state of its own (NodeFactory). Any thread: mutex_
// is held to copy values only, and comes before the locks of DirectoryState.
class Node : public std::enable_shared_from_this<Node> {
 public:
  Node(const Id& id, wire::ObjectType type) : id_(id), type_(type) {}
  virtual ~Node();

  const Id& id() const { return id_; }
  wire::ObjectType type() const { return type_; }
  bool is_file() const { return type_ == wire::ObjectType::kFile; }
  bool is_directory() const { return type_ == wire::ObjectType::kDirectory; }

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
  void raise_epoch(uint32_t epoch);                   // to that of a brick which has refused an older one

  // Whether the object's name survives a power failure (dht/files/durable_names.h). `change`: the change counter of a
  // directory's record, whose set has to be durable too; 0 for other objects.
  bool is_name_durable(uint64_t change) const;
  void set_name_durable(uint64_t change);

  // This mount has removed the object's last name. `last`: the attributes that an O_PATH descriptor, or one of a
  // directory, still shows. Only a restore brings an id back. A removed file that is open may still change.
  void set_removed(const wire::Attr& last);
  std::optional<wire::Attr> removed() const;

  ObjectState& state() { return state_; }
  const ObjectState& state() const { return state_; }
  DirectoryState& directory() const { return as_directory().state; }  // allocated on first use
  // Whether bricks have reported something newer of the object than the replies with these grants, the outcome of this
  // mount's own changes included.
  bool knows_newer(std::span<const Grant> grants) const;

  // An open of the file has ended. `used`: what it had from ObjectState::durability().
  void end_open(std::shared_ptr<Durability> used);

 protected:
  // Called after each end_open(), without a lock.
  virtual void open_ended() {}

 private:
  friend class NodeTable;

  struct AsDirectory {
    std::optional<wire::DirRecord> record;  // guarded by mutex_
    uint64_t durable_change = 0;            // guarded by mutex_; counts while is_name_durable_
    DirectoryState state;
  };
  AsDirectory& as_directory() const;

  // Ordered so that there is little padding.
  const Id id_;
  uint64_t references_ = 0;  // NodeTable::count(); guarded by its shard's lock
  ObjectState state_;
  mutable std::atomic<AsDirectory*> as_directory_ = nullptr;  // owned; set once
  mutable SmallMutex mutex_;                                  // guards all below but the type
  const wire::ObjectType type_;
  bool is_name_durable_ = false;
  SubvolumeId brick_ = 0;
  wire::Handle handle_{};
  Name name_;
  Grant name_grant_;
  std::unique_ptr<wire::Attr> removed_;
};

using NodeFactory = NodePtr (*)(const Id& id, wire::ObjectType type);
NodePtr make_plain_node(const Id& id, wire::ObjectType type);

// From before a request that changes a directory, or names in it, until the application has its answer.
class [[nodiscard]] Changing {
 public:
  explicit Changing(NodePtr node) : node_(std::move(node)) { node_->directory().changes.in_flight_.fetch_add(1); }
  ~Changing() { node_->directory().changes.in_flight_.fetch_sub(1); }
  Changing(const Changing&) = delete;
  Changing& operator=(const Changing&) = delete;
  const NodePtr& node() const { return node_; }

 private:
  const NodePtr node_;
};

// All nodes of a mount, by id: two lookups of one object (hard links, a rename) find the same node. Sharded; any
// thread. Nodes are kept while they are counted or somebody holds them (weak references otherwise).
class NodeTable {
 public:
  explicit NodeTable(NodeFactory make = make_plain_node) : make_(make) {}

  NodePtr get(const Id& id, wire::ObjectType type);  // finds or makes
  NodePtr find(const Id& id);                        // null: not known
  // By hash_of() its id, for who keeps very many of them. Of two nodes with one hash either may be found.
  static constexpr int kHashBits = 48;
  static size_t hash_of(const Id& id) { return hash_of(inode_number(id)); }
  static size_t hash_of(uint64_t number) { return number >> (64 - kHashBits); }
  struct ByHash {
    size_t hash;
    bool operator==(const Id& id) const { return hash == hash_of(id); }
  };
  NodePtr find(ByHash id);
  struct ByNumber {
    uint64_t number;
    bool operator==(const Id& id) const { return number == inode_number(id); }
  };
  NodePtr find(ByNumber id);
  // References that the volume's user has handed out by the node's number. The table holds a counted node. count()
  // returns whether the node had none until now.
  bool count(const NodePtr& node, uint64_t n);
  void forget(Node* node, uint64_t n);
  bool is_counted(const Node& node) const;
  // Some that are no directories, `max` at most; by no order.
  std::vector<NodePtr> some_counted_files(size_t max) const;
  size_t size() const;
  size_t counted() const { return counted_.load(); }
  // Of more than `max` those with the lowest `time_of`, some at a time; without a lock during `visit`.
  void for_oldest_counted(size_t max, int64_t (*time_of)(const Node&),
                          const std::function<void(std::vector<NodePtr>)>& visit);
  uint64_t forgotten() const { return forgotten_.load(); }  // nodes that have lost their last reference, so far
  // Of each node that is there now; without a lock during the calls.
  void for_each(const std::function<void(const NodePtr&)>& visit);

 private:
  static constexpr size_t kShards = 64;
  static constexpr size_t kSweepMin = 256;
  struct Hash {  // noexcept: so the containers do not store it
    using is_transparent = void;
    size_t operator()(const Id& id) const noexcept { return hash_of(id); }
    size_t operator()(const NodePtr& node) const noexcept { return hash_of(node->id()); }
    size_t operator()(ByHash id) const noexcept { return id.hash; }
    size_t operator()(ByNumber id) const noexcept { return hash_of(id.number); }
  };
  struct Equal {
    using is_transparent = void;
    static const Id& key(const Id& id) { return id; }
    static const Id& key(const NodePtr& node) { return node->id(); }
    static ByHash key(ByHash id) { return id; }
    static ByNumber key(ByNumber id) { return id; }
    bool operator()(const auto& one, const auto& other) const { return key(one) == key(other); }
  };
  // Most nodes are counted, and an entry of `counted` takes half the memory of one that could be either.
  struct Shard {
    template <class Key>
    NodePtr find(const Key& key) const;  // REQUIRES: mutex

    mutable std::mutex mutex;  // guards all below
    std::unordered_set<NodePtr, Hash, Equal> counted;
    std::unordered_map<Id, std::weak_ptr<Node>, Hash, Equal> others;
    size_t sweep_at = kSweepMin;  // when so many others are there, ended ones are taken out
  };
  template <class Key>
  NodePtr find_by(size_t hash, const Key& key);
  Shard& shard(const Id& id) { return shards_[hash_of(id) % kShards]; }
  const Shard& shard(const Id& id) const { return shards_[hash_of(id) % kShards]; }
  std::atomic<uint64_t> forgotten_ = 0;
  std::atomic<size_t> counted_ = 0;
  std::array<Shard, kShards> shards_;
  const NodeFactory make_;
};

}  // namespace voldfs::dht
