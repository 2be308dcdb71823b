#include "dht/prefetch/look_ahead.h"

#include <algorithm>

#include "dht/node/refs.h"
#include "dht/util/dirent_view.h"

namespace voldfs::dht {

bool LookAhead::is_worth_fetching(const NodePtr& dir, uint16_t ordinal) {
  const auto part = dir->directory().attrs.of(ordinal);
  if (!part || dir->record().epoch == 0) return false;
  if (part->attr.size <= kSmallBytes) return walks_.claim(dir->id(), ordinal);
  // The thread does it beside the process. But its pages are of no use while the process changes names, as rm -r does.
  const bool is_for_thread =
      part->attr.size > kPartBytesMax || fetches_ == 0 || dir->directory().prefetch.fetched_ahead;
  if (is_for_thread && !dir->directory().changes.has_unsynced(ordinal)) return false;
  const auto expected = entries_expected(dir);
  return expected && *expected <= kEntriesMax && walks_.claim(dir->id(), ordinal, *expected / kPartWorthIt);
}

bool LookAhead::fetch_part(const NodePtr& dir, std::string_view name, const Caller& caller) {
  const uint16_t ordinal = topology_.hashed(dir, name);
  if (!is_worth_fetching(dir, ordinal)) return false;
  uint32_t begun = 0;
  dir->directory().names.use([&](KnownNames& names) { begun = names.begin_part(); });
  std::vector<Grant> grants;
  if (!fetch_brick(dir, ordinal, grants, caller)) return false;
  if (!topology_.is_unclean(ordinal) && dir->record().epoch != 0)  // or its names may be elsewhere
    dir->directory().names.use([&](KnownNames& names) { names.complete_part(begun, grants.front()); });
  return true;
}

void LookAhead::fetch_listing(const NodePtr& dir, uint16_t ordinal, const Caller& caller) {
  const auto part = dir->directory().attrs.of(ordinal);
  if (!part || part->attr.size > kListingBytesMax || dir->record().epoch == 0) return;
  Page first;
  if (!cache_.listings.find(*dir, ordinal)) fetch_page(dir, ordinal, first, caller);
}

bool LookAhead::is_current(const NodePtr& dir, std::string_view name, const Told& told) const {
  if (nodes_.find(told.object.id) || topology_.hashed(dir, name) != told.brick) return false;
  const Grants::Delivery delivery(grants_);
  return delivery.seconds(dir->id(), {&told.grant, 1}) > 0 && delivery.seconds(told.object.id, {&told.grant, 1}) > 0;
}

bool LookAhead::has(const NodePtr& dir, std::string_view name) {
  std::unique_lock lock(mutex_);
  const auto table = std::ranges::find(tables_, dir->id(), &Table::dir);
  if (table == tables_.end()) return false;
  const auto found = table->entries.find(std::string(name));
  if (found == table->entries.end()) return false;
  const Told told = found->second;
  lock.unlock();
  return is_current(dir, name, told);
}

std::optional<Entry> LookAhead::take(const NodePtr& dir, std::string_view name) {
  std::optional<Told> told;
  {
    std::lock_guard lock(mutex_);
    const auto table = std::find_if(tables_.begin(), tables_.end(), [&](const Table& t) { return t.dir == dir->id(); });
    if (table == tables_.end()) return std::nullopt;
    auto found = table->entries.extract(std::string(name));
    if (found.empty()) return std::nullopt;
    told = found.mapped();
  }
  if (!is_current(dir, name, *told)) return std::nullopt;
  wire::EntryBody body{};
  body.kind = wire::EntryKind::kObject;
  body.type = told->type;
  body.object = told->object;
  body.attr = told->attr;
  auto entry = cache_.entry_from(body, dir, name, told->brick, told->grant);
  forget(dir, name);  // a page may have brought it again before it had a node
  if (!entry) return std::nullopt;
  cache_.entries.note(dir, name, *entry);
  cache_.recent_names.note(dir, name, resolved_from(body, told->brick), told->grant);
  walks_.note_file(dir->id());
  dir->directory().prefetch.fetches_unused = 0;
  return std::move(*entry);
}

void LookAhead::forget(const NodePtr& dir, std::string_view name) {
  std::lock_guard lock(mutex_);
  const auto table = std::ranges::find(tables_, dir->id(), &Table::dir);
  if (table == tables_.end()) return;
  table->entries.erase(std::string(name));
  if (table->entries.empty()) tables_.erase(table);
}

Result<void> LookAhead::changed(const Change& change) {
  if (change.what & Change::kName) forget(change.node, change.name);
  return {};
}

size_t LookAhead::size() {
  std::lock_guard lock(mutex_);
  return count_entries();
}

size_t LookAhead::count_entries() const {
  size_t size = 0;
  for (const Table& table : tables_) size += table.entries.size();
  return size;
}

// By the bricks' sizes of it; empty: nobody has told them.
std::optional<uint64_t> LookAhead::entries_expected(const NodePtr& dir) const {
  uint64_t size = 0;
  for (const uint16_t ordinal : set_of(dir)) {
    const auto known = dir->directory().attrs.of(ordinal);
    if (!known) return std::nullopt;
    size += known->attr.size;
  }
  return size / kEntryBytes;
}

void LookAhead::asked(const NodePtr& dir, const Result<Entry>& found, uint32_t thread) {
  if (found ? found->node->is_directory() : found.error().code != ENOENT) return;
  if (found) walks_.note_file(dir->id());
  const uint32_t lookups = ++dir->directory().prefetch.lookups_asked >> 2 * dir->directory().prefetch.fetches_unused;
  if (lookups < kLookupsMin || dir->record().epoch == 0 || dir->directory().prefetch.fetched_ahead) return;
  const auto expected = entries_expected(dir);
  if (!expected || *expected > kEntriesMax || lookups * kWorthIt < *expected) return;
  if (dir->directory().prefetch.fetched_ahead.exchange(true)) return;
  if (dir->directory().prefetch.fetches_unused < kBackOffsMax) ++dir->directory().prefetch.fetches_unused;
  ++fetches_;
  in_background([this, dir, thread] {
    fetch(dir, thread);
    --fetches_;
    dir->directory().prefetch.lookups_asked = 0;
    dir->directory().prefetch.fetched_ahead = false;
  });
}

// Home first: what its first page grants, it recalls before the set grows. So the set that it tells after that is the
// set.
void LookAhead::fetch(const NodePtr& dir, uint32_t thread) {
  std::vector<Grant> grants;
  dir->directory().names.use([](KnownNames& names) { names.begin(); });  // without those that were removed
  const uint16_t home = dir->record().home;
  Caller nobody;
  nobody.only_if_up = true;
  nobody.pid = thread;  // Otherwise a primary would throttle large writes for this thread's own prefetch.
  if (!fetch_brick(dir, home, grants, nobody) || !directories_.home_record(dir, nobody)) return;
  const std::vector<uint16_t> set = set_of(dir);
  if (set.front() != home) return;
  for (const uint16_t ordinal : std::span(set).subspan(1))
    if (!fetch_brick(dir, ordinal, grants, nobody)) return;
  // One whose host went down may have forgotten names; or, at home, who has others.
  if (std::any_of(set.begin(), set.end(), [&](uint16_t brick) { return topology_.is_unclean(brick); })) return;
  dir->directory().names.use([&](KnownNames& names) { names.complete(std::move(grants)); });
}

bool LookAhead::fetch_brick(const NodePtr& dir, uint16_t ordinal, std::vector<Grant>& grants, const Caller& caller) {
  Page page;
  int pages = 0;
  do {
    if (++pages > kPagesMax) return false;
    const bool first = page.position == 0;
    if (!fetch_page(dir, ordinal, page, caller)) return false;
    if (first) grants.push_back(page.grant);
  } while (!page.last);
  return true;
}

bool LookAhead::is_plain(const NodePtr& dir, uint16_t ordinal, const DirentView& entry) const {
  const wire::DirentHeader& header = entry.header;
  return header.with_attr && header.kind == wire::EntryKind::kObject && header.type != wire::ObjectType::kDirectory &&
         !header.leaving && !header.id.is_none() && entry.attr.nlink == 1 && !(entry.attr.flags & wire::kAttrPinned) &&
         topology_.hashed(dir, entry.name) == ordinal;
}

bool LookAhead::fetch_page(const NodePtr& dir, uint16_t ordinal, Page& page, Caller caller) {
  const OwnChangeWatch own_changes(nodes_, *dir);
  const uint64_t changes = dir->directory().changes.count();
  caller.only_if_up = true;
  constexpr uint32_t kFlags = wire::kReaddirAttr | wire::kReaddirKeepAtime;
  const wire::ReaddirBody ask{{dir->id(), 0, dir->record().epoch, 0}, page.position, kPageSize, kFlags};
  auto reply = rpc_.call(ordinal, wire::Request(wire::Op::kReaddir, ask), caller);
  if (!reply) return false;
  const auto told = reply->body<wire::ReaddirReply>();
  const auto entries = told ? parse_dirents(reply->data, told->count) : fail(EPROTO);
  page.grant = grant_of(*reply);
  if (!entries || page.grant.sequence == 0) return false;
  if (page.position == 0) cache_.listings.note(*dir, changes, *told, *entries, page.grant);
  page.position = told->position;
  page.last = told->end != 0 || entries->empty();
  dir->directory().names.use([&](KnownNames& names) {
    for (const DirentView& entry : *entries) names.has(entry.name);
  });
  keep(dir, *entries, page.grant, own_changes);
  return true;
}

void LookAhead::keep(const NodePtr& dir, std::span<const DirentView> entries, const Grant& grant,
                     const OwnChangeWatch& own_changes) {
  if (!grant.may_be_kept) return;
  const uint16_t ordinal = grant.brick;
  Table found{dir->id(), {}};
  for (const DirentView& entry : entries)
    if (is_plain(dir, ordinal, entry))
      found.entries.emplace(entry.name,
                            Told{ordinal, {entry.header.id, entry.handle}, entry.header.type, entry.attr, grant});
  std::lock_guard lock(mutex_);
  // Under the lock: who makes a node from now on calls forget() behind this.
  std::erase_if(found.entries, [&](const auto& named) { return nodes_.find(named.second.object.id) != nullptr; });
  if (found.entries.empty() || own_changes.has_seen_any()) return;
  Table& table = table_of(dir->id());
  if (table.entries.size() + found.entries.size() > kEntriesMax) return;
  for (const auto& [name, newer] : found.entries) table.entries.erase(name);
  table.entries.merge(found.entries);
  while (count_entries() > kAllEntriesMax) tables_.pop_back();
}

LookAhead::Table& LookAhead::table_of(const Id& dir) {
  const auto found = std::find_if(tables_.begin(), tables_.end(), [&](const Table& t) { return t.dir == dir; });
  if (found != tables_.end()) {
    tables_.splice(tables_.begin(), tables_, found);
    return tables_.front();
  }
  if (tables_.size() == kTablesMax) tables_.pop_back();
  tables_.push_front({dir, {}});
  return tables_.front();
}

}  // namespace voldfs::dht
