#include "mgmt/member/identity.h"

#include <spdlog/spdlog.h>

#include <cstring>

#include "mgmt/state/cluster_state.h"
#include "mgmt/util/files.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

using nlohmann::json;

uint64_t random_voter() {
  uint64_t number = 0;
  while (number == 0) {
    const std::string bytes = random_bytes(8);
    std::memcpy(&number, bytes.data(), 8);
    number >>= 11;
  }
  return number;
}

Identity Identity::make(std::string name) {
  Identity identity;
  identity.node = Id::random();
  identity.name = std::move(name);
  identity.cluster = Id::random();
  identity.incarnation = Id::random();
  identity.voter = random_voter();
  return identity;
}

Explained<void> Identity::take_contacts(const json& peers) {
  std::map<uint64_t, Endpoint> taken;
  std::map<uint64_t, uint16_t> api_ports;
  for (const json& entry : peers) {
    const auto peer = peer_from_json(entry);
    if (!peer) return explain(peer.error());
    taken[peer->voter] = {peer->address, peer->raft_port};
    api_ports[peer->voter] = peer->api_port;
  }
  contacts = std::move(taken);
  contact_api_ports = std::move(api_ports);
  return {};
}

static json to_json(const Identity& identity) {
  static constexpr const char* standings[] = {"new", "joining", "member"};
  json contacts = json::array();
  for (const auto& [voter, endpoint] : identity.contacts) {
    const auto api = identity.contact_api_ports.find(voter);
    contacts.push_back({{"voter", voter},
                        {"address", endpoint.address},
                        {"raft_port", endpoint.port},
                        {"api_port", api == identity.contact_api_ports.end() ? 0 : api->second}});
  }
  return {{"node", identity.node.uuid()},
          {"name", identity.name},
          {"cluster", identity.cluster.uuid()},
          {"incarnation", identity.incarnation.uuid()},
          {"voter", identity.voter},
          {"standing", standings[static_cast<int>(identity.standing)]},
          {"contacts", std::move(contacts)}};
}

static Result<Identity> parse(const json& document) try {
  Identity identity;
  const auto id = [&](const char* key) { return Id::parse(document.at(key).get<std::string>()).value(); };
  identity.node = id("node");
  identity.name = document.at("name").get<std::string>();
  identity.cluster = id("cluster");
  identity.incarnation = id("incarnation");
  identity.voter = document.at("voter").get<uint64_t>();
  const std::string standing = document.at("standing").get<std::string>();
  identity.standing = standing == "new"       ? Identity::Standing::kNew
                      : standing == "joining" ? Identity::Standing::kJoining
                                              : Identity::Standing::kMember;
  for (const json& contact : document.at("contacts")) {
    const auto voter = contact.at("voter").get<uint64_t>();
    identity.contacts[voter] = {contact.at("address").get<std::string>(), contact.at("raft_port").get<uint16_t>()};
    identity.contact_api_ports[voter] = contact.at("api_port").get<uint16_t>();
  }
  return identity;
} catch (const std::exception&) {
  return fail(EBADMSG);
}

static Result<Identity> load(const std::string& path) {
  const auto document = read_document(path);
  return document ? parse(*document) : Result<Identity>(fail(document.error()));
}

Explained<Identity> load_or_make_identity(const std::string& path, const std::string& copy, const std::string& name) {
  const auto first = load(path);
  if (first) return *first;
  const auto second = load(copy);
  if (second) {
    spdlog::warn("identity_taken_from_copy path={} copy={}", path, copy);
    if (auto saved = save_identity(*second, path, copy); !saved) return explain(saved.error());
    return *second;
  }
  if (first.error().code != ENOENT)
    return explain("This server's identity file " + path + " is damaged, and so is its copy " + copy +
                   ". Remove both files to create a new identity, and then add the server to the cluster again with "
                   "`voldctl peer probe`.");
  if (second.error().code != ENOENT)
    return explain(
        "This server's identity file " + path + " is missing, and its copy " + copy +
        " is damaged or unreadable. Remove the copy to create a new identity, and then add the server to the "
        "cluster again with `voldctl peer probe`.");
  Identity made = Identity::make(name);
  if (auto saved = save_identity(made, path, copy); !saved) return explain(saved.error());
  return made;
}

KnownPlace known_place(const std::string& path, const std::string& copy) {
  auto identity = load(path);
  if (!identity) identity = load(copy);
  if (!identity) return {};
  const auto own = identity->contacts.find(identity->voter);
  if (own == identity->contacts.end()) return {};
  return {own->second.address, identity->contact_api_ports[identity->voter], own->second.port};
}

void Identity::renumber(uint64_t to) {
  if (auto place = contacts.extract(voter)) place.key() = to, contacts.insert(std::move(place));
  if (auto port = contact_api_ports.extract(voter)) port.key() = to, contact_api_ports.insert(std::move(port));
  voter = to;
}

Explained<void> save_identity(const Identity& identity, const std::string& path, const std::string& copy) {
  const std::string text = document_text(to_json(identity));
  if (auto saved = ensure_file(path, text, 0600); !saved) return explain(saved.error());
  if (auto saved = ensure_file(copy, text, 0600); !saved) return explain(saved.error());
  return {};
}

}  // namespace voldfs::mgmt
