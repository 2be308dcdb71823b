#pragma once

#include <array>
#include <atomic>
#include <string_view>

#include "brick/base/task_pool.h"
#include "dht/cache/change.h"
#include "dht/lease/grants.h"
#include "dht/subvolume/topology.h"

namespace voldfs::dht {

// The one owner of coherence (docs/design/coherence.md). It knows which grants hold, turns recalls and this mount's own
// changes into Change events, and passes each event to every cache. Any thread.
class Coherence {
 public:
  Coherence(const Topology& topology, NodeTable& nodes) : topology_(topology), nodes_(nodes) {}

  Grants& grants() { return grants_; }
  const Grants& grants() const { return grants_; }
  // Caches hear an event in the order in which they were added. The listener must outlive the subvolumes.
  void listen(CacheListener& listener);
  // Sets the callbacks by which a subvolume's recalls and leases arrive here.
  void subscribe(SubvolumeId ordinal, client::Notifications& notifications);

  // This mount's own changes, which no brick recalls.

  // Call for each reply. It carries the new attributes of the directories that the request has changed.
  void replied(const wire::Reply& reply, uint32_t thread);
  // Call for each request that may change a file, after replied().
  void exchanged(const wire::Request& request, const wire::Reply& reply, uint32_t thread);
  // Call before this mount makes the name.
  void will_make(const NodePtr& dir, std::string_view name);
  // What the name leads to may have changed. A needless call costs one request.
  void name_changed(const NodePtr& dir, std::string_view name);
  // The node has changed, although the application's call fails or is about something else.
  void side_effect(const NodePtr& node);
  void directory_moved(const NodePtr& dir);
  // `reply`: null if the outcome is unknown.
  void xattr_changed(const NodePtr& node, std::string_view name, const wire::Reply* reply);
  // The reply to an open with these flags has brought the file's descriptor.
  void handed_out(const wire::Reply& reply, const Id& file, uint32_t flags);
  // Gathered writes will not reach the brick, so the caches must not show them any more.
  void writes_lost(const NodePtr& file, SubvolumeId ordinal);
  // Whether the write grant still holds.
  bool may_gather(const Id& file, const Grant& grant) const;

  // Another mount has made the name lead to `object`, and the authority's recall may still be on its way. `sequence`:
  // of a reply that the authority has made since; 0: it does not answer. May block until the recall has arrived.
  void observed(SubvolumeId authority, uint64_t sequence, const Id& dir, std::string_view name, const Id& object);

 private:
  class PendingRecall;

  // Returns the last error, after all caches have been called.
  Result<void> publish(const Change& change);
  // For changes that nobody waits for. A cache logs its own error, and its state then ends with the grant.
  void announce(const Change& change) { static_cast<void>(publish(change)); }
  void recalled(SubvolumeId ordinal, const wire::RecallBody& recall, std::string_view name,
                client::Acknowledge acknowledge);
  Result<void> publish_loss(SubvolumeId ordinal);
  Grant age_of_change(const wire::Reply& reply) const;

  static constexpr size_t kListenersMax = 8;

  const Topology& topology_;
  NodeTable& nodes_;
  Grants grants_;
  std::array<std::atomic<CacheListener*>, kListenersMax> listeners_{};  // null after the last one
  TaskPool late_acknowledgements_;                                      // of recalls that a cache has failed to heed
};

// Lives while this mount removes or moves a name. What is cached of the name serves the operation and is out of date
// after it, whatever its result is. The destructor reports that before the application gets its answer.
class [[nodiscard]] NameChange {
 public:
  NameChange(Coherence& coherence, NodePtr dir, std::string_view name)
      : coherence_(coherence), dir_(std::move(dir)), name_(name) {}
  ~NameChange() { coherence_.name_changed(dir_, name_); }
  NameChange(const NameChange&) = delete;
  NameChange& operator=(const NameChange&) = delete;

 private:
  Coherence& coherence_;
  const NodePtr dir_;
  const std::string_view name_;
};

}  // namespace voldfs::dht
