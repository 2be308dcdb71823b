#include "brick/base/config/replica_json.h"

#include <arpa/inet.h>
#include <sys/un.h>

#include <algorithm>
#include <string>

#include "brick/base/text/json_input.h"

namespace voldfs {
namespace {

// Reads the fields of one replica. Throws BadField.
class ReplicaFields {
 public:
  explicit ReplicaFields(const nlohmann::json& object) : object_(object) {}

  ReplicaEntry entry() const {
    ReplicaEntry replica;
    replica.id = Id::parse(text("id")).value_or(Id{});
    check(!is_same_replica(replica.id, Id{}), "id", "is not a UUID, or its first half is zero");
    replica.node = text("node");
    replica.host = text("host");
    in6_addr address{};
    const char* const host = replica.host.c_str();
    check(::inet_pton(AF_INET, host, &address) == 1 || ::inet_pton(AF_INET6, host, &address) == 1, "host",
          "is not an IPv4 or IPv6 address");
    const uint64_t port = at("port").is_number_unsigned() ? at("port").get<uint64_t>() : 0;
    check(port >= 1 && port <= UINT16_MAX, "port", "is not a whole number from 1 to 65535");
    replica.port = static_cast<uint16_t>(port);
    replica.unix_socket = text("unix");
    check(replica.unix_socket.empty() || replica.unix_socket.starts_with('/'), "unix", "is not an absolute path");
    check(replica.unix_socket.size() < sizeof sockaddr_un::sun_path, "unix", "is too long for a socket's path");
    replica.path = text("path");
    check(replica.path.starts_with('/'), "path", "is not an absolute path");
    replica.is_witness = flag("witness");
    replica.is_leaving = flag("leaving");
    return replica;
  }

 private:
  static void check(bool holds, const char* key, const char* flaw) {
    if (!holds) throw BadField('"' + std::string(key) + "\" " + flaw);
  }
  const nlohmann::json& at(const char* key) const {
    check(object_.contains(key), key, "is missing");
    return object_.at(key);
  }
  std::string text(const char* key) const {
    check(at(key).is_string(), key, "is not a string");
    auto value = at(key).get<std::string>();
    check(value.find('\0') == std::string::npos, key, "contains a zero byte");
    return value;
  }
  bool flag(const char* key) const {
    if (!object_.contains(key)) return false;
    check(at(key).is_boolean(), key, "is neither true nor false");
    return at(key).get<bool>();
  }

  const nlohmann::json& object_;
};

}  // namespace

Explained<std::vector<ReplicaEntry>> parse_replicas(const nlohmann::json& list) {
  if (!list.is_array() || list.empty() || list.size() > kReplicasMax)
    return explain("\"replicas\" is not an array of 1 to " + std::to_string(kReplicasMax) + " entries");
  std::vector<ReplicaEntry> replicas;
  for (const nlohmann::json& object : list) {
    try {
      replicas.push_back(ReplicaFields(object).entry());
    } catch (const BadField& flaw) {
      return explain("replica " + std::to_string(replicas.size() + 1) + ": " + flaw.what());
    }
    const auto is_same = [&](const ReplicaEntry& other) { return is_same_replica(other.id, replicas.back().id); };
    if (std::ranges::count_if(replicas, is_same) > 1)
      return explain("the ids of two replicas have the same first half");
  }
  if (replicas.front().is_witness) return explain("the first replica is a witness");
  if (std::ranges::all_of(replicas, [](const ReplicaEntry& each) { return each.is_witness || each.is_leaving; }))
    return explain("every replica that stores files is leaving");
  return replicas;
}

nlohmann::json replicas_to_json(const std::vector<ReplicaEntry>& replicas) {
  nlohmann::json list = nlohmann::json::array();
  for (const ReplicaEntry& replica : replicas) {
    list.push_back({{"id", replica.id.uuid()},
                    {"node", replica.node},
                    {"host", replica.host},
                    {"port", replica.port},
                    {"unix", replica.unix_socket},
                    {"path", replica.path},
                    {"witness", replica.is_witness},
                    {"leaving", replica.is_leaving}});
  }
  return list;
}

}  // namespace voldfs
