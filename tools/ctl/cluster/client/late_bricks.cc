#include "tools/ctl/cluster/client/late_bricks.h"

#include "mgmt/host/brick_questions.h"
#include "tools/ctl/cluster/client/volume_secrets.h"

namespace voldfs::ctl {

Explained<Reading> read_before_change(const Place& place, const std::string& volume) {
  constexpr uint32_t kLateAnswerMs = 5'000;
  if (auto prompt = read_cluster(place, true, volume); !prompt || prompt->unsure_bricks().empty()) return prompt;
  const auto keyed = read_volume_with_secrets(place, volume);
  if (!keyed) return explain(keyed.error());
  const status::Bricks late = mgmt::ask_bricks(mgmt::contacts_of(**keyed), kLateAnswerMs);
  // Roles may have moved during the wait, so those answers count only for the bricks that are silent again.
  auto reading = read_cluster(place, true, volume);
  if (!reading) return reading;
  for (auto& [id, live] : reading->status.held->bricks) {
    if (*live.unsure && late.of(id).online) live = late.of(id);
  }
  return reading;
}

}  // namespace voldfs::ctl
