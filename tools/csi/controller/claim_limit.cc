#include "tools/csi/controller/claim_limit.h"

#include <optional>

#include "brick/base/host.h"
#include "brick/base/text/user_text.h"
#include "brick/client/connection.h"
#include "brick/wire/access.h"
#include "brick/wire/quota.h"
#include "dht/components.h"

namespace voldfs::csi {
namespace {

Result<wire::Reply> ask_voldmgmt(const Credentials& credentials, const std::string& address,
                                 const wire::Request& request, const Deadline& deadline) {
  const auto within = [&](int64_t ms) { return static_cast<uint32_t>(std::clamp<int64_t>(deadline.left_ms(), 1, ms)); };
  client::ClientOptions options;
  options.client = Id::random();
  options.secret = credentials.secret;
  options.connect_timeout_ms = within(kMgmtConnectMs);
  options.use_unix_sockets = false;
  const auto connection = client::Connection::open({{}, 0, address, daemon_map_port(credentials.port), {}}, options,
                                                   wire::ConnectionKind::kAsk, 0);
  if (!connection) return fail(connection.error());
  return (*connection)->ask_within(request, within(kMgmtCommitMs));
}

std::string why_unanswered(Error error) {
  if (error.code == EPERM) return "it is older than release 0.4.0";
  return wire::connect_error_text(error);
}

// Begins with `first`, and sets it to the server that succeeds.
Answer<uint64_t> ask_each_voldmgmt(VolumeSession& session, const std::string& name, uint64_t bytes,
                                   std::string& first) {
  const wire::Request request(wire::Op::kQuota, wire::QuotaBody{wire::QuotaQuery::kLimitClaim}, name, {},
                              std::as_bytes(std::span(&bytes, 1)));
  std::vector<std::string> asked, causes;
  std::string refusal;  // the first; another node may be on the side of the majority
  std::vector<std::string> servers = session.servers();
  std::stable_partition(servers.begin(), servers.end(), [&](const std::string& server) { return server == first; });
  for (const std::string& server : servers) {
    for (const std::string& address : resolve_all(server).value_or(std::vector<std::string>())) {
      if (std::ranges::count(asked, address) != 0 || session.deadline().left_ms() == 0) continue;
      asked.push_back(address);
      const auto reply = ask_voldmgmt(session.credentials(), address, request, session.deadline());
      if (reply && reply->header.map_version != 0) return first = server, reply->header.map_version;
      if (!reply) causes.push_back(address + ": " + why_unanswered(reply.error()));
      else if (refusal.empty()) refusal.assign(reinterpret_cast<const char*>(reply->data.data()), reply->data.size());
    }
  }
  if (!refusal.empty()) return refuse(Code::UNAVAILABLE, "voldmgmt did not set the claim's limit: " + refusal);
  return refuse(
      Code::UNAVAILABLE,
      fmt::format(
          "Cannot set the claim's limit, because voldmgmt does not respond on port {} ({}). Start voldmgmt on the "
          "servers. Existing claims keep working.",
          daemon_map_port(session.credentials().port), joined(causes, "; ")));
}

Answer<void> await_bricks(VolumeSession& session, uint64_t version, std::optional<uint32_t> counted) {
  dht::Components& parts = session.volume().components();
  const auto is_ready = [&](const dht::Answer& answer) {
    if (!answer.status) return false;
    const auto report = answer.reply.body<wire::QuotaReport>();
    const auto rows = wire::parse_array<wire::QuotaRow>(answer.reply.data);
    return report && rows && report->map_version >= version &&
           std::ranges::none_of(*rows, [&](const auto& row) { return row.number == counted && row.counting != 0; });
  };
  const auto usage = [](uint16_t) {
    return wire::Request(wire::Op::kQuota, wire::QuotaBody{wire::QuotaQuery::kUsage});
  };
  for (int64_t pause_ms = kPollMs;; pause_ms = std::min(pause_ms + 2, kBrickPollMsMax)) {
    const std::vector<dht::Answer> answers = parts.rpc.ask(parts.topology.all_ordinals(), usage, {});
    const auto late = std::ranges::find_if_not(answers, is_ready);
    if (late == answers.end()) return {};
    if (!session.deadline().pause(pause_ms))
      return refuse(failure(fmt::format("confirm that brick {} enforces the limit", late->ordinal), Error(ETIMEDOUT)));
  }
}

}  // namespace

const Quota* find_limit(const dht::VolumeMap& map, const Id& directory) {
  const auto quota = std::ranges::find(map.quotas.limits, directory, &Quota::directory);
  return quota == map.quotas.limits.end() || quota->bytes.hard == 0 ? nullptr : &*quota;
}

Answer<uint64_t> LimitRequests::request(VolumeSession& session, const std::string& name, uint64_t bytes) {
  const std::string volume = session.volume().map()->volume.hex();
  const auto turn = turns_.take(volume, session.deadline());
  Outcome outcome = last_outcome(volume);
  if (!turn) return refuse(Code::UNAVAILABLE, outcome.refusal);
  auto version = ask_each_voldmgmt(session, name, bytes, outcome.server);
  outcome.refusal = version ? Outcome().refusal : version.error().message;
  const MutexLock lock(mutex_);
  last_[volume] = std::move(outcome);
  return version;
}

LimitRequests::Outcome LimitRequests::last_outcome(const std::string& volume) {
  const MutexLock lock(mutex_);
  return last_[volume];
}

Answer<void> await_map(VolumeSession& session, uint64_t version) {
  return await_bricks(session, version, std::nullopt);
}

Answer<void> await_count(VolumeSession& session, uint64_t version, uint32_t quota_number) {
  return await_bricks(session, version, quota_number);
}

}  // namespace voldfs::csi
