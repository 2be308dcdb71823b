#include "brick/store/disk/state/map_document.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <tuple>

#include "brick/base/config/replica_json.h"
#include "brick/base/config/volume_options.h"
#include "brick/base/text/json_input.h"
#include "brick/base/text/user_text.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/wire/types.h"

namespace voldfs::store {
namespace {

using nlohmann::json;

Id id_of(const json& value) {
  auto id = Id::parse(value.get<std::string>());
  if (!id) throw BadField(quote_for_message(value.get<std::string>()) + " is not an id");
  return *id;
}

Id id_at(const json& object, const char* key) {
  auto found = object.find(key);
  return found == object.end() || found->is_null() ? Id{} : id_of(*found);
}

MapDocument::Brick brick_of(const json& entry) {
  MapDocument::Brick brick;
  brick.id = id_at(entry, "id");
  const auto ordinal = entry.at("ordinal").get<uint32_t>();
  if (ordinal == 0 || ordinal > wire::kOrdinalMax) throw BadField("a brick's ordinal is not between 1 and 1023");
  brick.ordinal = static_cast<uint16_t>(ordinal);
  brick.path = entry.value("path", "");
  brick.generation = entry.value("generation", 0U);
  if (const auto host = entry.find("host"); host != entry.end() && host->is_string())
    brick.host = host->get<std::string>();
  brick.is_gone = entry.contains("state") && entry.at("state") == "gone";
  if (entry.contains("replicas")) {
    auto replicas = parse_replicas(entry.at("replicas"));
    if (!replicas) throw BadField(replicas.error());
    brick.replicas = std::move(*replicas);
  }
  brick.set_version = entry.value("set_version", 0U);
  return brick;
}

// Needs the bricks. A map of one layout is taken without a look into it.
void read_layouts(const json& root, MapDocument& map) {
  map.first_bricks = map.bricks;
  const auto layouts = root.find("layouts");
  if (layouts == root.end() || !layouts->is_array() || layouts->size() < 2) return;
  for (const json& layout : *layouts) map.layouts.push_back(layout.dump());
  const json& targets = layouts->front().at("targets");
  std::erase_if(map.first_bricks, [&](const MapDocument::Brick& brick) {
    return std::none_of(targets.begin(), targets.end(),
                        [&](const json& target) { return target.at("ordinal") == brick.ordinal; });
  });
  if (map.first_bricks.empty()) throw BadField("the first layout has no brick");
}

MapDocument::Moves moves_of(const json& root) {
  MapDocument::Moves moves;
  if (!root.contains("requires")) return moves;
  for (const json& feature : root.at("requires")) {
    if (feature == "moves") moves.are_on = true;
    else if (feature != kRequiresReplicas) throw BadField("it requires a newer voldfs");
  }
  if (!moves.are_on) return moves;
  moves.are_running = root.at("task").value("running", true);
  for (const json& layout : root.at("layouts")) moves.newest_epoch = layout.at("epoch").get<uint32_t>();
  for (const json& entry : root.at("bricks"))
    if (entry.value("state", "active") != "active") moves.leaving.add(brick_of(entry).ordinal);
  return moves;
}

MapDocument document_of(const json& root) {
  MapDocument map;
  const json& volume = root.at("volume");
  map.volume = id_at(volume, "id");
  map.name = volume.value("name", "");
  map.incarnation = id_at(root, "incarnation");
  if (const Id parent = id_at(root, "parent_incarnation"); !parent.is_none()) map.ancestors.push_back(parent);
  if (auto ancestors = root.find("ancestors"); ancestors != root.end()) {
    for (const json& entry : *ancestors) map.ancestors.push_back(id_of(entry));
  }
  map.version = root.at("version").get<uint64_t>();
  map.is_started = root.value("started", true);
  map.root_home = root.at("root_home").get<uint16_t>();
  for (const json& entry : root.at("bricks")) map.bricks.push_back(brick_of(entry));
  std::sort(map.bricks.begin(), map.bricks.end(), [](const auto& a, const auto& b) { return a.ordinal < b.ordinal; });
  read_layouts(root, map);
  map.moves = moves_of(root);
  auto quotas = QuotaTable::of_map(root);
  if (!quotas) throw BadField(quotas.error());
  map.quotas = std::make_shared<QuotaTable>(std::move(*quotas));
  auto keys = KeyList::of_map(root);
  if (!keys) throw BadField(keys.error());
  map.keys = std::move(*keys);
  if (auto options = root.find("options"); options != root.end()) {
    for (const auto& [key, value] : options->items()) map.options[key] = value.get<std::string>();
  }
  if (map.volume.is_none()) throw BadField("there is no volume id");
  return map;
}

}  // namespace

Explained<MapDocument> MapDocument::parse(std::string_view text) {
  // A new map is limited where it is read or received. Earlier releases stored a map file of any size that fits here.
  constexpr JsonLimits kStoredMapJson{kSmallFileMax, kSmallJson.depth_max, kSmallJson.values_max};
  const auto root = parse_json(text, kStoredMapJson, "The volume map");
  if (!root) return explain(root.error());
  try {
    MapDocument map = document_of(*root);
    map.text = text;
    return map;
  } catch (const std::exception& error) {
    return explain("The volume map cannot be used: " + cause_of(error) + ".");
  }
}

MapOrder MapDocument::order_of(const MapDocument& found) const {
  const MapOrder order = compare_maps(age(), found.age());
  const std::tuple has(quotas->was_ever_enabled(), quotas->nests, keys.was_ever_used());
  const std::tuple gets(found.quotas->was_ever_enabled(), found.quotas->nests, found.keys.was_ever_used());
  if (order == MapOrder::kSame && has < gets) return MapOrder::kNewer;
  if (order == MapOrder::kNewer && gets < has && incarnation == found.incarnation) return MapOrder::kOlder;
  return order;
}

bool MapDocument::is_growth_kept_by(const MapDocument& later) const {
  if (moves.are_on && !later.moves.are_on) return false;
  if (kHasSnapshotsOption.in(options) && !kHasSnapshotsOption.in(later.options)) return false;
  if (!keys.is_kept_by(later.keys)) return false;
  const auto has_lost_generation = [&](const Brick& each) {
    const Brick* same = later.brick(each.id);
    return same != nullptr && (same->generation < each.generation || same->set_version < each.set_version);
  };
  if (std::ranges::any_of(bricks, has_lost_generation)) return false;
  if (layouts.empty()) return true;
  return std::ranges::find(later.layouts, layouts.back()) != later.layouts.end() &&
         std::ranges::all_of(bricks, [&](const Brick& each) { return later.brick(each.id) != nullptr; });
}

const ReplicaEntry* MapDocument::Brick::replica(const Id& map_or_voter_id) const {
  const auto found = std::ranges::find_if(
      replicas, [&](const ReplicaEntry& each) { return is_same_replica(each.id, map_or_voter_id); });
  return found == replicas.end() ? nullptr : &*found;
}

const MapDocument::Brick* MapDocument::brick(const Id& id) const {
  auto found = std::find_if(bricks.begin(), bricks.end(), [&](const Brick& brick) { return brick.id == id; });
  return found == bricks.end() ? nullptr : &*found;
}

}  // namespace voldfs::store
