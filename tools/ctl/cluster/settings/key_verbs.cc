#include "tools/ctl/cluster/settings/key_verbs.h"

#include <fmt/format.h>
#include <unistd.h>

#include "brick/base/config/secret_text.h"
#include "mgmt/host/access_status.h"
#include "mgmt/util/refusals.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/client/volume_secrets.h"
#include "tools/ctl/cluster/settings/enforcement.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

constexpr const char* kKeysLockOut =
    "Some bricks or mounts run an older release, and the first key of a volume cannot be undone. Servers that run a "
    "release before 0.5.0 can then no longer join the cluster or serve this volume. Older mounts keep working. Do you "
    "want to continue?";

Json key_to_json(const NamedKey& key) {
  return {{"name", key.name}, {"number", key.number}, {"right", key.right.word}};
}

// Returns the status of the bricks.
status::Bricks await_key_change(const Place& place, const std::string& name, Report& report) {
  const auto has_change = [](const Json& volume, const status::Brick& live) {
    const auto keys = KeyList::of_map(volume.at("map"));
    return keys && keys->digest() == *live.keys_digest;
  };
  return await_enforcement(place, name, has_change, report);
}

Explained<Report> show_key(const Place& place, const std::string& name, const std::string& key_name) {
  const auto secrets = read_secrets(place);
  const auto volume = secrets.and_then([&](const Reading& all) { return volume_with_secrets(all, name); });
  if (!volume) return explain("volume key: " + volume.error());
  const NamedKey* const key = (*volume)->map.keys.find(key_name);
  if (key == nullptr) return explain("volume key: " + mgmt::no_key(name, key_name));
  const std::string text = secret_digits(key->secret(parse_secret_text((*volume)->servers_key, "").value_or(Secret())));
  if (text.empty())
    return explain("volume key: this server cannot derive the key " + key_name +
                   ". Run the command on another server.");
  Json json = key_to_json(*key);
  json.update({{"volume", name}, {"key", text}});
  return report_of(*secrets, text + "\n", std::move(json));
}

Explained<Report> add_key(const Place& place, const std::string& name, const std::string& key_name, KeyRight right) {
  // Whoever has left out the name would hand out a key with all rights.
  if (key_name == to_string(KeyRight::kSnapshots))
    return wrong_line("volume key: specify a name for the key, as in `voldctl volume key " + name +
                      " add backup snapshots`.");
  const auto volume = read_volume_with_secrets(place, name);
  if (!volume) return changed("key", name, explain(volume.error()));
  if (!(*volume)->map.keys.was_ever_used() && ::isatty(STDIN_FILENO) != 0 && runs_older_programs(place) &&
      !confirm(place, kKeysLockOut))
    return declined("volume key");
  auto report = changed("key", name,
                        change_volume(place, kRequestOp<mgmt::AddKey>, name, {.key_name = key_name, .right = {right}}));
  if (!report) return report;
  await_key_change(place, name, *report);
  const auto shown = show_key(place, name, key_name);
  if (!shown)
    return explain(fmt::format("{} The key was added. To print it, run `voldctl volume key {} show {}`.", shown.error(),
                               name, key_name));
  report->text = shown->text;
  report->json.update(shown->json);
  return report;
}

Explained<Report> revoke_key(const Place& place, const std::string& name, const std::string& key_name) {
  auto report = changed("key", name, change_volume(place, kRequestOp<mgmt::RevokeKey>, name, {.key_name = key_name}));
  if (!report) return report;
  const status::Bricks bricks = await_key_change(place, name, *report);
  Arguments offline;
  if (const auto volume = read_volume_with_secrets(place, name); volume && (*volume)->map.started) {
    for (const mgmt::BrickInstance& brick : mgmt::instances_of((*volume)->map))
      if (!bricks.of(brick.id).online && !*bricks.of(brick.id).unsure) offline.push_back(mgmt::name_of(brick));
  }
  report->json["offline"] = offline;
  if (!offline.empty())
    add_note(*report, fmt::format("These bricks are offline, and learn of the revocation from the voldmgmt on their "
                                  "server: {}.",
                                  fmt::join(offline, ", ")));
  return report;
}

Explained<Report> list_keys(const Place& place, const std::string& name) {
  auto reading = read_cluster(place, true, name);
  if (!reading) return explain(reading.error());
  Report report = report_of(*reading, "", {{"volume", name}, {"keys", Json::array()}});  // while the volume is in it
  const auto volumes = take_one_volume(*reading, name);
  if (!volumes) return explain(volumes.error());
  const auto keys = KeyList::of_map(volumes->at(name).at("map"));
  if (!keys) return explain("volume key: " + keys.error() + ".");
  Table table({"Name", "Number", "Right", "Connected from"});
  for (const NamedKey& key : keys->valid) {
    const auto hosts = mgmt::hosts_of_mounts(reading->status->bricks,
                                             [&](const status::Client& client) { return *client.key == key.number; });
    table.add({key.name, std::to_string(key.number), key.right.word,
               hosts.empty() ? "-" : fmt::format("{}", fmt::join(hosts, ", "))});
    report.json["keys"].emplace_back(key_to_json(key))["hosts"] = hosts;
  }
  report.text = keys->valid.empty() ? "Volume " + name + " has no keys.\n" : table.text();
  return report;
}

Explained<Report> manage_keys(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"], key_name = line["KEYNAME"];
  if (line.has("add"))
    return add_key(place, name, key_name, line.has("snapshots") ? KeyRight::kSnapshots : KeyRight::kFull);
  if (line.has("revoke")) return revoke_key(place, name, key_name);
  return line.has("show") ? show_key(place, name, key_name) : list_keys(place, name);
}

}  // namespace

std::vector<Verb> key_verbs() {
  return {{.name = "key",
           .summary = "Give single clients a key that can be revoked",
           .forms = {"NAME add KEYNAME [snapshots]", "NAME list", "NAME show|revoke KEYNAME"},
           .example = "vol add backup snapshots",
           .run = manage_keys,
           .details = "A client uses its key in place of the volume's secret.\n"
                      "  add     Create a key, and print it. With `snapshots`, it can only read snapshots\n"
                      "  list    Show the keys, and the hosts that are using them\n"
                      "  show    Print a key again\n"
                      "  revoke  End the access of the key's clients immediately\n"}};
}

}  // namespace voldfs::ctl
