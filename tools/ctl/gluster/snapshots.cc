#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "brick/base/config/snapshot_list.h"
#include "tools/ctl/cluster/snapshots/snapshot_verbs.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl::gluster {
namespace {

// What GlusterFS can set, with the one value that it has in voldfs.
struct SnapshotSetting {
  std::string_view key, value;
  const char* tag;
  bool is_limit;
};

static_assert(kSnapshotsMax == 256);
constexpr SnapshotSetting kSnapshotSettings[] = {{"snap-max-hard-limit", "256", "newHardLimit", true},
                                                 {"snap-max-soft-limit", "100", "newSoftLimit", true},
                                                 {"auto-delete", "disable", "autoDelete", false},
                                                 {"activate-on-create", "enable", "activateOnCreate", false}};

// A volume that could not be asked may have some.
const char* text_if_none(const Context& context, const Json& snapshots) {
  return snapshots.empty() && !context.is_incomplete ? kNoSnapshotsText : "";
}

XmlElement& add_name_and_uuid(XmlElement& element, const Json& snapshot) {
  return element.add("name", snapshot.value("name", "")).add("uuid", snapshot.value("id", ""));
}

void append_origin(XmlElement& parent, const std::string& name, const Json& volume) {
  XmlElement& origin = parent.open("originVolume").add("name", name);
  origin.add("snapCount", volume.value("count", 0)).add("snapRemaining", volume.value("available", 0));
}

// One snapshot of `snapshot info`. Appends its XML, and returns its text.
std::string describe_snapshot(XmlElement& list, const Json& snapshot, const Json& volumes, bool is_below_volume) {
  const std::string origin = snapshot.at("volume"), created = time_text(snapshot.at("created")) + " +0000";
  const std::string state = snapshot.value("broken", false) ? "Stopped" : "Started";
  std::string digits = snapshot.at("id");
  std::erase(digits, '-');
  XmlElement& element = add_name_and_uuid(list.open("snapshot"), snapshot);
  element.add("description", "").add("createTime", created).add("volCount", 1);
  XmlElement& part = element.open("snapVolume").add("name", digits).add("status", state);

  std::string text =
      fmt::format("{0}{1:<25} : {2}\n{0}{3:<25} : {4}\n{0}{5:<25} : {6}\n", is_below_volume ? "\t" : "", "Snapshot",
                  snapshot.value("name", ""), "Snap UUID", snapshot.value("id", ""), "Created", created);
  if (!is_below_volume) {
    const Json& volume = volumes.at(origin);
    append_origin(part, origin, volume);
    text += fmt::format(
        "Snap Volumes:\n\n\tSnap Volume Name          : {0}\n\tOrigin Volume name        : {1}\n"
        "\tSnaps taken for {1}      : {2}\n\tSnaps available for {1}  : {3}\n",
        digits, origin, volume.value("count", 0), volume.value("available", 0));
  }
  return text + "\tStatus                    : " + state + "\n \n";
}

// The same for a brick of `snapshot status`. Its file system stands for the logical volume.
std::string describe_snapshot_brick(XmlElement& volume, const Json& brick) {
  const double size = brick.at("total_bytes"), used = size - brick.at("free_bytes").get<double>();
  const bool is_online = brick.at("online");
  XmlElement& element = volume.open("brick");
  std::string text = "\n";
  const auto field = [&](const char* label, const char* tag, const std::string& value, bool is_known = true) {
    element.add(tag, is_known ? value : "N/A");
    text += fmt::format("\t{:<17} :   {}\n", label, is_known ? value : "N/A");
  };
  field("Brick Path", "path", brick.value("brick", ""));
  field("Volume Group", "volumeGroup", "N/A");
  field("Brick Running", "brick_running", is_online ? "Yes" : "No");
  field("Brick PID", "pid", brick.at("pid").dump(), is_online);
  field("Data Percentage", "data_percentage", fmt::format("{:.2f}", 100 * used / std::max(size, 1.0)), is_online);
  field("LV Size", "lvSize", fmt::format("{:.2f}g", size / (1 << 30)), is_online);
  return text;
}

Answer snapshot_settings_answer(const Json& volumes) {
  Answer answer{
      "\nSnapshot System Configuration:\nsnap-max-hard-limit : 256\nsnap-max-soft-limit : 100%\n"
      "auto-delete : disable\nactivate-on-create : enable\n\nSnapshot Volume Configuration:\n"};
  XmlElement& config = answer.xml.open("snapConfig");
  XmlElement& system = config.open("systemConfig").add("hardLimit", kSnapshotsMax).add("softLimit", "100%");
  system.add("autoDelete", "disable").add("activateOnCreate", "enable");
  XmlElement& list = config.open("volumeConfig");
  for (const auto& [name, volume] : volumes.items()) {
    answer.text += fmt::format(
        "\nVolume : {0}\nsnap-max-hard-limit : {1}\nEffective snap-max-hard-limit : {1}\n"
        "Effective snap-max-soft-limit : {1} (100%)\n",
        name, kSnapshotsMax);
    XmlElement& element = list.open("volume").add("name", name);
    for (const char* tag : {"hardLimit", "effectiveHardLimit", "softLimit"}) element.add(tag, kSnapshotsMax);
  }
  return answer;
}

// The arguments are [VOLUME] KEY VALUE...
Explained<Answer> accept_snapshot_settings(Context& context, const Arguments& arguments) {
  const bool has_volume = arguments.size() % 2 == 1;
  Answer answer;
  XmlElement& config = answer.xml.open("snapConfig").open(has_volume ? "volumeConfig" : "systemConfig");
  if (has_volume) config.add("name", arguments[0]);
  std::set<std::string_view> limits;
  for (size_t i = has_volume ? 1 : 0; i < arguments.size(); i += 2) {
    const auto* const setting = std::ranges::find(kSnapshotSettings, arguments[i], &SnapshotSetting::key);
    if (setting == std::end(kSnapshotSettings)) return context.misused();
    if (arguments[i + 1] != setting->value)
      return explain(fmt::format("In voldfs, {} is always {}. For a schedule: snapshot config VOLUME keep 24x1h,30x1d.",
                                 setting->key, setting->value));
    config.add(setting->tag, arguments[i + 1]);
    if (setting->is_limit) limits.insert(setting->key);
    const std::string scope = has_volume ? arguments[0] : "System";
    answer.text += fmt::format("snapshot config: {} {}\n", setting->key,
                               setting->is_limit ? "for " + scope + " set successfully" : "successfully set");
  }
  if (limits.size() == 2)
    answer.text = "snapshot config: snap-max-hard-limit & snap-max-soft-limit for system set successfully\n";
  if (!has_volume) return answer;
  return context.volume(arguments[0]).map([&](const Json&) { return answer; });
}

Explained<Answer> pretend_activation(Context& context, const char* verb, const char* tag, const Arguments& arguments) {
  return context.run("snapshot", verb, arguments).map([&](const Json& result) {
    Answer answer{fmt::format("Snapshot {0}: {1}: Snap {0}d successfully\n", verb, arguments[0])};
    add_name_and_uuid(answer.xml.open(tag).open("snapshot"), result.at("snapshots").at(0));
    return answer;
  });
}

// Where GlusterFS gives no example, the answer is voldctl's.
Explained<Answer> answer_as_voldctl(Context& context, const char* verb, const Arguments& arguments) {
  return context.report("snapshot", verb, arguments).map([](const Report& report) {
    return plain_answer(report.text, "snapshot", report.text);
  });
}

}  // namespace

