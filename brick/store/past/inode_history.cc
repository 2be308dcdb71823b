#include "brick/store/past/inode_history.h"

#include <utility>

#include "brick/base/disk/exists_at.h"

namespace voldfs::store::past {

Result<const InodeHistory::Records*> InodeHistory::read(uint32_t layer) {
  if (const auto known = layers_.find(layer); known != layers_.end()) return &known->second;
  const std::string bucket = bucket_path(layer, key_.id.bytes[0]);
  if (auto verified = disk().vouch(dot_, bucket.c_str(), nullptr); !verified) return fail(verified.error());
  const RecordPaths paths(layer, key_);
  const auto value = read_value(dot_, paths.state());
  const auto is_retained = value ? exists_at(dot_, paths.retained_inode().c_str()) : fail(value.error());
  if (!is_retained) return fail(is_retained.error());
  const std::optional<Bytes>& bytes = *value;
  if (!bytes && !*is_retained)  // Another program may have removed the whole bucket.
    if (auto verified = disk().vouch(dot_, layer_path(layer).c_str(), nullptr); !verified)
      return fail(verified.error());
  const bool is_new = bytes && bytes->empty();
  if (is_new && is_fenced(dot_, paths.state().c_str())) return fail(EIO);
  Records records{.end = {*is_retained || is_new, *is_retained && !is_new, layer}};
  if (bytes && !is_new) {
    auto state = InodeState::decode(*bytes);
    if (!state) return fail(state.error());
    records.change = Change{paths, std::move(*state)};
  }
  return &layers_.emplace(layer, std::move(records)).first->second;
}

// Returns the layers that may have one of `paths`, and those in which the inode may have been removed.
Result<LayerNumbers> InodeHistory::layers_with(uint32_t first, const std::vector<std::string>& paths) const {
  auto all = index_->layers_with(first, paths_.retained_inode());
  for (auto path = paths.begin(); all && path != paths.end(); ++path)
    all = index_->layers_with(first, *path).map([&](const LayerNumbers& more) { return union_of(*all, more); });
  return all;
}

Result<LayerNumbers> InodeHistory::layers_passing(uint32_t first, const Filter& filter) const {
  const auto shorter = index_->layers_with_size_below(first, paths_.state(), filter.size);
  if (!shorter) return fail(shorter.error());
  return layers_with(first, filter.paths).map([&](const LayerNumbers& some) { return union_of(some, *shorter); });
}

// A caller that wants the first change often needs no other. So the index is asked about the others only after the
// first one has been visited.
Result<std::optional<InodeHistory::EndOfLife>> InodeHistory::each_change(const Filter& filter, const Visit& visit) {
  auto layers = filter.includes_first ? layers_with(snapshot_, {paths_.state()}) : layers_passing(snapshot_, filter);
  bool is_filtered = !filter.includes_first;
  for (size_t next = 0; layers && next < layers->size();) {
    const uint32_t layer = (*layers)[next++];
    const auto records = read(layer);
    if (!records) return fail(records.error());
    const auto& [change, end] = **records;
    const auto stops = change ? visit(*change) : false;
    if (!stops) return fail(stops.error());
    if (*stops) return std::nullopt;
    if (end.has_ended) return end;
    if (!change || std::exchange(is_filtered, true)) continue;
    layers = layers_passing(layer + 1, filter);
    next = 0;
  }
  if (!layers) return fail(layers.error());
  return EndOfLife{};
}

Result<const InodeState*> InodeHistory::state() {
  const InodeState* first = nullptr;
  const auto take = [&](const Change& change) {
    first = &change.state;
    return true;
  };
  return each_change({.includes_first = true}, take).map([&](const std::optional<EndOfLife>&) { return first; });
}

Result<InodeHistory::EndOfLife> InodeHistory::end() {
  return each_change({}, [](const Change&) { return false; }).map([](const std::optional<EndOfLife>& found) {
    return found.value_or(EndOfLife{});
  });
}

}  // namespace voldfs::store::past
