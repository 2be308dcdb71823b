#include "brick/base/config/snapshot_list.h"

#include <algorithm>
#include <climits>
#include <nlohmann/json.hpp>

namespace voldfs {
namespace {

constexpr int kSnapshotListFormat = 1;

}  // namespace

Result<SnapshotList> SnapshotList::parse(std::string_view json) {
  SnapshotList list;
  try {
    const auto document = nlohmann::json::parse(json);
    if (document.at("format") != kSnapshotListFormat) return fail(EBADMSG);
    list.next = document.at("next");
    list.broken_through = document.at("broken_through");
    uint32_t last = 0;
    for (const nlohmann::json& each : document.at("snapshots")) {
      const auto id = Id::parse(each.at("id").get<std::string>());
      Snapshot snapshot{each.at("number"),  id.value_or(Id{}),    each.at("name"),
                        each.at("created"), each.at("scheduled"), each.at("last_ordinal")};
      if (!id || snapshot.number <= last || snapshot.number >= list.next || !check_snapshot_name(snapshot.name))
        return fail(EBADMSG);
      last = snapshot.number;
      list.snapshots.push_back(std::move(snapshot));
    }
    if (const auto note = document.find("mirroring"); note != document.end()) {
      const auto writer = Id::parse(note->at("writer").get<std::string>());
      if (!writer) return fail(EBADMSG);
      list.mirroring = {note->at("version"), note->at("read_only"), *writer, note->at("text")};
    }
  } catch (const nlohmann::json::exception&) {
    return fail(EBADMSG);
  }
  return list;
}

std::string SnapshotList::to_json() const {
  nlohmann::json all = nlohmann::json::array();
  for (const Snapshot& each : snapshots) {
    all.push_back({{"number", each.number},
                   {"id", each.id.uuid()},
                   {"name", each.name},
                   {"created", each.created_s},
                   {"scheduled", each.is_scheduled},
                   {"last_ordinal", each.last_ordinal}});
  }
  nlohmann::json document{
      {"format", kSnapshotListFormat}, {"next", next}, {"broken_through", broken_through}, {"snapshots", all}};
  if (mirroring.version != 0) {
    document["mirroring"] = {{"version", mirroring.version},
                             {"read_only", mirroring.is_read_only},
                             {"writer", mirroring.writer.uuid()},
                             {"text", mirroring.text}};
  }
  return document.dump();
}

const Snapshot* SnapshotList::find(uint32_t number) const {
  const auto found = std::ranges::lower_bound(snapshots, number, {}, &Snapshot::number);
  return found != snapshots.end() && found->number == number ? &*found : nullptr;
}

const Snapshot* SnapshotList::find(std::string_view name) const {
  const auto found = std::ranges::find(snapshots, name, &Snapshot::name);
  return found != snapshots.end() ? &*found : nullptr;
}

void SnapshotList::merge(const SnapshotList& other) {
  std::erase_if(snapshots, [&](const Snapshot& own) { return other.is_deleted(own.number); });
  for (const Snapshot& theirs : other.snapshots)
    if (theirs.number >= next) snapshots.push_back(theirs);
  next = std::max(next, other.next);
  broken_through = std::max(broken_through, other.broken_through);
  mirroring = std::max(mirroring, other.mirroring);
}

Explained<void> check_snapshot_name(std::string_view name) {
  constexpr std::string_view kAllowed = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-.";
  if (name.empty() || name.size() > NAME_MAX)
    return explain("A snapshot name must have 1 to 255 characters, including its timestamp.");
  if (name.find_first_not_of(kAllowed) != std::string_view::npos || name.front() == '-' || name.front() == '.')
    return explain(
        "A snapshot name may contain only letters, digits, '_', '-' and '.', and must not start with '-' or '.'.");
  return {};
}

}  // namespace voldfs
