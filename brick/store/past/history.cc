#include "brick/store/past/history.h"

#include <utility>

#include "brick/base/disk/exists_at.h"

namespace voldfs::store::past {

Result<const History::Records*> History::read(uint32_t layer) {
  if (const auto known = layers_.find(layer); known != layers_.end()) return &known->second;
  const std::string bucket = bucket_path(layer, key_.id.bytes[0]);
  if (auto vouched = disk().vouch(dot_, bucket.c_str(), nullptr); !vouched) return fail(vouched.error());
  const RecordPaths paths(layer, key_);
  const auto value = read_value(dot_, paths.state());
  const auto is_gone = value ? exists_at(dot_, paths.gone().c_str()) : fail(value.error());
  if (!is_gone) return fail(is_gone.error());
  const std::optional<Bytes>& bytes = *value;
  if (!bytes && !*is_gone)  // Another program may have removed the whole bucket.
    if (auto vouched = disk().vouch(dot_, layer_path(layer).c_str(), nullptr); !vouched) return fail(vouched.error());
  const bool is_new = bytes && bytes->empty();
  if (is_new && is_withheld(dot_, paths.state().c_str())) return fail(EIO);
  Records records{.end = {*is_gone || is_new, *is_gone && !is_new, layer}};
  if (bytes && !is_new) {
    auto state = State::decode(*bytes);
    if (!state) return fail(state.error());
    records.change = Change{paths, std::move(*state)};
  }
  return &layers_.emplace(layer, std::move(records)).first->second;
}

// Also those in which the inode may have been removed.
Result<LayerNumbers> History::layers_with(uint32_t first, const std::vector<std::string>& paths) const {
  auto all = index_->layers_with(first, paths_.gone());
  for (auto path = paths.begin(); all && path != paths.end(); ++path)
    all = index_->layers_with(first, *path).map([&](const LayerNumbers& more) { return union_of(*all, more); });
  return all;
}

Result<LayerNumbers> History::layers_passing(uint32_t first, const Filter& filter) const {
  const auto shorter = index_->layers_with_size_below(first, paths_.state(), filter.size);
  if (!shorter) return fail(shorter.error());
  return layers_with(first, filter.paths).map([&](const LayerNumbers& some) { return union_of(some, *shorter); });
}

// If the first change is wanted, it is often enough. So the index is asked about the others only after that.
Result<std::optional<History::End>> History::each_change(const Filter& filter, const Visit& visit) {
  auto layers = filter.has_first ? layers_with(snapshot_, {paths_.state()}) : layers_passing(snapshot_, filter);
  bool is_filtered = !filter.has_first;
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
  return End{};
}

Result<const State*> History::state() {
  const State* first = nullptr;
  const auto take = [&](const Change& change) {
    first = &change.state;
    return true;
  };
  return each_change({.has_first = true}, take).map([&](const std::optional<End>&) { return first; });
}

Result<History::End> History::end() {
  return each_change({}, [](const Change&) { return false; }).map([](const std::optional<End>& found) {
    return found.value_or(End{});
  });
}

}  // namespace voldfs::store::past
