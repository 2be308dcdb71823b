#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>

#include "brick/base/task_pool.h"
#include "dht/cache/metadata_cache.h"
#include "dht/route/directories.h"
#include "dht/prefetch/walks.h"

namespace voldfs::dht {

struct DirentView;

// Made before a page of a directory is asked for. Tells later whether this mount may have changed a name of it since,
// or a file whose node has gone: no brick recalls that. Borrows both arguments.
class OwnChangeWatch {
 public:
  OwnChangeWatch(const NodeTable& nodes, const Node& dir) : nodes_(nodes), dir_(dir) {}
  bool has_seen_any() const {
    return was_changing_ || nodes_.forgotten() != forgotten_ || dir_.directory().changes.is_in_flight() ||
           dir_.directory().changes.count() != changes_;
  }

 private:
  const NodeTable& nodes_;
  const Node& dir_;
  const uint64_t changes_ = dir_.directory().changes.count(), forgotten_ = nodes_.forgotten();
  const bool was_changing_ = dir_.directory().changes.is_in_flight();
};

// Looks ahead: when a process looks up a good part of a directory's names one by one, without listing it (git status,
// make), a thread lists it with attributes in the background, and the next lookups cost no request. An entry serves one
// lookup. Only plain ones are kept: files with one name, at their authority, in no transaction, that nobody writes past
// the brick. What is not listed is missing (known_names.h).
//
// That would come too late for a small directory, and for a middling one while the thread is busy with others. There a
// lookup asks the name's brick for its whole part of the directory, in place of the one name (walks.h says when).
//
// What other mounts change is recalled, and then not used. What this mount changes is not recalled. But it changes a
// file through its node, and nothing is kept or used of files that have one; or by its name, which is forgotten here.
// Any thread. mutex_ comes before the locks of the NodeTable.
class LookAhead final : public CacheListener {
 public:
  LookAhead(const Topology& topology, NodeTable& nodes, const Grants& grants, MetadataCache& cache, Rpc& rpc,
            Directories& directories)
      : topology_(topology), nodes_(nodes), grants_(grants), cache_(cache), rpc_(rpc), directories_(directories) {}

  // Empty: a brick has to be asked.
  std::optional<Entry> take(const NodePtr& dir, std::string_view name);
  bool has(const NodePtr& dir, std::string_view name);  // whether take() would answer now
  // Fetches the brick's part of a directory that is about to be listed, blocking, unless it is large or known.
  void fetch_listing(const NodePtr& dir, uint16_t ordinal, const Caller& caller);
  // Keeps the plain files of a page with attributes. `own_changes`: made before the page was asked for.
  void keep(const NodePtr& dir, std::span<const DirentView> entries, const Grant& grant,
            const OwnChangeWatch& own_changes);
  // Fetches the part of the name's brick, blocking, if that is worth it and the brick is not down. False: it has not.
  bool fetch_part(const NodePtr& dir, std::string_view name, const Caller& caller);
  // Call when a lookup has cost a request. A fetch that this starts is made in the name of the lookup's `thread`.
  void asked(const NodePtr& dir, const Result<Entry>& found, uint32_t thread);
  // Call when what the name leads to has got a node.
  void forget(const NodePtr& dir, std::string_view name);
  Result<void> changed(const Change& change) override;
  // Runs the task on the thread that fetches ahead, after those before it.
  void in_background(std::function<void()> task) { later_.run(std::chrono::milliseconds(0), std::move(task)); }
  void stop() { later_.stop(); }
  size_t size();  // entries at hand

 private:
  struct Told {
    uint16_t brick;
    wire::ObjectRef object;
    wire::ObjectType type;
    wire::Attr attr;
    Grant grant;
  };
  struct Table {
    Id dir;
    std::unordered_map<std::string, Told> entries;
  };
  static constexpr size_t kTablesMax = 64;       // a parallel build is in many directories at once
  static constexpr uint64_t kEntriesMax = 8192;  // of a table; a larger directory is not fetched
  static constexpr uint64_t kAllEntriesMax = 4 * kEntriesMax;
  static constexpr uint64_t kEntryBytes = 40;  // of a directory's size: what an entry takes at least, about
  static constexpr uint32_t kLookupsMin = 8;
  static constexpr uint64_t kWorthIt = 16;  // entries that are fetched for each lookup so far, at most
  static constexpr uint32_t kPageSize = 128u << 10;
  // So that a directory is not listed again and again for lookups that a listing does not help: after each fetch that
  // was of no use, the next one takes four times as many lookups. So many times at most.
  static constexpr uint8_t kBackOffsMax = 2;
  // Sizes of a directory on one brick: that is fetched on a guess (a block of ext4); that a lookup waits for at all.
  static constexpr uint64_t kSmallBytes = 4096, kPartBytesMax = 32u << 10;
  static constexpr uint64_t kListingBytesMax = 16u << 10;  // the same, that fits one page as a rule
  static constexpr uint64_t kPartWorthIt = 20;             // above kWorthIt, so that the thread does not fetch the same
  static constexpr int kPagesMax = 32;  // of one brick: the directory may have grown since its size was told

  bool is_current(const NodePtr& dir, std::string_view name, const Told& told) const;
  bool is_worth_fetching(const NodePtr& dir, uint16_t ordinal);  // true once
  std::optional<uint64_t> entries_expected(const NodePtr& dir) const;
  void fetch(const NodePtr& dir, uint32_t thread);
  struct Page {
    uint64_t position = 0;  // where the next one begins
    bool last = false;
    Grant grant;
  };
  // Fetches the next page. False: nothing can be kept of it.
  bool fetch_page(const NodePtr& dir, uint16_t ordinal, Page& page, Caller caller);
  bool fetch_brick(const NodePtr& dir, uint16_t ordinal, std::vector<Grant>& grants, const Caller& caller);
  bool is_plain(const NodePtr& dir, uint16_t ordinal, const DirentView& entry) const;
  size_t count_entries() const;    // REQUIRES: mutex_
  Table& table_of(const Id& dir);  // REQUIRES: mutex_

  const Topology& topology_;
  NodeTable& nodes_;
  const Grants& grants_;
  MetadataCache& cache_;
  Rpc& rpc_;
  Directories& directories_;
  std::atomic<uint32_t> fetches_ = 0;  // directories that the thread has still to fetch
  Walks walks_;
  std::mutex mutex_;
  std::list<Table> tables_;  // guarded by mutex_; the one used last comes first
  TaskPool later_;
};

}  // namespace voldfs::dht