Explained<Answer> snapshot_create(Context& context, const Arguments& arguments) {
  return context.run("snapshot", "create", arguments).map([](const Json& result) {
    const Json& snapshot = result.at("snapshot");
    Answer answer{"snapshot create: success: Snap " + snapshot.value("name", "") + " created successfully\n"};
    add_name_and_uuid(answer.xml.open("snapCreate").open("snapshot"), snapshot);
    return answer;
  });
}

Explained<Answer> snapshot_list(Context& context, const Arguments& arguments) {
  const auto result = context.run("snapshot", "list", arguments);
  if (!result) return explain(result.error());
  const Json& snapshots = result->at("snapshots");
  Answer answer{text_if_none(context, snapshots)};
  XmlElement& list = answer.xml.open("snapList").add("count", snapshots.size());
  for (const Json& snapshot : snapshots) {
    answer.text += snapshot.value("name", "") + "\n";
    list.add("snapshot", snapshot.value("name", ""));
  }
  return answer;
}

Explained<Answer> snapshot_info(Context& context, const Arguments& arguments) {
  const auto result = context.run("snapshot", "info", arguments);
  if (!result) return explain(result.error());
  const Json &snapshots = result->at("snapshots"), &volumes = result->at("volumes");
  const bool is_of_volume = arguments.size() == 2;
  Answer answer{text_if_none(context, snapshots)};
  XmlElement& info = answer.xml.open("snapInfo");
  if (is_of_volume) {
    const Json& volume = volumes.at(arguments[1]);
    append_origin(info, arguments[1], volume);
    answer.text = fmt::format("{:<25} : {}\n{:<25} : {}\n{:<25} : {}\n", "Volume Name", arguments[1], "Snaps Taken",
                              volume.value("count", 0), "Snaps Available", volume.value("available", 0));
  }
  XmlElement& list = info.add("count", snapshots.size()).open("snapshots");
  for (const Json& snapshot : snapshots) answer.text += describe_snapshot(list, snapshot, volumes, is_of_volume);
  return answer;
}

