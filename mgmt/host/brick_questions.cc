#include "mgmt/host/brick_questions.h"

namespace voldfs::mgmt {

std::vector<BrickContact> contacts_of(const ClusterState& state, const std::string& wanted, const std::set<Id>* peers) {
  std::vector<BrickContact> contacts;
  for (const auto& [name, volume] : state.volumes) {
    if ((!wanted.empty() && wanted != "all" && wanted != name) || !volume->map.started) continue;
    for (const BrickInstance& brick : instances_of(volume->map)) {
      if (!peers || peers->contains(volume->owners.at(brick.id)))
        contacts.push_back({volume->map.volume, volume->secret, brick, volume->previous.secret, volume->previous.until});
    }
  }
  return contacts;
}

std::vector<BrickContact> contacts_of(const Volume& volume) {
  std::vector<BrickContact> contacts;
  for (const BrickInstance& brick : instances_of(volume.map)) {
    if (volume.map.started)
      contacts.push_back({volume.map.volume, volume.secret, brick, volume.previous.secret, volume.previous.until});
  }
  return contacts;
}

Json ask_by_id(const std::vector<BrickContact>& bricks, uint32_t timeout_ms, BrickDetail detail) {
  const auto answers = ask_bricks(bricks, timeout_ms, detail);
  Json by_id = Json::object();
  for (size_t i = 0; i < bricks.size(); ++i) by_id[bricks[i].brick.id.uuid()] = answers[i];
  return by_id;
}

}  // namespace voldfs::mgmt
