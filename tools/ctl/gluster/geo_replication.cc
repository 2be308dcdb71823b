#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>

#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/mirrors/mirror_verbs.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/gluster/volume_view.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl::gluster {
namespace {

// One row of the status. GlusterFS has one for each brick of the source.
struct GeoPair {
  BrickView brick{};
  std::string volume{}, secondary{}, secondary_node{}, state{}, crawl{}, last_synced{};
};
using GeoSession = std::vector<GeoPair>;
// The keys are the names of this cluster's volumes.
using GeoSessions = std::map<std::string, std::vector<GeoSession>>;

constexpr const char* kNotApplicable = "N/A";
constexpr size_t kGeoColumns = 16, kGeoBriefColumns = 9;
using GeoRow = std::array<std::string, kGeoColumns>;

// `state` is GlusterFS's word for a mirror that is not started, or an empty string.
GeoPair geo_pair(const auto& mirror, int64_t taken_s, const std::string& state) {
  GeoPair pair{.state = state, .crawl = kNotApplicable, .last_synced = kNotApplicable};
  if (state.empty()) pair.state = mirror.late || !mirror.error.empty() ? "Faulty" : "Active";
  if (pair.state != "Active") return pair;
  pair.crawl = mirror.lag_s.has_value() ? "Changelog Crawl" : "Hybrid Crawl";
  if (mirror.lag_s.has_value()) pair.last_synced = time_text(taken_s);
  return pair;
}

// A source knows a mirror only by the name of its key.
GeoSession session_at_source(const mgmt::FollowerStatus& follower, const Reading& reading) {
  GeoSession session;
  for (const BrickView& brick : brick_views(reading.state.at("volumes").at(follower.name))) {
    const auto& replica = reading.status->bricks.of(brick.id).replica;
    const bool is_passive = replica.has_value() && !replica->is_primary();
    GeoPair& pair = session.emplace_back(geo_pair(follower, follower.base_taken, is_passive ? "Passive" : ""));
    if (!reading.status->bricks.of(brick.id).online) pair = geo_pair(follower, 0, "Faulty");
    pair.brick = brick;
    pair.volume = follower.name;
    pair.secondary = follower.key_name + "::" + follower.name;
    pair.secondary_node = follower.key_name;
  }
  return session;
}

// A mirror does not store the bricks of its source, so it has a single row.
GeoSession session_at_mirror(const mgmt::MirrorStatus& mirror, const Reading& reading) {
  const char* const idle = mirror.snapshot.empty() && !mirror.round.has_value() ? "Created" : "Stopped";
  GeoPair pair = geo_pair(mirror, mirror.snapshot_taken, mirror.state == status::MirrorState::kStarted ? "" : idle);
  pair.brick = {.id = "", .host = mirror.servers.at(0), .path = kNotApplicable, .peer_id = Id().uuid()};
  pair.volume = mgmt::printable(mirror.volume);
  pair.secondary_node = brick_views(reading.state.at("volumes").at(mirror.name)).at(0).host;
  pair.secondary = pair.secondary_node + "::" + mirror.name;
  return {pair};
}

void append_geo_pair(XmlElement& session, const GeoPair& pair) {
  XmlElement& element = session.open("pair").add("primary_node", pair.brick.host).add("primary_brick", pair.brick.path);
  element.add("secondary_user", "root").add("secondary", pair.secondary).add("secondary_node", pair.secondary_node);
  element.add("status", pair.state).add("crawl_status", pair.crawl);
  for (const char* tag : {"entry", "data", "meta", "failures", "checkpoint_completed"})
    element.add(tag, kNotApplicable);
  element.add("primary_node_uuid", pair.brick.peer_id).add("last_synced", pair.last_synced);
  element.add("checkpoint_time", kNotApplicable).add("checkpoint_completion_time", kNotApplicable);
}

std::string geo_table(const std::vector<GeoRow>& rows, size_t columns) {
  constexpr size_t kGap = 4;
  std::vector<std::string> lines(rows.size());
  for (size_t column = 0; column < columns; ++column) {
    size_t width = 0;
    for (const GeoRow& row : rows) width = std::max(width, text_width(row.at(column)) + kGap);
    for (size_t i = 0; i < rows.size(); ++i)
      lines[i] += fmt::format("{:<{}}", rows[i].at(column).empty() ? kNotApplicable : rows[i].at(column), width);
  }
  lines.insert(lines.begin() + 1, std::string(lines[0].size() - 1, '-'));
  return fmt::format(" \n{}\n", fmt::join(lines, "\n"));
}

Answer geo_status_answer(const GeoSessions& sessions, size_t columns) {
  std::vector<GeoRow> rows = {{"PRIMARY NODE", "PRIMARY VOL", "PRIMARY BRICK", "SECONDARY USER", "SECONDARY",
                               "SECONDARY NODE", "STATUS", "CRAWL STATUS", "LAST_SYNCED", "ENTRY", "DATA", "META",
                               "FAILURES", "CHECKPOINT TIME", "CHECKPOINT COMPLETED", "CHECKPOINT COMPLETION TIME"}};
  Answer answer;
  XmlElement& root = answer.xml.open("geoRep");
  for (const auto& [name, of_volume] : sessions) {
    XmlElement& list = root.open("volume").add("name", name).open("sessions");
    for (const GeoSession& session : of_volume) {
      XmlElement& element = list.open("session");
      element.add("session_secondary", session.at(0).brick.peer_id + ":ssh://" + session.at(0).secondary);
      for (const GeoPair& pair : session) {
        append_geo_pair(element, pair);
        rows.push_back({pair.brick.host, pair.volume, pair.brick.path, "root", pair.secondary, pair.secondary_node,
                        pair.state, pair.crawl, pair.last_synced});
      }
    }
  }
  answer.text = geo_table(rows, columns);
  return answer;
}

std::string geo_replication_advice(const Arguments& arguments) {
  constexpr std::pair<const char*, const char*> kVerbs[] = {{"create", "create COPY HOST:/VOLUME --key=FILE"},
                                                            {"start", "start COPY"},
                                                            {"resume", "start COPY"},
                                                            {"stop", "stop COPY"},
                                                            {"pause", "stop COPY"},
                                                            {"delete", "delete COPY"},
                                                            {"config", "config COPY"}};
  const auto* const found = std::ranges::find_if(
      kVerbs, [&](const auto& verb) { return std::ranges::find(arguments, verb.first) != arguments.end(); });
  return fmt::format(
      "In voldfs, the secondary volume is called a mirror, and it pulls from its source. Run this at the "
      "mirror's site: voldctl mirror {}",
      found == std::end(kVerbs) ? "--help" : found->second);
}

}  // namespace

