#include "dht/restore/snapshot_pair.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <set>
#include <system_error>

#include "dht/components.h"
#include "dht/snapshot/control.h"

namespace voldfs::dht {
namespace {

// Repeats a query until all pages have been read. `take` receives each page that is not empty, and must advance `body`
// or `name` to the next page.
Result<void> read_change_pages(const SnapshotPair& pair, SubvolumeId brick, wire::SnapshotReadBody& body,
                               const std::string& name,
                               const std::function<Result<void>(std::span<const std::byte>)>& take) {
  body.size = wire::kDataMax;
  for (;;) {
    const auto reply = pair.older.ask(brick, body, name, kAsRoot);
    if (!reply) return fail(reply.error());
    const auto page = reply->body<wire::SnapshotPage>();
    if (!page) return fail(page.error());
    if (reply->data.empty()) return page->has_more ? fail(EPROTO) : Result<void>();
    if (auto taken = take(reply->data); !taken || !page->has_more) return taken;
  }
}

Result<std::vector<Id>> changed_ids_of(const SnapshotPair& pair, SubvolumeId brick, size_t ids_max) {
  std::vector<Id> all;
  wire::SnapshotReadBody body{.query = wire::SnapshotQuery::kChanges, .until = pair.newer.snapshot().number};
  const auto read = read_change_pages(pair, brick, body, {}, [&](std::span<const std::byte> page) -> Result<void> {
    const auto ids = wire::parse_array<Id>(page);
    if (!ids) return fail(ids.error());
    all.insert(all.end(), ids->begin(), ids->end());
    body.object.id = ids->back();
    return all.size() > ids_max ? fail(E2BIG) : Result<void>();
  });
  return read.map([&] { return std::move(all); });
}

// Returns the id that each entry of `dir` refers to. The id is null if the brick cannot determine it.
Result<std::map<std::string, Id>> ids_in(const SnapshotReader& reader, const SnapshotObject& dir,
                                         ProgressCounter& steps) {
  std::map<std::string, Id> ids;
  std::string after;
  do {
    const auto page = reader.list(dir, after, kAsRoot);
    if (!page) return fail(page.error());
    for (const SnapshotName& name : page->names) ids.emplace(name.name, name.entry.object.id);
    if (auto advanced = steps.advance(0); !advanced) return fail(advanced.error());
    after = page->next;
  } while (!after.empty());
  return ids;
}

// Returns all names in the two directories, except for those that refer to the same unchanged object in both.
Result<std::vector<std::string>> compare_listings(const SnapshotPair& pair, const SnapshotObject& before,
                                                  const SnapshotObject& after, ProgressCounter& steps) {
  auto all = ids_in(pair.older, before, steps);
  const auto later = all ? ids_in(pair.newer, after, steps) : fail(all.error());
  if (!later) return fail(later.error());
  for (const auto& [name, id] : *later) {
    const auto [earlier, is_new] = all->emplace(name, id);
    if (!is_new && earlier->second == id && !id.is_none() && !pair.changed.contains(id)) all->erase(earlier);
  }
  std::vector<std::string> names;
  for (const auto& [name, id] : *all) names.push_back(name);
  return names;
}

template <class Value>
Result<bool> are_unequal(const Result<Value>& a, const Result<Value>& b) {
  if (!a || !b) return fail(a ? b.error() : a.error());
  return *a != *b;
}

}  // namespace

Explained<SnapshotPair> SnapshotPair::open(Volume& volume, const Snapshot& older, const Snapshot& newer) {
  if (older.number > newer.number)
    return explain(
        fmt::format("Snapshot {} is newer than {}. Specify the older snapshot first.", older.name, newer.name));
  const auto found = list_snapshots(volume);
  if (!found) return explain(found.error());
  if (!found->brick_errors.empty()) return explain(found->brick_errors.front());
  for (const Snapshot* each : {&older, &newer}) {
    if (!found->list.find(each->number)) return explain(fmt::format("Snapshot {} has been deleted.", each->name));
    if (found->list.is_broken(each->number))
      return explain(fmt::format("Snapshot {} is broken and cannot be read.", each->name));
  }
  Components& parts = volume.components();
  SnapshotPair pair{{parts.topology, parts.rpc, found->list, older}, {parts.topology, parts.rpc, found->list, newer}};
  if (auto loaded = pair.load_changed(SIZE_MAX); !loaded) return explain(pair.describe(loaded.error()));
  return pair;
}

Result<void> SnapshotPair::load_changed(size_t ids_max) {
  if (older.snapshot().number == newer.snapshot().number) return {};
  const std::vector<SubvolumeId> bricks = newer.bricks();
  const auto lists = older.read_all(bricks, [&](SubvolumeId brick) { return changed_ids_of(*this, brick, ids_max); });
  if (!lists) return fail(lists.error());
  for (size_t i = 0; i < bricks.size(); ++i) {
    for (const Id& id : (*lists)[i]) changed[id].push_back(bricks[i]);
    if (changed.size() > ids_max) return fail(E2BIG);
  }
  return {};
}

std::string errno_message(Error error) { return std::generic_category().message(error.is_errno() ? error.code : EIO); }

std::string SnapshotPair::describe(Error error) const {
  if (error.code == ECANCELED) return "The comparison was interrupted.";
  if (error.code == ENOTUNIQ)
    return "The snapshots cannot be compared, because a directory has the same internal ID as a file. The cause is "
           "damage or a modified client. Remove any directories that you do not recognize, or copy the files from "
           ".snaps instead.";
  const std::string cause = error.code == ESTALE ? "one of them has been deleted"
                            : error.code == EIO
                                ? "a brick is offline or cannot read its snapshot data. Run `voldctl doctor`"
                                : errno_message(error);
  return fmt::format("Cannot compare the snapshots {} and {}: {}.", older.snapshot().name, newer.snapshot().name,
                     cause);
}

// A newly added brick may have no records of the names that it has received. It can receive names of an existing
// directory only through a new layout, so a directory whose layout epoch has changed is listed in full.
Result<std::vector<std::string>> SnapshotPair::changed_names(const SnapshotObject& before, const SnapshotObject& after,
                                                             ProgressCounter& steps) const {
  if (before.record.epoch != after.record.epoch) return compare_listings(*this, before, after, steps);
  const auto bricks = changed.find(before.id());
  if (bricks == changed.end()) return std::vector<std::string>();
  const auto lists = older.read_all(bricks->second, [&](SubvolumeId brick) {
    std::vector<std::string> list;
    wire::SnapshotReadBody body{
        .query = wire::SnapshotQuery::kNames, .until = newer.snapshot().number, .dir = before.id()};
    std::string last;
    const auto read = read_change_pages(*this, brick, body, last, [&](std::span<const std::byte> page) {
      for (const std::string_view name : wire::split_texts(page)) last = list.emplace_back(name);
      return Result<void>();
    });
    return read.map([&] { return std::move(list); });
  });
  if (!lists) return fail(lists.error());
  std::set<std::string> names;
  for (const auto& list : *lists) names.insert(list.begin(), list.end());
  return std::vector(names.begin(), names.end());
}

Result<std::vector<wire::Range>> SnapshotPair::changed_ranges(const SnapshotObject& file, const Id& id,
                                                              SubvolumeId brick, uint64_t size, bool is_live) const {
  const uint64_t common = std::min(file.attr.size, size), longer = std::max(file.attr.size, size);
  if (id != file.id() || brick != file.brick || common == 0) return std::vector{wire::Range{0, longer}};
  std::vector<wire::Range> ranges;
  wire::SnapshotReadBody body{
      .query = wire::SnapshotQuery::kChangedRanges, .until = is_live ? 0 : newer.snapshot().number, .object = {id, {}}};
  const auto read = read_change_pages(*this, brick, body, {}, [&](std::span<const std::byte> page) -> Result<void> {
    const auto listed = wire::parse_array<wire::Range>(page);
    if (!listed) return fail(listed.error());
    for (const wire::Range& range : *listed)
      if (range.offset < common) ranges.push_back({range.offset, std::min(range.size, common - range.offset)});
    body.offset = listed->back().offset + listed->back().size;
    return {};
  });
  if (!read) return fail(read.error());
  ranges.push_back({common, longer - common});
  return ranges;
}

Result<uint64_t> SnapshotPair::differing_bytes(const SnapshotObject& old_file, const SnapshotObject& new_file,
                                               uint64_t enough, ProgressCounter& steps) const {
  const auto ranges = changed_ranges(old_file, new_file.id(), new_file.brick, new_file.attr.size);
  if (!ranges) return fail(ranges.error());
  uint64_t bytes = 0;
  const auto next_data = [&](uint64_t offset) -> Result<uint64_t> {
    if (bytes >= enough) return UINT64_MAX;
    const auto in_old = next_data_of(older, old_file, offset);
    if (!in_old || *in_old == offset) return in_old;
    return next_data_of(newer, new_file, offset).map([&](uint64_t in_new) { return std::min(*in_old, in_new); });
  };
  const auto compared = for_each_chunk(*ranges, next_data, [&](wire::Range chunk) -> Result<void> {
    if (chunk.offset >= std::min(old_file.attr.size, new_file.attr.size)) {
      bytes += chunk.size;
      return steps.advance(0);
    }
    const auto before = read_chunk(older, old_file, chunk), after = read_chunk(newer, new_file, chunk);
    if (!before || !after) return fail(before ? after.error() : before.error());
    if (std::memcmp(before->data(), after->data(), chunk.size) != 0) bytes += chunk.size;
    return steps.advance(0);
  });
  if (!compared) return fail(compared.error());
  return bytes;
}

Result<bool> SnapshotPair::differ(const SnapshotObject& old_one, const SnapshotObject& new_one,
                                  ProgressCounter& steps) const {
  if (old_one.id() == new_one.id() && !changed.contains(old_one.id())) return false;
  const wire::Attr &before = old_one.attr, &after = new_one.attr;
  if (before.mode != after.mode || before.uid != after.uid || before.gid != after.gid || before.rdev != after.rdev)
    return true;
  if (!old_one.is_directory() && (before.size != after.size || !have_same_mtime(before, after))) return true;
  const auto in_xattrs = are_unequal(older.xattrs(old_one, kAsRoot), newer.xattrs(new_one, kAsRoot));
  if (!in_xattrs || *in_xattrs) return in_xattrs;
  if (old_one.type == wire::ObjectType::kSymlink)
    return are_unequal(older.readlink(old_one, kAsRoot), newer.readlink(new_one, kAsRoot));
  if (old_one.type != wire::ObjectType::kFile) return false;
  return differing_bytes(old_one, new_one, 1, steps).map([](uint64_t bytes) { return bytes > 0; });
}

Result<std::optional<StatById>> stat_by_id(const SnapshotReader& reader, const Id& id,
                                           const std::vector<SubvolumeId>& bricks, uint32_t until,
                                           const wire::Handle& handle) {
  for (const SubvolumeId brick : bricks) {
    if (brick > reader.snapshot().last_ordinal) continue;
    const auto reply =
        reader.ask(brick, {.query = wire::SnapshotQuery::kStat, .until = until, .object = {id, handle}}, {}, kAsRoot);
    if (!reply && reply.error().code == ENOENT) continue;
    if (!reply) return fail(reply.error());
    const auto entry = reply->body<wire::SnapshotEntry>();
    if (!entry) return fail(entry.error());
    return StatById{*entry, reply->name, brick};
  }
  return std::nullopt;
}

Result<void> for_each_chunk(const std::vector<wire::Range>& ranges,
                            const std::function<Result<uint64_t>(uint64_t offset)>& next_data,
                            const std::function<Result<void>(wire::Range)>& visit) {
  for (const wire::Range& range : ranges) {
    const uint64_t end = range.offset + range.size;
    for (uint64_t offset = range.offset; offset < end;) {
      const auto data = next_data(offset);
      if (!data) return fail(data.error());
      if (*data >= end) break;
      offset = std::min(end, (*data / kSnapshotChunkBytes + 1) * kSnapshotChunkBytes);
      if (auto visited = visit({*data, offset - *data}); !visited) return visited;
    }
  }
  return {};
}

Result<uint64_t> next_data_of(const SnapshotReader& reader, const SnapshotObject& file, uint64_t offset) {
  if (offset >= file.attr.size) return UINT64_MAX;
  return reader.next_data(file, offset, kAsRoot).map([&](uint64_t data) {
    return data < file.attr.size ? std::max(data, offset) : UINT64_MAX;
  });
}

Result<std::vector<std::byte>> read_chunk(const SnapshotReader& reader, const SnapshotObject& file, wire::Range chunk) {
  std::vector<std::byte> data(chunk.size);
  if (const auto read = reader.read(file, chunk.offset, data, kAsRoot); !read) return fail(read.error());
  return data;
}

}  // namespace voldfs::dht
