#include "mgmt/host/brick_questions.h"

namespace voldfs::mgmt {

std::vector<BrickContact> contacts_of(const ClusterState& state, const std::string& wanted, const std::set<Id>* peers) {
  std::vector<BrickContact> contacts;
  for (const auto& [name, volume] : state.volumes) {
    if (!wanted.empty() && wanted != "all" && wanted != name) continue;
    for (BrickContact& contact : contacts_of(*volume))
      if (!peers || peers->contains(volume->owners.at(contact.brick.id))) contacts.push_back(std::move(contact));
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

}  // namespace voldfs::mgmt