// The secondary's URL is ignored, because a source does not know the addresses of its mirrors.
Explained<Answer> volume_geo_replication(Context& context, const Arguments& arguments) {
  const bool has_detail = arguments.size() > 1 && arguments.back() == "detail";
  const size_t verb = arguments.size() - (has_detail ? 2 : 1);
  if (arguments[verb] != "status" || verb > 2) return explain(geo_replication_advice(arguments));
  const std::string name = verb == 0 ? "" : arguments[0];
  const auto survey = MirrorSurvey::of(context.place, name);
  if (!survey) return explain(survey.error());
  for (const std::string& gap : survey->gaps) context.note_report({"", nullptr, gap, kExitPartial});
  for (const Json& finding : survey->findings) context.note(finding.at("what"));

  GeoSessions sessions;
  for (const mgmt::FollowerStatus& each : survey->health.followers)
    sessions[each.name].push_back(session_at_source(each, survey->reading));
  for (const mgmt::MirrorStatus& each : survey->health.mirrors)
    if (each.state != status::MirrorState::kPromoted)
      sessions[each.name].push_back(session_at_mirror(each, survey->reading));
  Answer answer = geo_status_answer(sessions, has_detail ? kGeoColumns : kGeoBriefColumns);
  if (sessions.empty())
    answer.text = "No active geo-replication sessions" + (name.empty() ? "" : " for " + name) + "\n";
  return answer;
}

}  // namespace voldfs::ctl::gluster
