#include "brick/store/past/record_index.h"

#include <sys/stat.h>
#include <xxhash.h>

#include <algorithm>
#include <iterator>

#include "brick/base/disk/listing.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/past/records.h"

namespace voldfs::store::past {
namespace {

constexpr size_t kTableOverheadBytes = 192;
// One table may take this fraction (1/4) of the memory. Beyond that, its older layers are part of every answer.
constexpr size_t kTableShare = 4;
// If a file has at most this many state records, each request reads them again. Otherwise there would be a table for
// every file that has ever changed.
constexpr size_t kUnindexedStatesMax = 2;

uint64_t hash_of_name(std::string_view name) { return XXH3_64bits(name.data(), name.size()) | 1; }

Id lock_of_table(std::string_view path) {
  const XXH128_hash_t hash = XXH3_128bits(path.data(), path.size());
  return Id::from_bytes(&hash);
}

std::string_view within_layer(std::string_view path) { return path.substr(path.find('/', sizeof kFolder)); }

LayerNumbers numbers_from(uint32_t first, const LayerNumbers& all) {
  return {std::ranges::lower_bound(all, first), all.end()};
}

}  // namespace

LayerNumbers union_of(const LayerNumbers& a, const LayerNumbers& b) {
  LayerNumbers both;
  std::ranges::set_union(a, b, std::back_inserter(both));
  return both;
}

Result<LayerNumbers> RecordIndex::layers_with(uint32_t first, std::string_view path) {
  const std::string_view within = within_layer(path);
  return sealed_with(first, within).map([&](const LayerNumbers& found) { return with_unlisted(found, first, within); });
}

Result<LayerNumbers> RecordIndex::layers_with_size_below(uint32_t first, std::string_view path, uint64_t size) {
  const Query query{Kind::kSizes, within_layer(path), 1, size};
  return look_up(first, query).map([&](const Answer& found) { return with_unlisted(found.layers, first, query.path); });
}

Result<LayerNumbers> RecordIndex::each_name(uint32_t first, uint32_t limit, std::string_view path,
                                            const std::function<void(std::string_view)>& take) {
  const Query query{Kind::kNames, within_layer(path)};
  const auto found = look_up(first, query);
  if (!found) return fail(found.error());
  if (const auto& table = found->table)
    for (const Row& row : table->rows)
      if (row.value != kAlways && row.layer >= first && row.layer < limit) take(&table->names.at(row.name));
  return with_unlisted(found->layers, first, query.path);
}

bool RecordIndex::add(uint32_t layer, std::string_view path) {
  if (!std::ranges::binary_search(sealed_, layer)) return true;
  const MutexLock lock(mutex_);
  for (std::string_view part = within_layer(path); !part.empty(); part = part.substr(0, part.rfind('/')))
    added_.insert({hash_of_name(part), layer});
  return added_.size() <= limits_.added_max;
}

LayerNumbers RecordIndex::with_unlisted(const LayerNumbers& listed, uint32_t first, std::string_view path) const {
  const uint64_t hash = hash_of_name(path);
  LayerNumbers added;
  MutexLock lock(mutex_);
  for (auto row = added_.lower_bound({hash, first}); row != added_.end() && row->value == hash; ++row)
    added.push_back(row->layer);
  lock.unlock();
  return union_of(listed, union_of(added, numbers_from(first, unsealed_)));
}

size_t RecordIndex::bytes() const {
  const MutexLock lock(mutex_);
  return bytes_;
}

// NOLINTNEXTLINE(misc-no-recursion): once for each part of the path
Result<LayerNumbers> RecordIndex::sealed_with(uint32_t first, std::string_view path) {
  if (path.empty() || sealed_.empty() || sealed_.back() < first) return numbers_from(first, sealed_);
  const size_t slash = path.rfind('/');
  const uint64_t hash = hash_of_name(path.substr(slash + 1));
  return look_up(first, {Kind::kNames, path.substr(0, slash), hash, hash}).map([](Answer found) {
    return std::move(found.layers);
  });
}

void RecordIndex::Table::add_layers(uint64_t value_min, uint64_t value_max, uint32_t from, LayerNumbers& layers) const {
  for (auto row = std::ranges::lower_bound(rows, Row{value_min, from}); row != rows.end() && row->value <= value_max;
       ++row)
    if (row->layer >= from) layers.push_back(row->layer);
}

// NOLINTNEXTLINE(misc-no-recursion): as above
Result<RecordIndex::Answer> RecordIndex::look_up(uint32_t first, const Query& query) {
  Answer answer{.table = find(query)};
  auto& [layers, table] = answer;
  if (!table || first < table->first) {
    auto candidates = sealed_with(first, query.path);
    if (!candidates) return fail(candidates.error());
    layers = std::move(*candidates);
    if (!table && layers.size() <= (query.kind == Kind::kSizes ? kUnindexedStatesMax : 0)) return answer;
    const IdLocks::Guard only_reader(extending_, {lock_of_table(query.path)});
    table = find(query);
    if (!table) table = std::make_shared<const Table>();
    layers.erase(std::ranges::lower_bound(layers, table->first), layers.end());
    if (first < table->first && table->bytes() < limits_.bytes_max / kTableShare) {
      auto longer = extend(*table, first, query, layers);
      if (!longer) return fail(longer.error());
      table = std::make_shared<const Table>(std::move(*longer));
      store(query, table);
    }
  }
  table->add_layers(kAlways, kAlways, first, layers);
  table->add_layers(query.value_min, query.value_max, first, layers);
  std::ranges::sort(layers);
  layers.erase(std::unique(layers.begin(), layers.end()), layers.end());
  return answer;
}

// Returns a copy of `table` that also covers the newest layers of `unread`, and removes those layers from `unread`.
Result<RecordIndex::Table> RecordIndex::extend(const Table& table, uint32_t first, const Query& query,
                                               LayerNumbers& unread) const {
  Table added{.names = table.names};
  for (size_t listed = 0; !unread.empty() && listed < limits_.listed_max; unread.pop_back()) {
    const size_t rows_before = added.rows.size(), names_before = added.names.size();
    if (query.kind == Kind::kSizes) add_size(unread.back(), query.path, added);
    else if (auto read = add_names(unread.back(), query.path, added); !read) return fail(read.error());
    listed += added.rows.size() - rows_before;
    if (added.rows.size() - rows_before <= limits_.listed_max) continue;
    added.rows.resize(rows_before), added.names.resize(names_before);
    added.rows.push_back({kAlways, unread.back()});
  }
  std::ranges::sort(added.rows);
  Table longer{.first = unread.empty() ? first : unread.back() + 1, .names = added.names};
  longer.rows.reserve(table.rows.size() + added.rows.size());
  std::ranges::merge(table.rows, added.rows, std::back_inserter(longer.rows));
  return longer;
}

// Here and in add_size(), a layer that cannot be read becomes part of every answer. The request that needs the layer
// then encounters the error itself.
Result<void> RecordIndex::add_names(uint32_t layer, std::string_view folder, Table& table) const {
  std::string path = layer_path(layer).append(folder);
  const bool stores_names = folder.ends_with(".names");
  const size_t rows_max = table.rows.size() + limits_.listed_max;
  const auto listed = each_entry(dot_, path.c_str(), [&](const dirent& entry) {
    table.rows.push_back({hash_of_name(entry.d_name), layer, static_cast<uint32_t>(table.names.size())});
    if (stores_names) table.names.append(entry.d_name).push_back('\0');
    return table.rows.size() <= rows_max;
  });
  if (!listed && listed.error().code != ENOENT) table.rows.push_back({kAlways, layer});
  // If another program has removed the folder, only the verification of a parent folder can detect that.
  for (; path != kFolder; path.resize(path.rfind('/')))
    if (auto verified = disk().vouch(dot_, path.c_str(), nullptr); !verified || listed) return verified;
  return {};
}

void RecordIndex::add_size(uint32_t layer, std::string_view state, Table& table) const {
  const auto value = read_value(dot_, layer_path(layer).append(state));
  // A marker fails to decode, and so matches every query.
  const auto saved = value && *value ? InodeState::decode(**value) : fail(ENOENT);
  if (!saved) table.rows.push_back({kAlways, layer});
  else if (S_ISREG(saved->attr.mode)) table.rows.push_back({saved->attr.size + 1, layer});
}

std::shared_ptr<const RecordIndex::Table> RecordIndex::find(const Query& query) const {
  const std::pair key(query.kind, std::string(query.path));
  const MutexLock lock(mutex_);
  const auto found = tables_.find(key);
  return found != tables_.end() ? found->second : nullptr;
}

void RecordIndex::store(const Query& query, std::shared_ptr<const Table> table) {
  std::pair key(query.kind, std::string(query.path));
  const auto bytes_of = [&](const Table& of) { return kTableOverheadBytes + query.path.size() + of.bytes(); };
  const MutexLock lock(mutex_);
  if (const auto former = tables_.extract(key)) bytes_ -= bytes_of(*former.mapped());
  if (bytes_ + bytes_of(*table) > limits_.bytes_max) tables_.clear(), bytes_ = 0;
  bytes_ += bytes_of(*table);
  tables_.emplace(std::move(key), std::move(table));
}

}  // namespace voldfs::store::past
