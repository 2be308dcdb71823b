#include "brick/base/status/status.h"

#include <array>

#include "brick/base/text/json_input.h"

namespace voldfs::status {
namespace {

constexpr std::array kTaskWords{"in progress", "not started", "completed", "stopped", "down"};
// Fields, and their keys on the wire.
constexpr std::pair<const char*, const char*> kWireKeys[] = {{"since", "started"},
                                                             {"total_bytes", "bytes_total"},
                                                             {"free_bytes", "bytes_available"},
                                                             {"total_inodes", "inodes_total"},
                                                             {"free_inodes", "inodes_free"},
                                                             {"rotation_ends", "previous_secret_until"}};

void rename_key(Json& object, const char* from, const char* to) {
  if (object.contains(from)) object[to] = std::move(object[from]);
  object.erase(from);
}

}  // namespace

template Json written(const Brick&);
template bool read_value(const Json&, Brick&);
void to_json(Json& json, const Bricks& bricks) { json = written(bricks); }
void from_json(const Json& json, Bricks& bricks) { read_value(json, bricks = {}); }

const char* to_string(TaskState state) { return kTaskWords.at(static_cast<size_t>(state)); }

void from_json(const Json& json, TaskState& state) {
  const auto* const found = std::find(kTaskWords.begin(), kTaskWords.end(), json);
  state = static_cast<TaskState>(found == kTaskWords.end() ? 0 : found - kTaskWords.begin());
}

Peer Replica::peer(const Id& replica) const {
  const auto found = std::ranges::find(*peers, replica, &Peer::id);
  return found == peers->end() ? Peer{} : *found;
}

const Brick& Brick::silent(bool is_unsure) {
  static const Brick down, unknown{.unsure = true};
  return is_unsure ? unknown : down;
}

std::string Brick::to_wire() const {
  Json json = written(*this);
  for (const auto& [field, key] : kWireKeys) rename_key(json, field, key);
  if (pinned_files.has_value()) json["descriptors"]["pinned"] = *pinned_files;
  for (const char* key : {"online", "pinned_files"}) json.erase(key);
  return dump_json(json);
}

Brick Brick::from_wire(std::string_view text) {
  Json json = parse_json_or_null(text, kSmallJson);
  if (!json.is_object()) return silent(true);
  for (const auto& [field, key] : kWireKeys) rename_key(json, key, field);
  if (const Json::json_pointer pinned("/descriptors/pinned"); json.contains(pinned))
    json["pinned_files"] = json[pinned];
  json["online"] = true;
  return json.get<Brick>();
}

}  // namespace voldfs::status
