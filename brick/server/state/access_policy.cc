#include "brick/server/state/access_policy.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/config/volume_options.h"
#include "brick/wire/access.h"

namespace voldfs::server {
namespace {

bool admits_address(const AccessPolicy& policy, const ConnectionInfo& connection, bool is_internal) {
  if (connection.is_unix()) return true;
  const auto lists = [&](const AddressList& list) { return list.contains(connection.address); };
  const bool is_server = std::ranges::any_of(policy.servers, lists);
  // A client says itself that it is internal, so that counts only on a server.
  if (is_internal && (is_server || connection.same_host)) return true;
  return !lists(policy.rejected) && (is_server || !policy.allowed || lists(*policy.allowed));
}

}  // namespace

void AccessPolicy::apply(const store::MapDocument& map) {
  switch (kEncryptionOption.in(map.options)) {
    case EncryptionChoice::kOn: encryption = Encryption::kOn; break;
    case EncryptionChoice::kOff: encryption = Encryption::kOff; break;
    case EncryptionChoice::kRequired: encryption = Encryption::kRequired; break;
  }
  is_read_only = kReadOnlyOption.in(map.options);

  const auto allow = kAllowOption.stored(map.options).value_or(AddressList()), reject = kRejectOption.in(map.options);
  rejected = reject.value_or(AddressList());
  if (allow && reject) {
    allowed = allow->empty() ? std::nullopt : std::optional(*allow);
  } else {
    spdlog::error("only_servers_admitted option={} reason={}", allow ? kRejectOption.key : kAllowOption.key,
                  allow ? reject.error() : allow.error());
    allowed = AddressList();
  }
  servers.clear();
  const auto add_server = [this](const std::string& address) {
    if (auto host = AddressList::parse(address)) servers.push_back(std::move(*host));
  };
  for (const store::MapDocument::Brick& brick : map.bricks) {
    if (brick.is_gone) continue;
    add_server(brick.host);
    for (const ReplicaEntry& replica : brick.replicas) add_server(replica.host);
  }
}

const char* AccessPolicy::encryption_name() const {
  return encryption == Encryption::kOff ? "off" : encryption == Encryption::kOn ? "on" : "required";
}

bool AccessPolicy::encrypts(const ConnectionInfo& connection) const {
  return connection.offers_tls && !connection.is_unix() && encryption != Encryption::kOff;
}

Result<void> AccessPolicy::admit(const ConnectionInfo& connection) const {
  const Secret& secret = connection.secret;
  const bool is_known = secret.empty() ? connection.is_unix() : secret == keyring.current || secret == keyring.previous;
  if (!is_known) return fail(EACCES);
  if (encryption == Encryption::kRequired && !connection.is_encrypted && !connection.is_unix())
    return fail(wire::kTlsRequired);
  if (connection.role == ConnectionInfo::Role::kMonitor) return {};
  if (!admits_address(*this, connection, connection.role == ConnectionInfo::Role::kInternal))
    return fail(wire::kAddressRefused);
  return {};
}

bool AccessPolicy::keeps(const ConnectionInfo& connection) const {
  if (!admit(connection)) return false;
  if (connection.role == ConnectionInfo::Role::kMonitor) return true;  // it asks once, and would not come again
  const bool has_previous_secret = !connection.secret.empty() && connection.secret != keyring.current;
  return connection.is_encrypted == encrypts(connection) && connection.has_previous_secret == has_previous_secret;
}

bool AccessPolicy::may_put_map(const ConnectionInfo& connection) const {
  // A map of a high version would outlast the rotation.
  if (!connection.is_unix() && connection.secret != keyring.current) return false;
  return admits_address(*this, connection, true);
}

}  // namespace voldfs::server
