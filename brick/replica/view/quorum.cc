#include "brick/replica/view/quorum.h"

#include <algorithm>
#include <iterator>

namespace voldfs::replica::views {

bool is_write_quorum(const View& view, const Agrees& agrees) {
  const auto has_half = [&](const std::vector<Id>& voters) {
    return 2 * std::ranges::count_if(voters, std::cref(agrees)) >= std::ssize(voters);
  };
  return has_half(view.voters) && has_half(view.old_voters);
}

bool is_election_quorum(const View& view, const Id& candidate, const Agrees& agrees) {
  const bool is_alone_in_sync = view.in_sync.size() == 1 && view.in_sync.front() == candidate;
  if (is_alone_in_sync && is_write_quorum(view, [&](const Id& voter) { return voter == candidate; })) return true;

  const auto is_for = [&](const Id& voter) { return voter == candidate || agrees(voter); };
  const auto has_majority = [&](const std::vector<Id>& voters) {
    return 2 * std::ranges::count_if(voters, is_for) > std::ssize(voters);
  };
  return has_majority(view.voters) && (view.old_voters.empty() || has_majority(view.old_voters));
}

}  // namespace voldfs::replica::views
