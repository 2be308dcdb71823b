#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "dht/cache/recent_names.h"

namespace voldfs::dht {

// What lookups have found: which node a name leads to, and its attributes. The kernel may keep an answer no longer than
// the rest of the lease, and then asks again; while the bricks' grants hold, it is answered from here.
//
// The nodes have it all (Node::name_grant, ObjectState::attr, the directories' attributes); here is the way from a name
// to its node. A name that has found no room here costs a request, and so does a file under another name than its last
// one. Any thread.
class KnownEntries {
 public:
  KnownEntries(NodeTable& nodes, const Grants& grants, RecentNames& recent_names)
      : nodes_(nodes), grants_(grants), recent_names_(recent_names) {}

  // Notes the answer to a lookup of the name, never to a change: that may be older than an answer that was noted
  // before. A name that is in a transaction is not noted.
  void note(const NodePtr& dir, std::string_view name, const Entry& entry);
  void note_attr(const Entry& entry);
  // Notes the name alone, of what this mount has just made. `changes`: of the directory, before the request.
  void note_made(const NodePtr& dir, std::string_view name, const Entry& entry, uint64_t changes);
  // Call when the name is missing, or when this mount changes what it leads to.
  void forget(const NodePtr& dir, std::string_view name);

  // Empty: a brick has to be asked.
  std::optional<Entry> find(const NodePtr& dir, std::string_view name) const;
  std::optional<Entry> attr(const NodePtr& node) const;
  // The node that the name is known to lead to, whatever its attributes are; null: none. `grant`: by whose word.
  NodePtr node_at(const NodePtr& dir, std::string_view name, Grant& grant) const;

 private:
  // By a hash of the name, kWays slots for each; 0: free. 2 MiB: some 100,000 names lose one in a thousand. A slot has
  // the hash of a node's id, and above it a tag of the name, so that the nodes of other names are not looked at.
  static constexpr size_t kWays = 8, kSlots = 1u << 18;
  static constexpr uint64_t kNodeMask = (uint64_t{1} << NodeTable::kHashBits) - 1;
  struct Place {
    Place(const NodePtr& dir, std::string_view name);
    bool is_of_name(uint64_t slot) const { return slot != 0 && (slot & ~kNodeMask) == tag; }
    size_t first;  // slot
    uint64_t tag;
  };
  void note_name(const NodePtr& dir, std::string_view name, const Entry& entry);

  NodeTable& nodes_;
  const Grants& grants_;
  RecentNames& recent_names_;
  std::vector<std::atomic<uint64_t>> slots_ = std::vector<std::atomic<uint64_t>>(kSlots);
};

}  // namespace voldfs::dht
