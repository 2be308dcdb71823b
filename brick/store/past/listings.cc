#include "brick/store/past/listings.h"

#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/past/record_index.h"
#include "brick/store/past/records.h"

namespace voldfs::store::past {
namespace {

constexpr size_t kPageItemsMax = 16'384;

// Visits the layers below `limit` that `choose` finds in the index, the newest first. If the index is replaced in the
// meantime, a merge may have moved records to another layer, so all layers from `first` on are visited as well.
Result<void> each_layer(Past& past, uint32_t first, uint32_t limit,
                        const std::function<Result<LayerNumbers>(RecordIndex&)>& choose,
                        const std::function<Result<void>(uint32_t layer)>& visit) {
  const auto index = past.layers.index();
  const auto some = choose(*index);
  if (!some) return fail(some.error());
  Result<void> done;
  for (auto layer = some->rbegin(); done && layer != some->rend(); ++layer)
    if (*layer < limit) done = visit(*layer);
  if (past.layers.index() == index) return done;
  const auto set = past.layers.current();
  const LayerSpan all = set->between(first, limit);
  for (auto layer = all.rbegin(); done && layer != all.rend(); ++layer) done = visit((*layer)->number);
  return done;
}

Result<void> each_layer_with(Past& past, uint32_t first, uint32_t limit, const std::string& path,
                             const std::function<Result<void>(uint32_t layer)>& visit) {
  return each_layer(
      past, first, limit, [&](RecordIndex& index) { return index.layers_with(first, path); }, visit);
}

Result<void> each_name(int dir, const std::string& folder, const std::function<void(std::string_view)>& take) {
  if (auto verified = disk().vouch(dir, folder.c_str(), nullptr); !verified) return verified;
  return unless_absent(each_entry(dir, folder.c_str(), [&](const dirent& entry) {
    take(entry.d_name);
    return true;
  }));
}

// Returns the offset from which the records do not tell what changed between the two snapshots. It is 0 if the brick
// was added or the inode was created or moved in between. Otherwise it is the smallest size that the file had, or
// UINT64_MAX if no size was saved.
Result<uint64_t> recorded_below(Past& past, const wire::SnapshotReadBody& query, const RecordKey& key) {
  if (query.until == 0 || past.layers.current()->between(query.snapshot, query.snapshot + 1).empty()) return 0;
  const auto index = past.layers.index();
  const RecordPaths first(query.snapshot, key);
  const auto changed = index->layers_with(query.snapshot, first.state());
  const auto removed = changed ? index->layers_with(query.snapshot, first.retained_inode()) : changed;
  if (!removed) return fail(removed.error());
  uint64_t limit = UINT64_MAX;
  for (const uint32_t layer : union_of(*changed, *removed)) {
    if (layer >= query.until) break;
    const RecordPaths paths(layer, key);
    const auto value = read_value(past.dot, paths.state());
    const auto is_retained = value ? exists_at(past.dot, paths.retained_inode().c_str()) : fail(value.error());
    if (!is_retained) return fail(is_retained.error());
    const bool may_be_back = *is_retained && find_id(past.dot, paths.retained_inode().c_str()) != kRemovedId;
    if (may_be_back || (*value && (*value)->empty())) return 0;
    if (!*value) continue;
    const auto state = InodeState::decode(**value);
    const auto truncated_at = state ? read_truncation_offset(past.dot, paths) : fail(state.error());
    if (!truncated_at) return truncated_at;
    if (S_ISREG(state->attr.mode)) limit = std::min({limit, state->attr.size, *truncated_at});
  }
  return limit;
}

}  // namespace

Result<Page<std::set<std::string>>> list_names(Past& past, Directories& directories,
                                               const wire::SnapshotReadBody& query, std::string_view after) {
  Page<std::set<std::string>> page;
  size_t bytes = 0;
  const auto take = [&](std::string_view name) {
    if (name <= after || (page.has_more && name > *page.items.rbegin()) || !page.items.emplace(name).second) return;
    for (bytes += name.size() + 1; bytes > wire::kDataMax; page.has_more = true)
      bytes -= page.items.extract(std::prev(page.items.end())).value().size() + 1;
  };
  const RecordKey key = RecordKey::directory(query.dir);
  const auto recorded = past.ids.read(query.dir, [&] { return recorded_below(past, query, key); });
  if (!recorded) return fail(recorded.error());
  const bool lists_all = *recorded == 0;
  Result<void> done;
  if (const auto live = lists_all ? directories.find(query.dir) : DirectoryPtr(); live && *live)
    done = each_name((*live)->fd(), ".", take);
  else if (!live && live.error().is_errno()) done = fail(live.error());
  const uint32_t limit = lists_all ? UINT32_MAX : query.until;
  const auto take_indexed = [&](RecordIndex& index) {
    return index.each_name(query.snapshot, limit, RecordPaths(0, key).names(), take);
  };
  const auto take_layer = [&](uint32_t layer) { return each_name(past.dot, RecordPaths(layer, key).names(), take); };
  if (done) done = each_layer(past, query.snapshot, limit, take_indexed, take_layer);
  for (const uint32_t layer : {query.snapshot, query.until})
    if (done) done = each_name(past.dot, RecordPaths(layer, key).pending_renames(), take);
  return done.map([&] { return std::move(page); });
}

Result<Page<std::set<Id>>> list_changes(Past& past, const wire::SnapshotReadBody& query) {
  Page<std::set<Id>> page;
  const Id& after = query.object.id;
  for (unsigned bucket = after.bytes[0]; bucket <= UINT8_MAX && !page.has_more; ++bucket) {
    const auto first_byte = static_cast<uint8_t>(bucket);
    const auto list_bucket = [&](uint32_t layer) {
      const auto take = [&](std::string_view name) {
        const auto id = id_of_record(name);
        if (!id || *id <= after || (layer == query.until && !name.ends_with(RecordPaths::kPendingRenamesSuffix)))
          return;
        page.items.insert(*id);
        if (page.items.size() > kPageItemsMax) page.items.erase(std::prev(page.items.end())), page.has_more = true;
      };
      return each_name(past.dot, bucket_path(layer, first_byte), take);
    };
    const auto listed = each_layer_with(past, query.snapshot, query.until + 1, bucket_path(0, first_byte), list_bucket);
    if (!listed) return fail(listed.error());
  }
  return page;
}

Result<Page<std::vector<wire::Range>>> list_changed_ranges(Past& past, const wire::SnapshotReadBody& query) {
  const RecordKey key = RecordKey::file(query.object.id);
  std::set<uint64_t> chunks;
  const auto add_chunks = [&](uint32_t layer) {
    return list_chunks(past.dot, {layer, key}, query.offset / kChunkBytes, kPageItemsMax + 1)
        .map([&](const auto& more) {
          chunks.insert(more.begin(), more.end());
          while (chunks.size() > kPageItemsMax + 1) chunks.erase(std::prev(chunks.end()));
        });
  };
  if (auto listed = each_layer_with(past, query.snapshot, query.until, RecordPaths(0, key).state(), add_chunks);
      !listed)
    return fail(listed.error());
  const auto limit = past.ids.read(key.id, [&] { return recorded_below(past, query, key); });
  if (!limit) return fail(limit.error());
  std::erase_if(chunks, [&](uint64_t chunk) { return chunk * kChunkBytes >= *limit; });
  Page<std::vector<wire::Range>> page{.has_more = chunks.size() > kPageItemsMax};
  const auto add = [&](uint64_t begin, uint64_t end) {
    if (page.items.empty() || page.items.back().offset + page.items.back().size < begin)
      page.items.push_back({std::max(begin, query.offset), 0});
    page.items.back().size = end - page.items.back().offset;
  };
  for (const uint64_t chunk : chunks) add(chunk * kChunkBytes, (chunk + 1) * kChunkBytes);
  if (!page.has_more && std::max(*limit, query.offset) < INT64_MAX) add(*limit, INT64_MAX);
  return page;
}

}  // namespace voldfs::store::past