Explained<Answer> snapshot_status(Context& context, const Arguments& arguments) {
  const auto result = context.run("snapshot", "status", arguments);
  if (!result) return explain(result.error());
  const Json &snapshots = result->at("snapshots"), &bricks = result->at("bricks");
  Answer answer{text_if_none(context, snapshots)};
  XmlElement& list = answer.xml.open("snapStatus").open("snapshots");
  for (const Json& snapshot : snapshots) {
    answer.text +=
        fmt::format("\nSnap Name : {}\nSnap UUID : {}\n", snapshot.value("name", ""), snapshot.value("id", ""));
    const auto is_own = [&](const Json& brick) { return brick.at("volume") == snapshot.at("volume"); };
    XmlElement& volume = add_name_and_uuid(list.open("snapshot"), snapshot).add("volCount", 1).open("volume");
    volume.add("brickCount", std::count_if(bricks.begin(), bricks.end(), is_own));
    for (const Json& brick : bricks) {
      if (is_own(brick)) answer.text += describe_snapshot_brick(volume, brick);
    }
  }
  return answer;
}

Explained<Answer> snapshot_delete(Context& context, const Arguments& arguments) {
  const auto result = context.run("snapshot", "delete", arguments);
  if (!result) return explain(result.error());
  Answer answer{text_if_none(context, result->at("snapshots"))};
  XmlElement& list = answer.xml.open("snapDelete").open("snapshots");
  if (arguments.size() == 2 || arguments[0] == "all") list.add("snapCount", result->at("snapshots").size());
  for (const Json& snapshot : result->at("snapshots")) {
    answer.text += "snapshot delete: " + snapshot.value("name", "") + ": snap removed successfully\n";
    add_name_and_uuid(list.open("snapshot").add("status", "Success"), snapshot);
  }
  return answer;
}

Explained<Answer> snapshot_restore(Context& context, const Arguments& arguments) {
  return context.run("snapshot", "restore", arguments).map([&](const Json& result) {
    const Json& snapshot = result.at("snapshot");
    Answer answer{"Snapshot restore: " + arguments[0] + ": Snap restored successfully\n"};
    XmlElement& element = answer.xml.open("snapRestore");
    element.open("volume").add("name", snapshot.value("volume", "")).add("uuid", result.value("volume_id", ""));
    add_name_and_uuid(element.open("snapshot"), snapshot);
    return answer;
  });
}

Explained<Answer> snapshot_config(Context& context, const Arguments& arguments) {
  if (arguments.size() > 1 && arguments[1] == "keep") return answer_as_voldctl(context, "config", arguments);
  if (arguments.size() > 1) return accept_snapshot_settings(context, arguments);
  return context.run("snapshot", "config", arguments).map([](const Json& result) {
    return snapshot_settings_answer(result.at("volumes"));
  });
}

Explained<Answer> snapshot_activate(Context& context, const Arguments& arguments) {
  return pretend_activation(context, "activate", "snapActivate", arguments);
}

Explained<Answer> snapshot_deactivate(Context& context, const Arguments& arguments) {
  auto answer = pretend_activation(context, "deactivate", "snapDeactivate", arguments);
  if (answer) context.note("The snapshot can still be read. `features.uss off` hides .snaps.");
  return answer;
}

Explained<Answer> snapshot_clone(Context& context, const Arguments& arguments) {
  return answer_as_voldctl(context, "clone", arguments);
}

Explained<Answer> snapshot_diff(Context& context, const Arguments& arguments) {
  context.place.json = false;  // the verb makes either its text or its JSON
  return answer_as_voldctl(context, "diff", arguments);
}

}  // namespace voldfs::ctl::gluster
