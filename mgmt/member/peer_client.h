#pragma once

#include <string>
#include <vector>

#include "mgmt/member/local_state.h"

namespace voldfs::mgmt {

// How long a node waits for the answer to a ping, if a silent peer is an expected outcome.
inline constexpr int kPingTimeoutMs = 700;

// Sends requests to the HTTP API of other nodes. Any thread; it has no state of its own.
class PeerClient {
 public:
  explicit PeerClient(const LocalState& local) : local_(local) {}

  // Sends one request. A null `body` sends none. `sent` is as in HttpTarget.
  Explained<Json> call(const Peer& peer, const std::string& method, const std::string& path, const Json& body,
                       int timeout_ms, bool* sent = nullptr) const;
  // Fails also if another node answers at the peer's address.
  Explained<Json> ping(const Peer& peer, int timeout_ms) const;

  // Returns the names of the peers that do not answer a ping. Retired peers are not asked.
  std::vector<std::string> find_unreachable() const;
  // Returns the name of a peer that does not confirm this format of commands (kCommandsFormat), or an empty string.
  // Ask before proposing a command that an older release would refuse.
  std::string find_older_than(uint32_t commands_format) const;
  // Waits a few seconds until every peer has at least this version of the state. Returns the names of those that do
  // not. If `moving` is not null, that peer is asked at the address given there.
  std::vector<std::string> await_version(uint64_t version, const Peer* moving) const;
  // Asks all contacts, and returns the newest public state, without volumes, from those that have a majority. Returns
  // null if none has one.
  Json fetch_majority_state() const;

 private:
  Json fetch_state_if_led(uint64_t voter) const;

  const LocalState& local_;
};

// Whether the answer to a ping says that the peer's log is empty.
inline bool reports_empty_log(const Json& ping) { return ping.value("blank", false); }

}  // namespace voldfs::mgmt
