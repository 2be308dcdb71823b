#include "brick/replica/view/view.h"

#include <spdlog/fmt/fmt.h>

#include "brick/replica/view/limits.h"

namespace voldfs::replica {
namespace {

bool is_member_list(const std::vector<Id>& ids) {
  return ids.size() <= views::kMembersMax &&
         std::ranges::all_of(ids, [&](const Id& id) { return !id.is_none() && std::ranges::count(ids, id) == 1; });
}

std::string abbreviate_members(const std::vector<Id>& ids) {
  std::string text;
  for (const Id& id : ids) text += (text.empty() ? "" : ",") + id.hex().substr(0, 8);
  return text;
}

}  // namespace

bool is_well_formed(const View& view) {
  return is_member_list(view.in_sync) && is_member_list(view.voters) && is_member_list(view.old_voters) &&
         view.is_in_sync(view.primary) && !view.voters.empty() && view.min_in_sync >= 1;
}

std::string to_string(const View& view) {
  return fmt::format("term={} number={} primary={} in_sync={} min_in_sync={} voters={}{}{}", view.term, view.number,
                     abbreviate_members({view.primary}), abbreviate_members(view.in_sync), view.min_in_sync,
                     abbreviate_members(view.voters),
                     view.old_voters.empty() ? "" : " old_voters=", abbreviate_members(view.old_voters));
}

}  // namespace voldfs::replica
