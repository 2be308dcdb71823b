#include "dht/listing/dir_stream.h"

#include <xxhash.h>

#include <algorithm>
#include <ctime>
#include <set>
#include <tuple>

#include "brick/client/listing_order.h"
#include "dht/cache/merged_attr.h"
#include "dht/listing/list_ahead.h"
#include "dht/names/lost_subdirectories.h"
#include "dht/route/lost_home.h"
#include "dht/names/volume_lookup.h"
#include "dht/route/pager.h"

namespace voldfs::dht {

namespace {

constexpr uint64_t kDotCookie = 1;     // behind "."
constexpr uint64_t kDotDotCookie = 2;  // behind ".."; brick 0 is none
constexpr unsigned kPositionBits = 53;
constexpr uint64_t kPositionMask = (uint64_t{1} << kPositionBits) - 1;
constexpr uint32_t kPageSize = 128u << 10;
constexpr uint32_t kAttrPageMin = 1024;  // an entry of the longest name, whatever the reply has room for
constexpr uint32_t kFirstPageMin = 4096;
constexpr size_t kAheadMax = 1u << 20;  // bytes of first pages that may be at hand, or are asked for
// For how long an idle listing keeps a mover from its directory. After that it may fail with ESTALE. One that the
// kernel serves from its cache shows no reads, and may be a descriptor that is never read at all.
constexpr int64_t kIdleListingMs = 3'600'000, kCachedListingMs = 300'000;

uint64_t cookie_of(uint16_t ordinal, uint64_t position) {
  return static_cast<uint64_t>(ordinal) << kPositionBits | (position & kPositionMask);
}

// The inode number of what does not tell its id.
uint64_t inode_of_name(const Id& dir, std::string_view name) {
  const std::string text = dir.hex() + std::string(name);
  const XXH128_hash_t hash = XXH3_128bits(text.data(), text.size());
  return inode_number(Id::from_bytes(&hash));
}

bool is_down(const Error& error) { return error.code == EHOSTDOWN; }

// Whether being read changes the directory's time of last access, as bricks are mounted (relatime).
bool is_access_due(const wire::Attr& attr) {
  constexpr int64_t kDay_s = 24 * 3600;
  const auto last = std::tie(attr.atime, attr.atime_ns);
  return last <= std::tie(attr.mtime, attr.mtime_ns) || last <= std::tie(attr.ctime, attr.ctime_ns) ||
         attr.atime + kDay_s <= ::time(nullptr);
}

}  // namespace

bool are_names_at_authorities(const Namespace& ns, const Node& dir) {
  return dir.record().epoch != 0 && !ns.topology.is_any_unclean();
}

bool may_flip(const Namespace& ns, const Node& dir) {
  const auto map = ns.topology.map();
  return map->has_running_task() && std::max(dir.record().epoch, uint32_t{1}) < map->newest_layout().epoch();
}

bool stands_in_way_of_flip(const Namespace& ns, const wire::DirRef& next) {
  // Without the task, new listings would not ask home.
  const auto map = ns.topology.map();
  if (!map->has_running_task() || map->layout(next.epoch) == nullptr) return true;
  const NodePtr dir = ns.nodes.find(next.id);
  return dir && dir->is_directory() && dir->directory().listings.any();
}

DirStream::DirStream(const Namespace& ns, const NodePtr& dir, std::shared_ptr<std::atomic<size_t>> all_kept_bytes,
                     std::unique_ptr<ListingObserver> observer)
    : ns_(ns), dir_(dir), observer_(std::move(observer)), all_kept_bytes_(std::move(all_kept_bytes)) {
  if (observer_) dir_->directory().listings.note(this, boottime_ms() + kCachedListingMs);
}

DirStream::~DirStream() {
  dir_->directory().listings.end(this);
  *all_kept_bytes_ -= kept_bytes_;
}

// The listing counts as unfinished from before home is asked. So either home delays it, or the mover hears of it.
Result<void> DirStream::await_consent(const Caller& caller) {
  Caller asking = unless_down(caller);
  asking.fails_if_held = true;
  const wire::Request request(wire::Op::kDirGet, wire::DirBody{{dir_->id(), 0, wire::kAnyEpoch, wire::kDirRefListing}});
  UnfinishedListings& listings = dir_->directory().listings;
  for (int tries = 0; may_flip(ns_, *dir_); ++tries) {
    wire::Reply refusal;
    const auto reply = ns_.directories.follow_home(dir_->record().home, dir_->id(), request, asking, &refusal);
    if (const auto home = reply ? reply->body<wire::EntryBody>() : fail(reply.error())) dir_->update_record(home->dir);
    if (reply || reply.error().code != wire::kHeld) break;  // start() meets any other error again
    listings.end(this);
    if (auto waited = ns_.rpc.wait_for_mover(refusal, tries, caller); !waited) return waited;
    listings.note(this, boottime_ms() + kIdleListingMs);
  }
  return {};
}

// The record is current while home's attributes are: another client that lets the set grow has them recalled.
Result<void> DirStream::start(const Caller& caller) {
  auto record = known_attr(ns_.coherence.grants(), dir_, dir_->record().home)
                    ? dir_->record()
                    : ns_.directories.fetch_record(dir_, caller);
  if (!record) return fail(record.error());
  record_ = *record;
  record_.epoch = dir_->record().epoch;  // a backup may have an older one
  const auto has_layout = [this] { return ns_.topology.map()->layout(record_.epoch) != nullptr; };
  if (!has_layout() && (!ns_.topology.fetch_map(record_.home) || !has_layout()))
    return fail(EIO);  // no name would be shown
  if (auto restored = restore_subdirectories(ns_, dir_, caller); !restored) return restored;
  // Who stands in for home may not have heard of those that have joined the set last.
  const bool is_set_known = record_.epoch != 0 && record_.role & wire::kRoleHome;
  const auto home = known_attr(ns_.coherence.grants(), dir_, record_.home);  // before the set is read
  order_ = is_set_known ? ns_.directories.holders_of(dir_->record(), caller) : ns_.topology.all_ordinals();
  std::sort(order_.begin(), order_.end());
  for (const uint16_t ordinal : dir_->directory().postponed.all()) move_to_end(ordinal);
  pages_.clear();
  next_.reset();
  ends_.clear();
  has_hash_order_.clear();
  names_.clear();
  copies_.reset();
  changes_ = dir_->directory().changes.count();
  noted_ = {};
  // Home's from when the set was known: it may grow before home's page is asked for. Into an adopted directory names
  // may be put by hand.
  if (observer_) observer_->started(changes_, home && record_.epoch != 0 ? home->grant : Grant{});
  return {};
}

// The first page of each brick makes a listing whose end can be told: by any change of a name on any of them.
void DirStream::note_page(uint16_t ordinal, const Page& page) {
  if (!observer_ || noted_.has(ordinal)) return;
  noted_.add(ordinal);
  observer_->read(page.grant);
}

Result<void> DirStream::read(uint64_t cookie, uint32_t attr_room, const Caller& caller, const Take& take) {
  std::lock_guard lock(mutex_);
  UnfinishedListings& listings = dir_->directory().listings;
  listings.note(this, boottime_ms() + kIdleListingMs);
  const auto done = read_on(cookie, attr_room, caller, take);
  keep_pages();
  if (done && has_shown_) return done;
  listings.end(this);
  if (done) last_cookie_ = cookie;
  if (done || done.error().code != wire::kEpochOld) return done;
  if (cookie == last_cookie_) return {};  // the listing was complete
  // The position means nothing in the new layout. A listing from the start works.
  return ns_.directories.fetch_record(dir_, caller).and_then([](const auto&) { return Result<void>(fail(ESTALE)); });
}

// Any user may open thousands of directories, and read a little of each.
void DirStream::keep_pages() {
  *all_kept_bytes_ -= std::exchange(kept_bytes_, 0);
  for (const auto& [ordinal, page] : pages_)
    kept_bytes_ += page.reply.data.size() + page.entries.capacity() * sizeof(DirentView);
  if (next_) kept_bytes_ += next_->size_max();
  if ((*all_kept_bytes_ += kept_bytes_) <= kKeptBytesMax) return;
  pages_.clear();
  next_.reset();
  *all_kept_bytes_ -= std::exchange(kept_bytes_, 0);
}

Result<void> DirStream::read_on(uint64_t cookie, uint32_t attr_room, const Caller& caller, const Take& taker) {
  has_shown_ = false;
  uint64_t behind = cookie;  // what was listed last
  const Take take = [&](const ListedEntry& entry) {
    const bool is_taken = taker(entry);
    has_shown_ |= is_taken;
    if (is_taken) behind = entry.cookie;
    return is_taken;
  };
  if (attr_room != 0) pages_.clear();
  else next_.reset();
  if (cookie == 0) {
    if (auto allowed = await_consent(caller); !allowed) return allowed;
    map_at_start_ = ns_.topology.map();
  }
  if (cookie == 0 || order_.empty()) {
    if (auto started = start(caller); !started) return started;
    attrs_ahead_ = cookie == 0 && attr_room != 0 && has_remote_brick(ns_.topology, dir_) ? kAttrsAheadMax : 0;
    if (cookie > kDotDotCookie && record_.epoch > std::max(epoch_at_open_, uint32_t{1})) {
      order_.clear();
      return fail(wire::kEpochOld);
    }
  }
  if (cookie < kDotDotCookie) {
    auto more = take_dots(cookie, take);
    if (!more) return fail(more.error());
    if (!*more) return {};
  }
  size_t at = 0;
  uint64_t position = 0;
  if (cookie > kDotDotCookie) {
    const auto brick = std::find(order_.begin(), order_.end(), static_cast<uint16_t>(cookie >> kPositionBits));
    if (brick == order_.end()) return fail(EINVAL);
    at = static_cast<size_t>(brick - order_.begin());
    position = cookie & kPositionMask;
    if (copies_ && copies_->instead_of == *brick) return list_copies(position, caller, take);
  }
  size_t postponed = 0;
  while (at < order_.size()) {
    // A brick that is down is read last, so that its being down costs its own names alone. Not in the middle of its
    // names: what was listed of them is behind us.
    Caller quick = caller;
    quick.only_if_up = position == 0 && at + postponed + 1 < order_.size();
    auto step = read_brick(at, position, attr_room, quick, take);
    if (!step && is_down(step.error())) {
      postpone(at);
      ++postponed;
      position = 0;
      continue;
    }
    const bool has_begun = behind >> kPositionBits == order_[at];
    if (!step && step.error().code == EIO && !has_begun && !ns_.topology.is_up(order_[at])) {
      copies_ = Copies{order_[at], find_copies(caller)};
      return list_copies(0, caller, take);
    }
    if (!step) return fail(step.error());
    if (*step == Step::kFull) return {};
    ++at;
    position = 0;
  }
  return {};
}

// Directories whose names bricks that are down would tell, by what the others have in or below them.
std::vector<std::string> DirStream::find_copies(const Caller& caller) const {
  std::set<std::string> names;
  for (const uint16_t ordinal : ns_.topology.all_ordinals()) {
    if (!ns_.topology.is_up(ordinal)) continue;
    const wire::DirRef dir{record_.id, 0, record_.epoch, 0};
    Pager<DirentView> pager(ns_.rpc, ordinal, unless_down(caller), dir, wire::kReaddirCopies);
    while (pager.next()) {  // or it has nothing of the directory, or does not tell
      for (const DirentView& entry : pager.page()) {
        std::string name(entry.name);
        const bool is_missing = entry.header.type == wire::ObjectType::kDirectory && !names_.contains(name) &&
                                !ns_.topology.is_up(ns_.topology.hashed(record_, name));
        if (is_missing) names.insert(std::move(name));
      }
    }
  }
  return {names.begin(), names.end()};
}

// The caller does not wait for a brick that is down, and the listing is to end with EIO. What other bricks have of the
// directories that it should tell of is whole, and is reached by their backups: who goes through the tree to save what
// is left must find the way. A copy may have missed that its directory has gone, so that each is looked up first.
Result<void> DirStream::list_copies(uint64_t position, const Caller& caller, const Take& take) const {
  for (; position < copies_->names.size(); ++position) {
    const std::string& name = copies_->names[position];
    const auto found = resolve(ns_, dir_, name, unless_down(caller), StandIn::kWillDo);
    if (!found || !found->is_directory()) continue;
    ListedEntry listed;
    listed.name = name;
    listed.cookie = cookie_of(copies_->instead_of, position + 1);
    listed.inode = inode_number(found->object.id);
    listed.type = found->type;
    if (!take(listed)) return {};
  }
  return fail(EIO);
}

// Also by the streams of others, who may go on from a position of this one.
void DirStream::postpone(size_t at) {
  const uint16_t ordinal = order_[at];
  dir_->directory().postponed.add(ordinal);
  move_to_end(ordinal);
}

void DirStream::move_to_end(uint16_t ordinal) {
  const auto brick = std::find(order_.begin(), order_.end(), ordinal);
  if (brick != order_.end()) std::rotate(brick, brick + 1, order_.end());
}

Result<bool> DirStream::take_dots(uint64_t& cookie, const Take& take) const {
  const Node::Name name = dir_->name();
  ListedEntry entry;
  entry.type = wire::ObjectType::kDirectory;
  if (cookie < kDotCookie) {
    entry.name = ".";
    entry.cookie = cookie = kDotCookie;
    entry.inode = inode_number(dir_->id());
    if (!take(entry)) return false;
  }
  entry.name = "..";
  entry.cookie = cookie = kDotDotCookie;
  entry.inode = inode_number(name.parent ? name.parent->id() : dir_->id());
  return take(entry);
}

// From `position` to this brick's end, or until the reply is full; with attributes, one page of them.
Result<DirStream::Step> DirStream::read_brick(size_t at, uint64_t position, uint32_t attr_room, const Caller& caller,
                                              const Take& take) {
  const uint16_t ordinal = order_[at];
  Caller patient = caller;
  // Once something of it is listed it cannot be read last any more: what is down then is waited for, and an EIO after.
  const auto failed = [&patient](const Error& error) {
    return fail(is_down(error) && !patient.only_if_up ? Error(EIO) : error);
  };
  for (;;) {
    if (const auto end = ends_.find(ordinal); end != ends_.end() && end->second == position) return Step::kEnd;
    auto have = pages_.find(ordinal);
    if (have == pages_.end() || have->second.position() != position) {
      if (auto fetched = fetch(at, position, attr_room, patient); !fetched) return failed(fetched.error());
      if (attr_room != 0 && position != 0) fetch_next(ordinal, attr_room);  // many read the first page alone
      have = pages_.find(ordinal);
    }
    Page& page = have->second;
    while (page.next < page.entries.size()) {
      ListedEntry listed;
      auto shown = list(ordinal, page, page.entries[page.next], attr_room != 0, patient, listed);
      if (!shown) return failed(shown.error());
      if (*shown && !take(listed)) return Step::kFull;
      if (*shown) patient.only_if_up = false;
      ++page.next;
    }
    const bool last = page.last;
    if (last) ends_[ordinal] = page.position();
    position = page.end;
    pages_.erase(have);
    if (last) return Step::kEnd;
    // Or nearly: what is left of it is not worth another request. An empty reply would be the end of the directory.
    if (attr_room != 0 && has_shown_) return Step::kFull;
  }
}

bool DirStream::may_change_atime(uint16_t ordinal) const {
  if (!leaves_trace(ordinal)) return false;
  const auto known = known_attr(ns_.coherence.grants(), dir_, ordinal);
  return !known || is_access_due(known->attr);
}

// With attributes no more than the reply has room for: an entry is smaller there than in the page.
wire::ReaddirBody DirStream::page_request(uint16_t ordinal, uint64_t position, uint32_t size,
                                          uint32_t attr_room) const {
  if (attr_room != 0) size = std::min(size, std::clamp(attr_room, kAttrPageMin, kPageSize));
  const uint32_t flags = (attr_room != 0 || attrs_ahead_ != 0 ? wire::kReaddirAttr : 0) |
                         (leaves_trace(ordinal) ? 0 : wire::kReaddirKeepAtime) |
                         (may_change_atime(ordinal) ? wire::kReaddirTellAfter : 0);
  // Names are not attributes: an older copy of the directory lists as well.
  return {{dir_->id(), 0, record_.epoch, 0}, position, size, flags};
}

// Room for all that the brick has, as a rule, by the directory's size there: in a page an entry takes up to four times
// as much.
uint32_t DirStream::first_page_size(uint16_t ordinal) const {
  const auto known = dir_->directory().attrs.of(ordinal);
  if (!known || known->attr.mode == 0) return kPageSize;
  return static_cast<uint32_t>(std::clamp<uint64_t>(4 * known->attr.size, kFirstPageMin, kPageSize));
}

// The bricks whose first pages are asked for along with that of the one at `at`: all others, if the directory is small.
std::vector<uint16_t> DirStream::ahead_of(size_t at) const {
  std::vector<uint16_t> ordinals;
  size_t size = 0;
  for (const auto& [ordinal, page] : pages_) size += page.reply.data.size();
  for (size_t next = at + 1; next < order_.size(); ++next) {
    if (pages_.contains(order_[next])) continue;
    size += first_page_size(order_[next]);
    if (size > kAheadMax) break;
    ordinals.push_back(order_[next]);
  }
  return ordinals;
}

// The brick's page, and the first pages of those that come next, at once; with attributes only at the start, for a
// large directory's would not be used in this read. Who waits for the brick asks no other: that may be down too.
Result<void> DirStream::fetch(size_t at, uint64_t position, uint32_t attr_room, const Caller& caller) {
  const uint16_t wanted = order_[at];
  pages_.erase(wanted);
  if (auto answer = take_next(wanted, position)) return accept(*answer, position);
  const bool ahead = caller.only_if_up && (attr_room == 0 || (at == 0 && position == 0));
  std::vector<uint16_t> ordinals = ahead ? ahead_of(at) : std::vector<uint16_t>();
  const bool may_be_known = are_names_at_authorities(ns_, *dir_);
  if (!may_be_known) attrs_ahead_ = 0;
  const auto is_known = [&](uint16_t ordinal) { return may_be_known && take_known(ordinal, attr_room, caller); };
  std::erase_if(ordinals, is_known);
  if (position != 0 || !is_known(wanted)) ordinals.push_back(wanted);
  if (ordinals.empty()) return {};
  const auto make = [&](uint16_t ordinal) {
    return wire::Request(wire::Op::kReaddir, ordinal == wanted
                                                 ? page_request(ordinal, position, kPageSize, attr_room)
                                                 : page_request(ordinal, 0, first_page_size(ordinal), attr_room));
  };
  Result<void> result;
  const OwnChangeWatch own_changes(ns_.nodes, *dir_);
  for (Answer& answer : ns_.rpc.ask(ordinals, make, caller)) {
    auto accepted = accept(answer, answer.ordinal == wanted ? position : 0);
    if (!accepted && answer.ordinal == wanted) result = accepted;  // the others are asked again in their turn
    if (accepted) keep_attributes(pages_.at(answer.ordinal), own_changes);
  }
  if (!may_be_known || are_names_at_authorities(ns_, *dir_)) return result;
  pages_.clear();  // one of the answers is the first to say that its brick is unclean
  if (auto restored = restore_subdirectories(ns_, dir_, caller); !restored) return restored;
  return fetch(at, position, attr_room, caller);
}

void DirStream::keep_attributes(const Page& page, const OwnChangeWatch& own_changes) {
  if (attrs_ahead_ == 0) return;
  attrs_ahead_ -= std::min(attrs_ahead_, page.entries.size());
  ns_.look_ahead.keep(dir_, page.entries, page.grant, own_changes);
}

// Makes the brick's page of what it has listed before. False: it has to be asked.
bool DirStream::take_known(uint16_t ordinal, uint32_t attr_room, const Caller& caller) {
  auto part = ns_.cache.listings.find(*dir_, ordinal);
  if (!part) return false;
  Page page{.end = part->told.position, .last = true, .grant = part->grant, .reply = {}, .entries = {}};
  page.reply.data = page.reply.owned_data = std::move(part->page);
  auto entries = parse_dirents(page.reply.data, part->told.count);
  if (!entries || (attr_room != 0 && !are_known(ordinal, *entries))) return false;
  page.entries = std::move(*entries);
  if (may_change_atime(ordinal)) {  // by a read behind the last name, which costs the brick next to nothing
    const wire::Request request(wire::Op::kReaddir, page_request(ordinal, page.end, kFirstPageMin, 0));
    const auto reply = ns_.rpc.call(ordinal, request, caller);
    const auto body = reply ? page_body(*reply) : fail(reply.error());
    if (!body) return false;
    note_access(*reply, body->after);
  }
  note_page(ordinal, page);
  pages_[ordinal] = std::move(page);
  return true;
}

// Whether the files that a page would bring attributes of can be looked up without a request.
bool DirStream::are_known(uint16_t ordinal, std::span<const DirentView> entries) const {
  return std::ranges::all_of(entries, [&](const DirentView& entry) {
    const bool is_file =
        entry.header.kind == wire::EntryKind::kObject && entry.header.type != wire::ObjectType::kDirectory;
    return !is_file || ns_.cache.entries.find(dir_, entry.name) || ns_.look_ahead.has(dir_, entry.name) ||
           ns_.topology.hashed(record_, entry.name) != ordinal;
  });
}

// The kernel asks for the directory's attributes after each listing.
void DirStream::note_access(const wire::Reply& reply, const wire::DirAfter& after) {
  if (after.id == dir_->id()) note_after(ns_.coherence.grants(), dir_, after, age_of(reply));
  else if (may_change_atime(reply.asked_brick)) dir_->directory().attrs.forget(age_of(reply));
}

// Behind the page that has just come, if that one would have been of use had it been fetched ahead.
void DirStream::fetch_next(uint16_t ordinal, uint32_t attr_room) {
  const Page& page = pages_.at(ordinal);
  if (page.last || credit_ == 0 || record_.epoch == 0 || !NextPage::are_untouched(ns_, page.entries, page.grant))
    return;
  // The reader goes on behind the last entry that it is shown.
  const auto last = std::find_if(page.entries.rbegin(), page.entries.rend(), [&](const DirentView& entry) {
    return ns_.topology.hashed(record_, entry.name) == ordinal;
  });
  if (last == page.entries.rend()) return;
  next_.emplace(ns_, dir_, ordinal, page_request(ordinal, last->header.position, kPageSize, attr_room));
}

std::optional<Answer> DirStream::take_next(uint16_t ordinal, uint64_t position) {
  if (!next_) return std::nullopt;
  auto reply = next_->take(ordinal, position);
  next_.reset();
  credit_ = std::min(credit_ + (reply ? 1 : -1), kCreditMax);
  if (!reply) return std::nullopt;
  return Answer{.ordinal = ordinal, .status = {}, .reply = std::move(*reply)};
}

// ESTALE: the brick has gained or lost its replicas during the listing, so its positions mean something else. If the
// listing has begun in a cache, the mount's or the kernel's, the map of that time tells what the brick was.
Result<void> DirStream::check_order(const Answer& answer, uint64_t position) {
  const bool is_hashed = answer.reply.header.flags & client::kReplyFlagHashOrder;
  const BrickEntry* const brick = position != 0 ? map_at_start_->brick(answer.ordinal) : nullptr;
  const auto first = has_hash_order_.try_emplace(answer.ordinal, brick ? !brick->replicas.empty() : is_hashed).first;
  return first->second == is_hashed ? Result<void>() : fail(ESTALE);
}

Result<void> DirStream::accept(Answer& answer, uint64_t position) {
  Page page;
  page.start = position;
  if (!answer.status) {
    const int code = answer.status.error().code;
    // In the set, but never made there, or removed since: it has no names.
    if (code != wire::kDirAbsent && code != wire::kDirRemoved) return answer.status;
    page.last = true;
    pages_[answer.ordinal] = std::move(page);
    return {};
  }
  if (auto same = check_order(answer, position); !same) return same;
  const auto body = page_body(answer.reply);
  if (!body) return fail(body.error());
  page.end = body->page.position;
  page.last = body->page.end != 0;
  page.grant = grant_of(answer.reply);
  note_page(answer.ordinal, page);
  note_access(answer.reply, body->after);
  page.reply = std::move(answer.reply);
  auto entries = parse_dirents(page.reply.data, body->page.count);
  if (!entries) return fail(entries.error());
  if (entries->empty() && !page.last) return fail(EPROTO);
  if (position == 0) ns_.cache.listings.note(*dir_, changes_, body->page, *entries, page.grant);
  page.entries = std::move(*entries);
  pages_[answer.ordinal] = std::move(page);
  return {};
}

// Whether the entry makes a name exist, and what it leads to. In an adopted directory it may be anybody's, and so it
// may when its authority's host has gone down, and a stub with it: the authority has to be asked about what is
// elsewhere.
Result<bool> DirStream::is_name(uint16_t ordinal, const DirentView& entry, const Caller& caller, ListedEntry& out) {
  const uint16_t authority = ns_.topology.hashed(record_, entry.name);
  const bool at_authority = authority == ordinal;
  const bool may_be_anybodys = record_.epoch == 0 || ns_.topology.is_unclean(authority);
  if (!names_.empty()) {  // a reader may go back, and then finds again what this brick has had
    const auto listed = names_.find(std::string(entry.name));
    if (listed != names_.end() && listed->second != ordinal) return false;
  }
  if (!at_authority && !may_be_anybodys) return false;
  const auto shown = [&] {
    if (may_be_anybodys) names_.emplace(entry.name, ordinal);
    return true;
  };
  out.inode = inode_number(entry.header.id);
  out.type = entry.header.type;
  if (at_authority && !entry.header.leaving && !entry.header.id.is_none()) {
    out.has_attr = record_.epoch != 0 && entry.header.with_attr && entry.header.kind == wire::EntryKind::kObject &&
                   out.type != wire::ObjectType::kDirectory;
    return shown();
  }
  // It is in a transaction, or being made, or was put there by hand.
  auto found = resolve(ns_, dir_, entry.name, caller, StandIn::kWillDo);
  if (!found && at_authority && entry.header.id.is_none() && is_unreadable(found.error())) {
    out.inode = inode_of_name(record_.id, entry.name);  // it is there, and says nothing else of itself
    return shown();
  }
  if (!found) return found.error().code == ENOENT ? Result<bool>(false) : fail(found.error());
  out.inode = inode_number(found->object.id);
  out.type = found->type;
  return shown();
}

// False: the entry is not to be shown.
Result<bool> DirStream::list(uint16_t ordinal, const Page& page, const DirentView& entry, bool with_attr,
                             const Caller& caller, ListedEntry& out) {
  auto shown = is_name(ordinal, entry, caller, out);
  if (!shown || !*shown) return shown;
  out.name = entry.name;
  out.cookie = cookie_of(ordinal, entry.header.position);
  out.has_attr &= with_attr;
  if (!out.has_attr) {
    auto ahead = with_attr ? ns_.look_ahead.take(dir_, entry.name) : std::nullopt;
    out.has_attr = ahead && ahead->node->id() == entry.header.id;
    if (out.has_attr) out.entry = std::move(*ahead);
    return true;
  }
  wire::EntryBody body{};
  body.kind = wire::EntryKind::kObject;
  body.type = out.type;
  body.object = {entry.header.id, entry.handle};
  body.attr = entry.attr;
  auto found = ns_.cache.entry_from(body, dir_, entry.name, ordinal, page.grant);
  ns_.look_ahead.forget(dir_, entry.name);  // it has a node from now on
  if (!found) return fail(found.error());
  ns_.cache.entries.note(dir_, entry.name, *found);
  out.entry = std::move(*found);
  return true;
}

}  // namespace voldfs::dht
