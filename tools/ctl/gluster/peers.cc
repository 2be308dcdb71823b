#include <fmt/format.h>

#include <algorithm>

#include "tools/ctl/cluster/client/peer_names.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/gluster/host_names.h"

namespace voldfs::ctl::gluster {
namespace {

constexpr int kProbeOfLocalhost = 1, kProbeOfPeer = 2;  // opErrno beside an opRet of 0
constexpr int kStateInCluster = 3;

struct PeerRow {
  std::string id, name;
  bool is_connected = false;

  const char* state() const { return is_connected ? "Connected" : "Disconnected"; }
};

struct Pool {
  PeerRow self;
  std::vector<PeerRow> others;
};

// Without a daemon no node counts as connected, so that monitoring notices.
Explained<Pool> read_pool(Context& context) {
  const auto reading = read_peers(context.place, true);
  if (!reading) return explain(reading.error());
  context.note_report(report_of(*reading, "", Json::object()));
  Pool pool{{reading->self, "localhost", !reading->from_files}, {}};
  for (const Json& peer : reading->state.at("peers")) {
    const std::string id = peer.at("id");

    if (id != reading->self) pool.others.push_back({id, peer.at("name"), reading->status->is_connected(id)});
  }
  std::ranges::sort(pool.others, {}, &PeerRow::name);
  return pool;
}

XmlElement& append_peers(XmlElement& root, const std::vector<PeerRow>& peers) {
  XmlElement& list = root.open("peerStatus");
  for (const PeerRow& peer : peers) {
    XmlElement& element = list.open("peer").add("uuid", peer.id).add("hostname", peer.name);
    element.open("hostnames").add("hostname", peer.name);
    element.add("connected", peer.is_connected).add("state", kStateInCluster).add("stateStr", "Peer in Cluster");
  }
  return list;
}

Answer peer_answer(const std::string& verb, const std::string& output, int op_errno = 0) {
  Answer answer{fmt::format("peer {}: {}\n", verb, output), cli_output(0, op_errno)};
  answer.xml.add("output", output);
  return answer;
}

// The result of `voldctl peer probe`. A peer that is known is not asked, because it may be down.
Explained<Json> probe_unless_known(Context& context, const Reading& cluster, const std::string& host) {
  const Json* const peer = peer_of(context.place, cluster, host);
  const Json retired = cluster.state.value("retired", Json::array());
  if (peer && std::find(retired.begin(), retired.end(), peer->at("voter")) == retired.end())
    return Json{{"already", true}, {"peer", *peer}};
  return context.run("peer", "probe", {host});
}

}  // namespace

Explained<Answer> peer_probe(Context& context, const Arguments& arguments) {
  const std::string& host = arguments[0];
  const auto before = read_peers(context.place, false);
  if (!before) return explain(before.error());
  const auto result = probe_unless_known(context, *before, host);
  if (!result) return explain(result.error());
  const Json& peer = result->at("peer");
  if (peer.at("id") == before->self) return peer_answer("probe", "Probe on localhost not needed", kProbeOfLocalhost);
  if (const auto after = read_cluster(context.place, false)) adopt_host_names(context, *after, {host});
  else context.note(after.error());
  if (!result->value("already", false)) return peer_answer("probe", "success");
  const int port = peer.at("api_port");
  return peer_answer("probe", fmt::format("Host {} port {} already in peer list", host, port), kProbeOfPeer);
}

Explained<Answer> peer_detach(Context& context, const Arguments& arguments) {
  const auto cluster = read_peers(context.place, false);
  if (!cluster) return explain(cluster.error());
  // Playbooks name all nodes, and rely on this refusal.
  const Json* const peer = peer_of(context.place, *cluster, arguments[0]);
  if (peer && peer->at("id") == cluster->self) return explain(arguments[0] + " is localhost");
  if (const auto done = context.run("peer", "detach", arguments); !done) return explain(done.error());
  return peer_answer("detach", "success");
}

Explained<Answer> peer_status(Context& context, const Arguments&) {
  const auto pool = read_pool(context);
  if (!pool) return explain(pool.error());
  Answer answer{fmt::format("Number of Peers: {}\n", pool->others.size())};
  for (const PeerRow& peer : pool->others)
    answer.text +=
        fmt::format("\nHostname: {}\nUuid: {}\nState: Peer in Cluster ({})\n", peer.name, peer.id, peer.state());
  append_peers(answer.xml, pool->others);
  return answer;
}

Explained<Answer> pool_list(Context& context, const Arguments&) {
  const auto pool = read_pool(context);
  if (!pool) return explain(pool.error());
  std::vector<PeerRow> rows = pool->others;
  rows.push_back(pool->self);
  size_t width = 0;
  for (const PeerRow& row : rows) width = std::max(width, row.name.size());
  Answer answer{fmt::format("UUID\t\t\t\t\t{:<{}}\tState\n", "Hostname", width)};
  for (const PeerRow& row : rows) answer.text += fmt::format("{}\t{:<{}}\t{} \n", row.id, row.name, width, row.state());
  XmlElement& self = append_peers(answer.xml, pool->others).open("peer");
  self.add("uuid", pool->self.id).add("hostname", pool->self.name).add("connected", pool->self.is_connected);
  return answer;
}

}  // namespace voldfs::ctl::gluster
