#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/address_list.h"
#include "brick/base/config/keyring.h"
#include "brick/base/config/named_keys.h"
#include "brick/store/disk/state/map_document.h"
#include "brick/wire/message.h"

namespace voldfs::server {

// What the handshake has found out about a connection.
struct ConnectionInfo {
  enum class Role : uint8_t {
    kMount,
    kInternal,  // a mover, a brick's maintenance, or a tool that changes the volume
    kMonitor,   // it has no session
  };
  Role role = Role::kMount;
  std::string address;  // empty: the unix socket
  bool same_host = false;
  Secret secret;  // that it has proved; empty: none, on the unix socket
  bool has_previous_secret = false;
  bool is_sealed = false;  // false: the client is older than TLS
  bool offers_tls = false;
  bool is_encrypted = false;
  bool is_link = false;            // it claims to come from another replica
  uint32_t release = 0;            // of the client
  uint32_t key_number = 0;         // The named key that it has proved, or 0.
  bool is_snapshots_only = false;  // That key may only read snapshots.

  bool is_unix() const { return address.empty(); }
  // Whether AccessPolicy::key_permits() can refuse a request. It spares the requests of mounts a look at the policy.
  bool has_limited_key() const { return is_snapshots_only || (key_number != 0 && role == Role::kMonitor); }
};

// Who may connect to a brick, and how: the volume's options and secrets at one time (docs/security.md). A value.
struct AccessPolicy {
  enum class Encryption : uint8_t { kOff, kOn, kRequired };

  Keyring keyring;
  Secret servers_key;  // empty: there is none
  KeyList keys;
  std::map<uint32_t, Secret> key_secrets;  // By number. derive_key_secrets() sets it.
  bool has_snapshots = false;
  Encryption encryption = Encryption::kOn;
  bool is_read_only = false;
  bool is_migrating = false;           // No mount is admitted (migration_mark.h).
  std::optional<AddressList> allowed;  // null: everybody
  AddressList rejected;
  std::vector<AddressList> servers;  // the hosts of the volume's bricks

  // Sets all but the secrets. A list that cannot be understood is logged, and admits only the servers.
  void apply(const store::MapDocument& map);
  // Call it after `keys` or `servers_key` has changed.
  void derive_key_secrets();
  const char* encryption_name() const;

  bool needs_servers_key() const { return has_snapshots || keys.was_ever_used(); }
  // Whether links, movers, replicas' commands and maps must come from a server.
  bool is_guarded() const { return needs_servers_key() && !servers_key.empty(); }
  bool is_servers_key(const Secret& secret) const { return !secret.empty() && secret == servers_key; }
  bool is_server(const ConnectionInfo& connection) const {
    return (connection.is_unix() && connection.key_number == 0) || is_servers_key(connection.secret);
  }
  const Secret& secret_of_links() const { return is_guarded() ? servers_key : keyring.current; }
  bool accepts_secret(const ConnectionInfo& connection) const;
  bool is_previous(const Secret& secret) const;  // REQUIRES: it is accepted

  bool encrypts(const ConnectionInfo& connection) const;
  // EACCES: its secret does not count any more. wire::kTlsRequired, wire::kAddressRefused.
  Result<void> admit(const ConnectionInfo& connection) const;
  // Whether a handshake would have the same outcome now. Otherwise the connection has to end.
  bool keeps(const ConnectionInfo& connection) const;
  // False: the connection's named key does not permit the request. Other rules may still refuse it.
  bool key_permits(const ConnectionInfo& connection, const wire::RequestView& request) const;
  // A monitor is admitted from any address. But a map of its own would lift the lists.
  bool may_put_map(const ConnectionInfo& connection, std::string_view map) const;
  bool may_command(const ConnectionInfo& connection) const;  // a replica
  bool may_move(const ConnectionInfo& connection) const { return !is_guarded() || is_server(connection); }
};

}  // namespace voldfs::server
