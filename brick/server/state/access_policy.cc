#include "brick/server/state/access_policy.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/config/migration_mark.h"
#include "brick/base/config/servers_key.h"
#include "brick/base/config/volume_options.h"
#include "brick/wire/access.h"
#include "brick/wire/snapshot.h"

namespace voldfs::server {
namespace {

bool admits_address(const AccessPolicy& policy, const ConnectionInfo& connection, bool is_internal) {
  if (policy.is_migrating && !is_internal) return false;
  if (connection.is_unix() || policy.is_server(connection)) return true;
  const auto lists = [&](const AddressList& list) { return list.contains(connection.address); };
  const bool is_server = std::ranges::any_of(policy.servers, lists);
  // A client says itself that it is internal, so that counts only on a server.
  if (is_internal && (is_server || connection.same_host)) return true;
  return !lists(policy.rejected) && (is_server || !policy.allowed || lists(*policy.allowed));
}

// A map of a high version would outlast the rotation, so the previous secret does not count.
bool is_current_client(const AccessPolicy& policy, const ConnectionInfo& connection) {
  return connection.secret == policy.keyring.current && admits_address(policy, connection, true);
}

// Whether a client needs the operation to find the bricks and their primaries.
bool locates_volume(wire::Op op) {
  return op == wire::Op::kMapGet || op == wire::Op::kViewGet || op == wire::Op::kEcho;
}

// Lists what a key with KeyRight::kSnapshots may send. None of it takes a grant, an open or a lock.
bool only_reads_snapshots(const wire::RequestView& request) {
  // The first flag makes directories, and the second one prolongs the grace period.
  if (request.header.flags & (wire::kRequestFlagBringsDirectories | wire::kRequestFlagReclaim)) return false;
  if (request.op() == wire::Op::kDirGet) {  // dht::Volume::open() needs the root.
    const auto body = request.as<wire::DirBody>();
    return body && body->dir.id == kRootId && body->dir.flags == 0;
  }
  if (request.op() == wire::Op::kSnapshotRead) {
    const auto body = request.as<wire::SnapshotReadBody>();
    return body && body->query != wire::SnapshotQuery::kOpenNames;
  }
  if (request.op() == wire::Op::kSnapshotControl) {
    const auto body = request.as<wire::SnapshotControlBody>();
    return body && body->step == wire::SnapshotStep::kFollow;
  }
  return request.op() == wire::Op::kStatfs || locates_volume(request.op());
}

}  // namespace

void AccessPolicy::apply(const store::MapDocument& map) {
  switch (kEncryptionOption.in(map.options)) {
    case EncryptionChoice::kOn: encryption = Encryption::kOn; break;
    case EncryptionChoice::kOff: encryption = Encryption::kOff; break;
    case EncryptionChoice::kRequired: encryption = Encryption::kRequired; break;
  }
  has_snapshots = kHasSnapshotsOption.in(map.options);
  keys = map.keys;
  is_migrating = map.options.contains(kMigrationMark);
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

void AccessPolicy::derive_key_secrets() {
  key_secrets.clear();
  for (const NamedKey& key : keys.valid) key_secrets[key.number] = key.secret(servers_key);
}

const char* AccessPolicy::encryption_name() const {
  return encryption == Encryption::kOff ? "off" : encryption == Encryption::kOn ? "on" : "required";
}

bool AccessPolicy::encrypts(const ConnectionInfo& connection) const {
  return connection.offers_tls && !connection.is_unix() &&
         (encryption != Encryption::kOff || connection.key_number != 0);
}

bool AccessPolicy::accepts_secret(const ConnectionInfo& connection) const {
  const Secret& secret = connection.secret;
  if (is_servers_key(secret)) return true;
  if (connection.is_link && is_guarded()) return false;
  if (connection.key_number != 0) {
    const auto valid = key_secrets.find(connection.key_number);
    return valid != key_secrets.end() && valid->second == secret;
  }
  return secret.empty() ? connection.is_unix() : secret == keyring.current || secret == keyring.previous;
}

bool AccessPolicy::is_previous(const Secret& secret) const {
  return !secret.empty() && secret != keyring.current && secret == keyring.previous;
}

Result<void> AccessPolicy::admit(const ConnectionInfo& connection) const {
  if (!accepts_secret(connection)) return fail(EACCES);
  const bool needs_tls = encryption == Encryption::kRequired || connection.key_number != 0;
  if (needs_tls && !connection.is_encrypted && !connection.is_unix()) return fail(wire::kTlsRequired);
  if (connection.role == ConnectionInfo::Role::kMonitor) return {};
  if (!admits_address(*this, connection, connection.role == ConnectionInfo::Role::kInternal))
    return fail(wire::kAddressRefused);
  return {};
}

bool AccessPolicy::keeps(const ConnectionInfo& connection) const {
  if (!admit(connection)) return false;
  if (connection.role == ConnectionInfo::Role::kMonitor) return true;  // it asks once, and would not come again
  const bool has_previous_secret = is_previous(connection.secret);
  return connection.is_encrypted == encrypts(connection) && connection.has_previous_secret == has_previous_secret;
}

bool AccessPolicy::key_permits(const ConnectionInfo& connection, const wire::RequestView& request) const {
  if (!connection.has_limited_key()) return true;
  if (connection.is_snapshots_only) return only_reads_snapshots(request);
  // A monitor is admitted from any address, so that a mount gets as far as the brick that tells it of the lists.
  return locates_volume(request.op()) || admits_address(*this, connection, false);
}

bool AccessPolicy::may_put_map(const ConnectionInfo& connection, std::string_view map) const {
  if (is_server(connection)) return true;
  const bool is_client =
      connection.key_number != 0 ? !connection.is_snapshots_only : is_current_client(*this, connection);
  return is_client && (!is_guarded() || is_map_signed(map, servers_key));
}

bool AccessPolicy::may_command(const ConnectionInfo& connection) const {
  return is_server(connection) || (!is_guarded() && is_current_client(*this, connection));
}

}  // namespace voldfs::server
