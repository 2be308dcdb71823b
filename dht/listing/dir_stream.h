#pragma once

#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "dht/listing/listing.h"
#include "dht/names/namespace.h"
#include "dht/util/dirent_view.h"
#include "dht/listing/next_page.h"

namespace voldfs::dht {

// Otherwise a name may be on any brick, and have come there without a recall.
bool are_names_at_authorities(const Namespace& ns, const Node& dir);

// Whether a mover may be changing the directory's layout. Then a listing begins only with home's consent.
bool may_flip(const Namespace& ns, const Node& dir);
// The answer to a mover that is about to give the directory this epoch.
bool stands_in_way_of_flip(const Namespace& ns, const wire::DirRef& next);

// A directory being read, brick after brick of its set; from each brick only the names that it is the authority of.
// Positions are stateless ({ordinal 10 bits, the brick's position 53 bits}); what is kept here saves requests: the
// pages at hand, where each brick's entries end and, of an adopted directory, the names that earlier bricks have had.
// Attributes are never kept from one read to the next: the kernel takes those that a read brings as newer than anything
// that happened before it, this mount's own changes included. (What is fetched ahead is checked for that: next_page.h.)
//
// Threads that read one stream wait for each other, as the kernel has readers of one open directory wait.
class DirStream {
 public:
  // `all_kept_bytes`: shared by the streams of a mount. `observer` may be null.
  DirStream(const Namespace& ns, const NodePtr& dir, std::shared_ptr<std::atomic<size_t>> all_kept_bytes,
            std::unique_ptr<ListingObserver> observer);
  ~DirStream();

  // Of the pages that all streams of a mount keep between two reads. Beyond it a read asks for its page again.
  static constexpr size_t kKeptBytesMax = 16u << 20;

  // The kernel asks for attributes only with the first page, unless the process looks at files between two pages. find,
  // tar and rm read all names first. So remote bricks are asked for the attributes of about this many entries anyway,
  // and LookAhead keeps them for the lookups.
  static constexpr size_t kAttrsAheadMax = 2048;

  // As Volume::read_directory.
  Result<void> read(uint64_t cookie, uint32_t attr_room, const Caller& caller,
                    const std::function<bool(const ListedEntry&)>& take);
  const NodePtr& directory() const { return dir_; }

 private:
  using Take = std::function<bool(const ListedEntry&)>;
  struct Page {
    uint64_t start = 0;  // position that it was asked for
    uint64_t end = 0;    // position to go on from
    bool last = false;   // the brick has no more
    size_t next = 0;     // entries that were delivered
    Grant grant{};
    wire::Reply reply;  // holds what `entries` borrow
    std::vector<DirentView> entries;
    uint64_t position() const { return next == 0 ? start : entries[next - 1].header.position; }
  };
  enum class Step { kFull, kEnd };
  static constexpr int kCreditMax = 4;

  Result<void> read_on(uint64_t cookie, uint32_t attr_room, const Caller& caller, const Take& take);
  void keep_pages();
  Result<void> await_consent(const Caller& caller);
  Result<void> start(const Caller& caller);
  Result<bool> take_dots(uint64_t& cookie, const Take& take) const;
  Result<Step> read_brick(size_t at, uint64_t position, uint32_t attr_room, const Caller& caller, const Take& take);
  Result<void> fetch(size_t at, uint64_t position, uint32_t attr_room, const Caller& caller);
  bool take_known(uint16_t ordinal, uint32_t attr_room, const Caller& caller);
  bool are_known(uint16_t ordinal, std::span<const DirentView> entries) const;
  std::optional<Answer> take_next(uint16_t ordinal, uint64_t position);
  Result<void> accept(Answer& answer, uint64_t position);
  Result<void> check_order(const Answer& answer, uint64_t position);
  void keep_attributes(const Page& page, const OwnChangeWatch& own_changes);
  void note_access(const wire::Reply& reply, const wire::DirAfter& after);
  void fetch_next(uint16_t ordinal, uint32_t attr_room);
  wire::ReaddirBody page_request(uint16_t ordinal, uint64_t position, uint32_t size, uint32_t attr_room) const;
  uint32_t first_page_size(uint16_t ordinal) const;
  std::vector<uint16_t> ahead_of(size_t at) const;
  // Whether this brick notes the time of access. One is enough: the latest of all bricks' times counts.
  bool leaves_trace(uint16_t ordinal) const { return ordinal == record_.home; }
  bool may_change_atime(uint16_t ordinal) const;  // by being read now
  Result<bool> list(uint16_t ordinal, const Page& page, const DirentView& entry, bool with_attr, const Caller& caller,
                    ListedEntry& out);
  Result<bool> is_name(uint16_t ordinal, const DirentView& entry, const Caller& caller, ListedEntry& out);
  std::vector<std::string> find_copies(const Caller& caller) const;
  Result<void> list_copies(uint64_t position, const Caller& caller, const Take& take) const;
  void postpone(size_t at);
  void move_to_end(uint16_t ordinal);
  void note_page(uint16_t ordinal, const Page& page);

  const Namespace& ns_;
  const NodePtr dir_;
  const std::unique_ptr<ListingObserver> observer_;
  const std::shared_ptr<std::atomic<size_t>> all_kept_bytes_;
  const uint32_t epoch_at_open_ = dir_->record().epoch;
  std::mutex mutex_;
  wire::DirRecord record_{};        // guarded by mutex_, as all that follows
  std::optional<uint64_t> last_cookie_;  // behind which nothing was found
  std::vector<uint16_t> order_;     // bricks, in the order in which they are read; empty: not started
  std::map<uint16_t, Page> pages_;  // at most one a brick
  std::optional<NextPage> next_;
  int credit_ = kCreditMax;  // one less for a page that was fetched ahead in vain, one more for one that was used
  size_t attrs_ahead_ = 0;   // what is left of kAttrsAheadMax
  size_t kept_bytes_ = 0;    // its part of all_kept_bytes_
  std::map<uint16_t, uint64_t> ends_;                // of bricks that were read to the end: the position there
  uint64_t changes_ = 0;                             // the directory's, at the start
  wire::BrickSet noted_{};                           // whose grants the observer has, since the start
  bool has_shown_ = false;                           // this read has brought an entry
  std::unordered_map<std::string, uint16_t> names_;  // that others may have too: what was listed, and of which brick
  std::map<uint16_t, bool> has_hash_order_;          // of the bricks that have answered since the start
  std::shared_ptr<const VolumeMap> map_at_start_ = ns_.topology.map();  // or at the open
  // Listed in the place of a brick that is down and is not waited for, see list_copies(). Its position is the index.
  struct Copies {
    uint16_t instead_of;
    std::vector<std::string> names;
  };
  std::optional<Copies> copies_;
};

}  // namespace voldfs::dht
