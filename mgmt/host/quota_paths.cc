#include "mgmt/host/quota_paths.h"

#include <sstream>

#include "brick/base/text/user_text.h"
#include "brick/wire/steps.h"

namespace voldfs::mgmt {
namespace {

constexpr std::string_view kByIdPrefix = "id:";
constexpr size_t kQuotaPathDepthMax = 4096;  // answers from different moments can form a ring

// The name's authority decides. In a directory that is being adopted, any brick may have the name.
Result<Id> child_directory(QuotaBricks& bricks, const Id& parent, const std::string& name) {
  if (const auto named = wire::check_name(name); !named) return fail(named.error());
  std::map<uint16_t, wire::QuotaChild> told;
  uint32_t epoch = 0;
  for (const auto& [ordinal, reply] : bricks.ask({.query = wire::QuotaQuery::kChild, .id = parent}, name)) {
    told[ordinal] = reply.body<wire::QuotaChild>().value_or(wire::QuotaChild{.status = EPROTO});
    epoch = std::max(epoch, told[ordinal].epoch);
  }
  const dht::Layout* const layout = bricks.map().layout(epoch);
  if (layout == nullptr) return fail(EAGAIN);
  const auto answer = told.find(layout->place(parent, name));
  if (answer != told.end() && answer->second.status == 0) return answer->second.id;
  if (!bricks.silent().empty()) return fail(EHOSTDOWN);
  if (answer != told.end() && answer->second.status != ENOENT) return fail(static_cast<int>(answer->second.status));
  const bool is_elsewhere = std::ranges::any_of(told, [](const auto& each) { return each.second.status != ENOENT; });
  return fail(epoch == 0 && is_elsewhere ? EAGAIN : ENOENT);
}

std::string path_refusal(const QuotaBricks& bricks, const std::string& path, Error error) {
  const std::string shown = quote_for_message(path);
  switch (error.code) {
    case ENOENT:
      return shown + " does not exist. Specify the path from the root of the volume, without the mount point.";
    case ENOTDIR: return shown + " is not a directory. Symbolic links are not followed.";
    case EAGAIN: return shown + " is still being adopted or moved. List it through a mount, and try again.";
    case EHOSTDOWN: return shown + " cannot be looked up. " + bricks.silence();
    default: return shown + " cannot be looked up: " + std::generic_category().message(error.code) + ".";
  }
}

struct ToldPlace {
  wire::QuotaPresence presence = wire::QuotaPresence::kAbsent;
  Id parent;
  std::string name;
  uint64_t subdirectories = 0;
};

// Home knows best, unless its copy lies outside of its tree and so has no name.
void merge_places(std::span<const Id> ids, std::span<const std::byte> data, std::map<Id, ToldPlace>& places) {
  for (const Id& id : ids) {
    const auto told = wire::take_value<wire::QuotaPlace>(data);
    ToldPlace& place = places[id];
    if (!told || told->name_size > data.size()) {
      place.presence = wire::QuotaPresence::kUnreadable;
      data = {};
      continue;
    }
    if (told->name_size != 0 && (place.name.empty() || told->presence == wire::QuotaPresence::kHome)) {
      place.parent = told->parent;
      place.name.assign(reinterpret_cast<const char*>(data.data()), told->name_size);
    }
    place.presence = std::max(place.presence, told->presence);
    place.subdirectories += told->subdirectories;
    data = data.subspan(told->name_size);
  }
}

// Of the directories and of all above them, a level at a time.
std::map<Id, ToldPlace> ask_places(QuotaBricks& bricks, std::vector<Id> level) {
  std::map<Id, ToldPlace> places;
  while (!level.empty()) {
    for (std::span<const Id> rest = level; !rest.empty();) {
      const auto page = rest.first(std::min(rest.size(), wire::kQuotaPlacesMax));
      for (const auto& [ordinal, reply] : bricks.ask({wire::QuotaQuery::kPlaces}, {}, std::as_bytes(page)))
        merge_places(page, reply.owned_data, places);
      rest = rest.subspan(page.size());
    }
    for (const Id& id : std::exchange(level, {})) {
      const Id parent = places[id].parent;
      if (!parent.is_none() && parent != kRootId && places.try_emplace(parent).second) level.push_back(parent);
    }
  }
  return places;
}

}  // namespace

Explained<std::vector<Id>> resolve_quota_path(QuotaBricks& bricks, const std::string& path) {
  if (path.starts_with(kByIdPrefix)) {
    const Id id = Id::parse(path.substr(kByIdPrefix.size())).value_or(Id{});
    if (std::ranges::count(bricks.map().quotas.limits, id, &Quota::directory) != 0) return std::vector{id};
    return explain(quote_for_message(path) + " is not the id of a directory that has a quota.");
  }
  if (!path.starts_with('/'))
    return explain(quote_for_message(path) +
                   " does not start with \"/\". Specify the path from the root of the volume.");
  std::vector<Id> ids{kRootId};
  std::istringstream names(path);
  std::string walked;
  for (std::string name; std::getline(names, name, '/');) {
    if (name.empty() || name == ".") continue;
    if (name == "..") return explain(quote_for_message(path) + " contains \"..\". Specify the path without it.");
    walked.append("/").append(name);
    const auto child = child_directory(bricks, ids.back(), name);
    if (!child) return explain(path_refusal(bricks, walked, child.error()));
    ids.push_back(*child);
  }
  return ids;
}

std::map<Id, DirectoryPlace> locate_directories(QuotaBricks& bricks, const std::vector<Id>& ids) {
  std::map<Id, ToldPlace> told = ask_places(bricks, ids);
  std::map<Id, DirectoryPlace> places;
  for (const Id& id : ids) {
    DirectoryPlace place{.path = id == kRootId ? "/" : "", .subdirectories = told[id].subdirectories};
    place.is_removed = told[id].presence == wire::QuotaPresence::kRemoved && bricks.silent().empty();
    Id at = id;
    while (at != kRootId && !told[at].name.empty() && place.ancestors.size() < kQuotaPathDepthMax) {
      place.path.insert(0, "/" + told[at].name);
      at = place.ancestors.emplace_back(told[at].parent);
    }
    if (at != kRootId) place.path = std::string(kByIdPrefix) + id.uuid();
    places[id] = std::move(place);
  }
  return places;
}

}  // namespace voldfs::mgmt
