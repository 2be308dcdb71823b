#include "tools/ctl/cluster/settings/secret_verbs.h"

#include <fmt/format.h>

#include <charconv>
#include <ctime>

#include "brick/base/config/keyring.h"
#include "brick/base/config/secret_text.h"
#include "brick/base/text/user_text.h"
#include "mgmt/host/access_status.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/settings/enforcement.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

// Only 0 may lack its unit: "24", taken for seconds, would shut all clients out.
std::optional<int64_t> parse_period_s(const std::string& text) {
  constexpr std::pair<std::string_view, int64_t> kUnits[] = {{"s", 1}, {"m", 60}, {"h", 3600}, {"d", 86'400}};
  if (text == "0") return 0;
  uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  for (const auto& [unit, seconds] : kUnits) {
    if (error == std::errc() && unit == end) return number * seconds;
  }
  return std::nullopt;
}

Explained<Report> begin_rotation(const Place& place, const std::string& name, mgmt::Request fields) {
  const bool has_older = runs_older_programs(place);
  if (!confirm(
          place,
          fmt::format("Every client needs the new secret before the previous one expires{}. Do you want to continue?",
                      has_older ? ", and clients running the first 0.1.0 release must then remount the volume" : "")))
    return declined("volume rotate-secret");
  auto report =
      changed("rotate-secret", name, change_volume(place, kRequestOp<mgmt::RotateSecret>, name, std::move(fields)));
  if (!report) return report;
  const Json result = report->json.at("result");
  report->text += result.contains("rotation_ends")
                      ? "The previous secret is valid until " + time_text(result.at("rotation_ends")) + " UTC.\n"
                      : "The previous secret is no longer valid.\n";
  report->text += fmt::format(
      "Put the output of `voldctl volume secret {0}` into /etc/voldfs/secrets/{0} on each client.\n"
      "Then create a new backup on a server, because older ones contain the previous secret: voldctl backup FILE\n",
      name);
  if (has_older)
    report->text +=
        "On clients running the first 0.1.0 release, wait until the previous secret has expired, then replace it "
        "and remount.\n";
  const auto has_secret = [&](const Json&, const status::Brick& live) {
    return Json(*live.secret_id) == result.at("secret_id");
  };
  if (const auto hosts = mgmt::older_mounts(await_enforcement(place, name, has_secret, *report)); !hosts.empty())
    add_note(*report,
             fmt::format("These clients run an older release, and must remount when the previous secret expires: {}.",
                         fmt::join(hosts, ", ")));
  return report;
}

// The bricks that may accept another secret than the volume's, as for add_pending().
Json bricks_behind(const Reading& reading, const Json& volume, const std::string& secret) {
  const std::string id = secret_id(parse_secret_text(secret, "").value_or(Secret()));
  Json behind = Json::array();
  for (const Json& brick : instances_in(volume.at("map"))) {
    if (!volume.value("started", false)) continue;
    const status::Brick& live = reading.live(brick);
    if (*live.unsure || live.secret_id.held.value_or(id) != id)
      behind.push_back(
          {{"brick", host_and_path(brick)}, {"trouble", "it is waiting for the secret from voldmgmt on its server"}});
  }
  return behind;
}

Explained<Report> rotation_status(const Place& place, const std::string& name) {
  auto reading = read_cluster(place, true, name);
  if (!reading) return explain(reading.error());
  Report report = report_of(*reading, "", {{"volume", name}});  // while the volume is in it
  const auto volumes = take_one_volume(*reading, name);
  if (!volumes) return explain(volumes.error());
  const status::Bricks& bricks = reading->status->bricks;
  int64_t ends = volumes->at(name).value("rotation_ends", int64_t{0});
  if (ends <= std::time(nullptr)) ends = 0;
  // A brick has its own clock, and may not have heard of `finish`.
  for (const auto& [id, live] : bricks) ends = std::max(ends, *live.rotation_ends);
  const auto hosts = mgmt::mounts_with_previous_secret(bricks);
  report.json.update({{"rotation_ends", ends == 0 ? Json() : Json(ends)}, {"previous_secret_hosts", hosts}});
  const auto secrets = read_secrets(place);
  if (!secrets) return explain(secrets.error());
  const std::string secret = secrets->state.at("volumes").value(name, Json::object()).value("secret", "");
  const Json behind = bricks_behind(*reading, volumes->at(name), secret);
  add_pending(report, behind, "These bricks may not have the current secret yet:");
  if (!behind.empty()) {
    report.text = "An earlier secret of volume " + name + " may still be valid.\n";
    return report;
  }
  if (ends == 0) {
    report.text = "Volume " + name + " accepts only its current secret.\n";
    return report;
  }
  report.text = fmt::format("The previous secret of volume {} is valid until {} UTC.\n", name, time_text(ends));
  report.text +=
      hosts.empty() ? "No mount uses it.\n" : fmt::format("The mounts on {} still use it.\n", fmt::join(hosts, ", "));
  return report;
}

Explained<Report> finish_rotation(const Place& place, const std::string& name) {
  const auto status = rotation_status(place, name);
  if (!status) return explain("volume rotate-secret: " + status.error());
  const auto hosts = status->json.at("previous_secret_hosts").get<Arguments>();
  const std::string warning =
      fmt::format("The mounts on {} lose access until they have the new secret.", fmt::join(hosts, ", "));
  if (!hosts.empty() && !confirm(place, warning + " Do you want to continue?")) return declined("volume rotate-secret");
  if (!status->json.at("pending").empty() &&
      !confirm(
          place,
          "Some bricks may not have the new secret yet, and their mounts may still use the previous one. Do you want "
          "to continue?"))
    return declined("volume rotate-secret");
  auto report = changed("rotate-secret", name, change_volume(place, kRequestOp<mgmt::RotateSecretFinish>, name, {}));
  if (!report) return report;
  if (!hosts.empty()) add_note(*report, warning);
  const Json id = report->json.at("result").at("secret_id");
  const auto has_one_secret = [&](const Json&, const status::Brick& live) {
    return Json(*live.secret_id) == id && !live.rotation_ends.has_value();
  };
  await_enforcement(place, name, has_one_secret, *report);
  return report;
}

}  // namespace

Explained<Report> rotate_secret(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"];
  if (line.has("status")) return rotation_status(place, name);
  if (line.has("finish")) return finish_rotation(place, name);
  mgmt::Request fields = {.force = line.has("force")};
  if (line.has("--period")) {
    const auto seconds = parse_period_s(line["--period"]);
    if (!seconds)
      return wrong_line("volume rotate-secret: " + quote_for_message(line["--period"]) +
                        " is not a period. Specify 0, or a whole number followed by s, m, h or d, as in 12h.");
    fields.period_s = *seconds;
  }
  return begin_rotation(place, name, std::move(fields));
}

}  // namespace voldfs::ctl
