#include "tools/ctl/cluster/client/state_source.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstring>
#include <functional>
#include <future>
#include <set>

#include "brick/base/clock.h"
#include "brick/base/config/ports.h"
#include "brick/base/host.h"
#include "brick/base/text/json_input.h"
#include "brick/base/text/user_text.h"
#include "brick/base/unique_fd.h"
#include "mgmt/host/brick_questions.h"
#include "mgmt/host/older_programs.h"
#include "mgmt/member/node.h"
#include "mgmt/net/http.h"
#include "mgmt/util/files.h"
#include "mgmt/util/secret.h"
#include "mgmt/util/webhook_url.h"
#include "tools/ctl/brick_spec.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/client/left_maps.h"

namespace voldfs::ctl {

namespace {

// A daemon that hangs must not make a read take longer than a second; one of a busy machine is given as long.
constexpr int kAnswerMs = 950;
// After which it is looked what can be said without the daemon.
constexpr auto kSilent = std::chrono::milliseconds(250);
// That look ends when a daemon that waits for a silent host answers, so that it does not hold up the answer.
constexpr int64_t kFallbackMs = 800;
constexpr int64_t kAskBricksMs = 650, kAskBricksMinMs = 100;
constexpr int kStateMs = 800;
// To take a large answer apart and to print it belongs to that second: it is waited for less long.
constexpr int64_t kBytesPerMs = 28 << 10, kPrintingMaxMs = 350;
constexpr int kRemoteTimeoutMs = 5000;  // at least: the way may be long, and there is nobody else to ask
constexpr size_t kListedMax = 8;

mgmt::HttpTarget target_of(const Place& place) {
  if (place.remote) return {"", place.remote->address, place.remote->port, place.remote->tls};
  return {place.run_dir + "/voldmgmt.socket", "", 0, nullptr};
}

std::string age_text(int64_t ms) {
  constexpr std::pair<int64_t, const char*> kUnits[] = {
      {86'400'000, " days"}, {3'600'000, " hours"}, {60'000, " minutes"}};
  for (const auto& [unit_ms, word] : kUnits)
    if (ms >= 2 * unit_ms) return std::to_string(ms / unit_ms) + word;
  return std::to_string(ms / 1000) + "." + std::to_string(ms % 1000 / 100) + " s";
}

enum class Daemon {
  kRuns,     // a process has the socket, be it one that hangs
  kForRoot,  // whoever is not root cannot tell
  kNone,
};

Daemon look_for_daemon(const Place& place) {
  if (place.remote) return Daemon::kRuns;  // it did when it was found
  const unique_fd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::string path = target_of(place).unix_socket;
  if (!fd || path.size() >= sizeof address.sun_path) return Daemon::kNone;
  std::memcpy(address.sun_path, path.c_str(), path.size() + 1);
  if (::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 || errno == EAGAIN)
    return Daemon::kRuns;
  return errno == EACCES ? Daemon::kForRoot : Daemon::kNone;
}

// How long a status may take: of one volume, or of everything, about which the size of the state's file tells.
int64_t status_ms(const Place& place, const std::optional<std::string>& volume) {
  struct stat st {};
  if (volume || ::stat((place.state_dir + "/state.json").c_str(), &st) != 0) return kAnswerMs;
  return kAnswerMs - std::min<int64_t>(st.st_size / kBytesPerMs, kPrintingMaxMs);
}

// What a reading is to have in it.
struct Wanted {
  bool status = false, secrets = false;
  std::optional<std::string> volume = std::nullopt;  // as of read_cluster()
  int64_t until_ms = boottime_ms() + kAnswerMs;
  mgmt::BrickDetail detail = mgmt::BrickDetail::kStatus;

  bool has(const std::string& name) const { return !volume || *volume == name; }
  // How long bricks may take to answer.
  uint32_t bricks_ms() const {
    return static_cast<uint32_t>(std::clamp(until_ms - boottime_ms(), kAskBricksMinMs, kAskBricksMs));
  }
};

// Every brick of a started volume, asked itself. Of the document only what that takes is read: to make a whole state of
// thousands of volumes would take longer than the bricks.
status::Bricks ask_all(const Json& document, const Wanted& wanted) {
  std::vector<mgmt::BrickContact> contacts;
  for (const auto& [name, volume] : document.at("volumes").items()) {
    if (!volume.at("started").get<bool>()) continue;
    const Json& map = volume.at("map");
    for (const Json& brick : map.at("bricks")) {
      for (const Json& instance : instances_of(brick)) {
        mgmt::BrickContact& contact = contacts.emplace_back();
        contact.volume = Id::parse(map.at("volume").at("id").get<std::string>()).value_or(Id{});
        contact.secret = volume.at("secret").get<std::string>();
        contact.previous_secret = volume.value("secret_before", "");
        contact.previous_until = volume.value("rotation_ends", int64_t{0});
        contact.brick.id = instance_id(instance);
        contact.brick.brick_id = instance_id(brick);
        contact.brick.ordinal = brick.at("ordinal");
        contact.brick.host = instance.at("host").get<std::string>();
        contact.brick.port = instance.at("port");
        contact.brick.unix_socket = instance.at("unix").get<std::string>();
      }
    }
  }
  return mgmt::ask_bricks(contacts, wanted.bricks_ms(), wanted.detail);
}

// What the maps of volumes tell that are left on this node.
Explained<Reading> read_maps(const Place& place, const Wanted& wanted, const std::string& trouble) {
  const auto volumes = left_volumes(place);
  if (volumes.empty())
    return explain(trouble + ". Start voldmgmt, or run the command on another server. It does not work on a client.");
  Reading reading;
  reading.from_files = reading.from_maps = true;
  reading.trouble = trouble;
  reading.age_ms = -1;
  std::vector<mgmt::BrickContact> contacts;
  std::set<std::string> nodes;
  reading.state["volumes"] = Json::object();
  for (const auto& [name, volume] : volumes) {
    if (!wanted.has(name)) continue;
    reading.state["volumes"][name] = {{"map", Json::parse(volume.map.to_json())}, {"started", volume.map.started}};
    if (wanted.secrets) reading.state["volumes"][name]["secret"] = volume.secret;
    if (wanted.secrets && !volume.servers_key.empty())
      reading.state["volumes"][name]["servers_key"] = volume.servers_key;
    for (const mgmt::BrickInstance& brick : mgmt::instances_of(volume.map)) {
      nodes.insert(brick.node);
      if (volume.map.started) contacts.push_back({volume.map.volume, volume.secret, brick});
    }
  }
  if (wanted.status)
    reading.status = {
        {mgmt::ask_bricks(contacts, wanted.bricks_ms(), wanted.detail), {}, {nodes.begin(), nodes.end()}}};
  return reading;
}

Explained<Reading> read_files(const Place& place, const Wanted& wanted) {
  std::string trouble = daemon_trouble(place);
  if (place.remote) return explain(trouble + ".");
  KeptState kept = read_kept_state(place);
  if (kept.error == EACCES)
    return explain(trouble + ", and " + place.state_dir +
                   "/state.json is readable only by root. Run voldctl as root.");
  if (kept.error != 0) trouble += ", and " + place.state_dir + "/state.json " + kept.trouble();
  if (kept.document.is_null()) return read_maps(place, wanted, trouble);
  Reading reading;
  reading.from_files = true;
  if (kept.error != 0) reading.source = "the copy in " + kept.path;
  reading.trouble = std::move(trouble);
  reading.self = kept.document.value("node", "");
  reading.state = std::move(kept.document.at("state"));  // of thousands of volumes every copy takes its time
  Json volumes = Json::object();
  for (auto& [name, volume] : reading.state.at("volumes").items()) {
    if (wanted.has(name)) volumes[name] = std::move(volume);
  }
  reading.state["volumes"] = std::move(volumes);
  const auto written_ms = mgmt::written_ms(kept.path);
  reading.age_ms = written_ms ? boottime_ms() - *written_ms : -1;
  if (wanted.status) {
    std::vector<std::string> missing;
    for (const Json& peer : reading.state["peers"]) missing.push_back(peer.at("name"));
    reading.status = {{ask_all(reading.state, wanted), {}, std::move(missing)}};
  }
  reading.state.erase("remembered");
  for (auto& [name, volume] : reading.state["volumes"].items()) {
    if (!wanted.secrets) volume.erase("secret");
    if (!wanted.secrets) volume.erase("servers_key");
    volume.erase("secret_before");
  }
  return reading;
}

}  // namespace

std::string listed(const std::vector<std::string>& names) {
  std::string text;
  for (size_t i = 0; i < names.size() && i < kListedMax; ++i) text += (i == 0 ? "" : ", ") + names[i];
  return names.size() <= kListedMax ? text : text + " and " + std::to_string(names.size() - kListedMax) + " more";
}

Explained<void> find_remote(Place& place, const std::string& host) {
  // Such names often have an address that the daemon does not listen at.
  char own[HOST_NAME_MAX + 1] = {};
  ::gethostname(own, sizeof own - 1);
  if (host == "localhost" || host == own) return {};
  const HostPort there = parse_host(host, kApiPort);
  const auto addresses = resolve_all(there.host);
  if (!addresses) return explain(addresses.error());
  const std::string file = place.conf_dir + "/secret";
  const auto secret = mgmt::load_secret(file);
  if (!secret)
    return explain(secret.error() + " Connecting to " + host +
                   " requires the cluster's secret. As root, copy that file from any server of the cluster.");
  if (auto prepared = mgmt::Tls::prepare_openssl(); !prepared) return prepared;
  // Nobody is to come back to this end: its certificate is of no address.
  const auto tls = std::make_shared<const mgmt::Tls>(*secret, "voldctl", "0.0.0.0");
  std::string trouble;
  bool foreign = false;
  for (const std::string& address : *addresses) {
    auto verdict = mgmt::Tls::Other::Verdict::kUnknown;
    const auto reply =
        mgmt::http_call({"", address, there.port, tls, &verdict}, "GET", "/healthz", "", kRemoteTimeoutMs);
    if (reply) {
      place.remote = Remote{host, address, there.port, tls};
      return {};
    }
    foreign |= verdict == mgmt::Tls::Other::Verdict::kForeign;
    if (trouble.empty()) trouble = reply.error();
  }
  return explain(foreign ? host + " belongs to another cluster: it does not use the secret in " + file + "."
                         : host + " does not respond. " + trouble);
}

std::string KeptState::trouble() const {
  return error == EBADMSG ? "is damaged" : "cannot be read (" + std::string(std::strerror(error)) + ")";
}

KeptState read_kept_state(const Place& place) {
  KeptState kept;
  for (const std::string& directory : {place.state_dir, place.conf_dir}) {
    kept.path = directory + "/state.json";
    if (auto document = mgmt::read_document(kept.path)) kept.document = std::move(*document);
    else if (kept.error == 0) kept.error = document.error().code;
    if (!kept.document.is_null()) break;
  }
  return kept;
}

std::string node_text(const Place& place) { return place.remote ? place.remote->host : "this server"; }

bool daemon_runs(const Place& place) { return look_for_daemon(place) == Daemon::kRuns; }

std::string daemon_trouble(const Place& place) {
  const Daemon daemon = look_for_daemon(place);
  return daemon == Daemon::kRuns      ? "voldmgmt on " + node_text(place) + " does not respond"
         : daemon == Daemon::kForRoot ? "voldmgmt on this server accepts commands only from root"
                                      : "voldmgmt is not running on this server";
}

std::vector<std::string> Reading::unsure_bricks() const {
  std::vector<std::string> names;
  if (!status.has_value()) return names;
  const Json& volumes = state.at("volumes");
  for (const auto& [name, volume] : volumes.items()) {
    if (!volume.value("started", false)) continue;
    for (const Json& brick : instances_in(volume.at("map")))
      if (*live(brick).unsure) names.push_back(host_and_path(brick));
  }
  return names;
}

const status::Brick& Reading::live(const Json& brick) const { return live_in(status->bricks, brick); }

bool Reading::complete() const { return quorum && status->missing.empty() && unsure_bricks().empty(); }

std::string Reading::note() const {
  if (complete()) return "";
  std::string text;
  if (from_maps) {
    return trouble + ". This output is based on the volume maps found on this server, so volumes may be missing." +
           (!status.has_value() ? "" : " The bricks were queried directly.");
  }
  if (from_files) {
    text = trouble + ". This output is based on " + source;
    if (age_ms >= 0) text += ", last changed " + age_text(age_ms) + " ago";
    if (status.has_value()) text += ". The bricks were queried directly";
    return text + ".";
  }
  if (!quorum) {
    text = "This server cannot reach a majority of the cluster" +
           (age_ms < 0 ? std::string(", and has not reached one since it started")
                       : ", so its information is " + age_text(age_ms) + " old") +
           ".";
  }
  const auto add = [&](const char* what, const std::vector<std::string>& names) {
    if (!names.empty()) text += (text.empty() ? "" : " ") + std::string(what) + listed(names) + ".";
  };
  if (status.has_value()) add("These peers do not answer: ", status->missing);
  add("The state of these bricks is unknown, because they are unreachable: ", unsure_bricks());
  return text;
}

Json Reading::about() const {
  Json json = {{"complete", complete()}, {"quorum", quorum}, {"age_ms", age_ms}, {"from_files", from_files}};
  if (status.has_value()) json["missing"] = status->missing;
  return json;
}

static Reading reading_of(const Json& json) {
  Reading reading;
  reading.self = json.at("known").at("node").get<std::string>();
  reading.quorum = json.at("known").at("quorum").get<bool>();
  reading.age_ms = json.at("known").at("age_ms").get<int64_t>();
  return reading;
}

// What the daemon answers; null: there is none, or it does not answer in time.
static Json ask_daemon(const Place& place, const std::string& path, int timeout_ms) {
  const auto reply = call(place, "GET", path, "", timeout_ms);
  Json json = reply && reply->status == 200 ? parse_json_or_null(reply->body, kStateJson) : Json();
  return json.is_object() ? std::move(json) : Json();
}

// `answered` makes the reading of the daemon's answer, which it may take apart.
static Explained<Reading> ask_or_read(const Place& place, const std::string& path, const Wanted& wanted,
                                      const std::function<void(Reading&, Json&)>& answered) {
  if (!daemon_runs(place)) return read_files(place, wanted);
  const int timeout_ms = wanted.status ? static_cast<int>(wanted.until_ms - boottime_ms()) : kStateMs;
  auto asked = std::async(std::launch::async, [&] { return ask_daemon(place, path, timeout_ms); });
  // Large files take their time, and bricks to answer: both are seen to before the daemon is given up.
  std::optional<Explained<Reading>> without;
  Wanted meanwhile = wanted;
  meanwhile.until_ms = std::min(wanted.until_ms, boottime_ms() + kFallbackMs);
  if (asked.wait_for(kSilent) != std::future_status::ready) without = read_files(place, meanwhile);
  Json json = asked.get();
  if (json.is_null()) return without ? std::move(*without) : read_files(place, wanted);
  Reading reading = reading_of(json);
  answered(reading, json);
  return reading;
}

// What is no name of a volume asks for none.
static std::string volume_query(const std::optional<std::string>& volume) {
  return volume ? "?volume=" + (mgmt::valid_name(*volume) ? *volume : "") : "";
}

Explained<Reading> read_cluster(const Place& place, bool with_status, const std::optional<std::string>& volume) {
  return ask_or_read(place, (with_status ? "/v1/status" : "/v1/state") + volume_query(volume),
                     {.status = with_status, .volume = volume, .until_ms = boottime_ms() + status_ms(place, volume)},
                     [&](Reading& reading, Json& json) {
                       reading.state = std::move(json.at("state"));
                       if (with_status) reading.status = json.at("status").get<status::Cluster>();
                     });
}

Explained<Reading> read_status_patiently(const Place& place) {
  auto answer = get(place, "/v1/status", kReadTimeoutMs);
  if (!answer) return read_cluster(place, true);
  Reading reading = reading_of(*answer);
  reading.state = std::move(answer->at("state"));
  reading.status = answer->at("status").get<status::Cluster>();
  return reading;
}

bool runs_older_programs(const Place& place) {
  const auto reading = read_cluster(place, true);
  return reading && mgmt::has_older_programs(reading->status->bricks);
}

Explained<Reading> read_counters(const Place& place, const std::optional<std::string>& volume) {
  const Wanted wanted{.status = true, .volume = volume, .detail = mgmt::BrickDetail::kCounters};
  return ask_or_read(place, "/v1/counters" + volume_query(volume), wanted, [](Reading& reading, Json& json) {
    reading.state = std::move(json.at("state"));
    reading.status = {{json.at("bricks").get<status::Bricks>()}};
  });
}

Explained<Reading> read_volume_names(const Place& place) {
  return ask_or_read(place, "/v1/volume-names", {}, [](Reading& reading, const Json& json) {
    reading.state["volumes"] = Json::object();
    for (const Json& name : json.at("names")) reading.state["volumes"][name.get<std::string>()] = nullptr;
  });
}

static Explained<Json> parsed(const Explained<mgmt::HttpReply>& reply);

Explained<Reading> read_secrets(const Place& place) {
  // Of a daemon that knows nothing yet, the files are at most of a cluster that it has left.
  const auto reply = call(place, "GET", "/v1/backup", "", kReadTimeoutMs);
  if (!reply) return read_files(place, {.secrets = true});
  const auto backup = parsed(reply);
  if (!backup) return explain(backup.error());
  Reading reading = reading_of(*backup);
  reading.state = backup->at("state");
  return reading;
}

Explained<Reading> read_peers(const Place& place, bool with_status) {
  auto reading = read_cluster(place, with_status, "");
  if (reading && reading->from_maps)
    return explain(
        reading->trouble +
        ". Only volume maps were found on this server, and they do not contain this information. Start voldmgmt, or "
        "run the command on another server.");
  return reading;
}

Explained<mgmt::HttpReply> call(const Place& place, const std::string& method, const std::string& path,
                                const std::string& body, int timeout_ms) {
  return mgmt::http_call(target_of(place), method, path, body,
                         place.remote ? std::max(timeout_ms, kRemoteTimeoutMs) : timeout_ms);
}

static Explained<Json> parsed(const Explained<mgmt::HttpReply>& reply) {
  if (!reply) return explain(reply.error());
  auto json = parse_json(reply->body, kStateJson, "The reply from voldmgmt");
  if (!json) return json;
  if (!json->is_object()) return explain("The reply from voldmgmt is not a JSON object.");
  if (json->contains("error")) return explain(json->value("error", ""));
  return json;
}

std::string daemon_advice(const Place& place) {
  const Daemon daemon = look_for_daemon(place);
  return daemon_trouble(place) + (daemon == Daemon::kRuns      ? ". Check its log with `journalctl -u voldmgmt`."
                                  : daemon == Daemon::kForRoot ? ". Run voldctl as root."
                                                               : ". Start it with `systemctl start voldmgmt`.");
}

bool daemon_answers(const Place& place) { return call(place, "GET", "/healthz", "", kReadTimeoutMs).has_value(); }

Explained<Json> get(const Place& place, const std::string& path, int timeout_ms) {
  // One that hangs is not given the time that a long answer takes.
  if (!daemon_runs(place) || (timeout_ms > kReadTimeoutMs && !daemon_answers(place)))
    return explain(daemon_advice(place));
  return parsed(call(place, "GET", path, "", timeout_ms));
}

// The first key or string that is not UTF-8; null: there is none.
static const std::string* find_invalid_text(const Json& json) {
  if (json.is_string()) return is_utf8(json.get_ref<const std::string&>()) ? nullptr : json.get_ptr<const std::string*>();
  if (!json.is_structured()) return nullptr;
  for (auto each = json.begin(); each != json.end(); ++each) {
    if (json.is_object() && !is_utf8(each.key())) return &each.key();
    if (const std::string* invalid = find_invalid_text(*each)) return invalid;
  }
  return nullptr;
}

Explained<std::string> request_text(const Json& body) {
  const std::string* const invalid = find_invalid_text(body);
  if (!invalid) return body.dump();
  return explain("Nothing was changed: " + quote_for_message(mgmt::without_password(*invalid)) +
                 " is not UTF-8. Names, paths and option values must be valid UTF-8.");
}

Explained<Json> post(const Place& place, const std::string& path, const Json& body, int timeout_ms) {
  if (!daemon_runs(place)) return explain("Nothing was changed: " + daemon_advice(place));
  const auto text = request_text(body);
  if (!text) return explain(text.error());
  return parsed(call(place, "POST", path, *text, timeout_ms));
}

Explained<Json> mgmt_token(const Place& place) { return get(place, "/v1/token", kReadTimeoutMs); }

Report report_of(const Reading& reading, std::string text, Json json) {
  json["about"] = reading.about();
  Report report{std::move(text), std::move(json)};
  report.note = reading.note();
  report.exit_code = reading.complete() ? kExitDone : kExitPartial;
  return report;
}

}  // namespace voldfs::ctl
