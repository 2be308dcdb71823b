#include "fuse/options/mount_options.h"

#include <sys/mount.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>
#include <functional>
#include <optional>

#include "brick/base/text/edit_distance.h"
#include "brick/base/text/user_text.h"
#include "brick/base/config/server_list.h"
#include "fuse/options/glusterfs_options.h"
#include "fuse/options/option_list.h"

namespace voldfs::fuse {
namespace {

// Says what is wrong with the value; empty: nothing.
using Apply = std::string (*)(MountOptions& options, const std::string& value);

struct Option {
  std::string_view name;
  bool has_value;
  Apply apply;
};

std::string seconds(const std::string& value, std::optional<double>& out) {
  char* end = nullptr;
  const double number = std::strtod(value.c_str(), &end);
  if (value.empty() || *end != 0 || !(number >= 0 && number <= 1e6))
    return "must be a number of seconds from 0 to 1000000";
  out = number;
  return {};
}

template <class Number>
std::string number(const std::string& value, Number min, Number max, Number& out) {
  Number parsed{};
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), parsed);
  if (error != std::errc{} || end != value.data() + value.size() || parsed < min || parsed > max)
    return "must be a number from " + std::to_string(min) + " to " + std::to_string(max);
  out = parsed;
  return {};
}

std::string level(const std::string& value, std::optional<std::string>& out) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 7> kLevels = {{{"trace", "trace"},
                                                                                     {"debug", "debug"},
                                                                                     {"info", "info"},
                                                                                     {"warning", "warning"},
                                                                                     {"error", "error"},
                                                                                     {"critical", "critical"},
                                                                                     {"none", "off"}}};
  std::string lower = ascii_lower(value);
  if (lower == "warn") lower = "warning";  // as voldbrick and the volume's options spell it
  for (const auto& [name, spdlog_name] : kLevels)
    if (lower == name) return out = std::string(spdlog_name), std::string();
  return "must be trace, debug, info, warning, error, critical or none";
}

std::string on_off(const std::string& value, bool& out) {
  const auto on = parse_boolean(value);
  if (!on) return "must be on or off";
  out = *on;
  return {};
}

std::string transport(const std::string& value, bool& unix_sockets) {
  if (ascii_lower(value) == "auto") return unix_sockets = true, std::string();
  if (ascii_lower(value) == "tcp") return unix_sockets = false, std::string();
  return "must be auto or tcp";
}

std::string direct_io(const std::string& value, DirectIo& out) {
  if (ascii_lower(value) == "auto") return out = DirectIo::kAuto, std::string();
  const auto on = parse_boolean(value);
  if (!on) return "must be auto, on or off";
  out = *on ? DirectIo::kOn : DirectIo::kOff;
  return {};
}

std::string servers(const std::string& value, std::vector<std::string>& out) {
  const auto named = parse_backup_servers(value);
  if (!named) return named.error();
  out.insert(out.end(), named->begin(), named->end());
  return {};
}

std::string volume_name(MountOptions& options, const std::string& value) {
  options.volume_names.push_back(value.starts_with('/') ? value.substr(1) : value);
  return {};
}

// mount.glusterfs hands this list to the kernel.
std::string nested_options(MountOptions& options, const std::string& value) {
  if (value.find("fuse-mountopts") != std::string::npos) return "cannot be nested";
  const auto parsed = parse_mount_options(value, false, options);
  return parsed ? "" : "contains an invalid option: " + parsed.error();
}

template <unsigned long set>
std::string set_flag(MountOptions& options, const std::string&) {
  return options.mount_flags |= set, std::string();
}
template <unsigned long clear>
std::string clear_flag(MountOptions& options, const std::string&) {
  return options.mount_flags &= ~clear, std::string();
}
std::string ignore(MountOptions&, const std::string&) { return {}; }

std::string context(MountOptions& options, const char* name, const std::string& value) {
  if (value.find('"') != std::string::npos)
    return "must be a security context, in double quotes if it contains a comma";
  if (!options.contexts.empty()) options.contexts += ',';
  options.contexts += std::string(name) + "=\"" + value + '"';
  return {};
}

const Option kOptions[] = {
    // voldfs
    {"attribute-timeout", true,
     [](MountOptions& o, const std::string& v) { return seconds(v, o.behaviour.attribute_timeout_s); }},
    {"entry-timeout", true,
     [](MountOptions& o, const std::string& v) { return seconds(v, o.behaviour.entry_timeout_s); }},
    {"negative-timeout", true,
     [](MountOptions& o, const std::string& v) { return seconds(v, o.behaviour.negative_timeout_s); }},
    {"passthrough", true, [](MountOptions& o, const std::string& v) { return on_off(v, o.behaviour.passthrough); }},
    {"io-uring", true,
     [](MountOptions& o, const std::string& v) {
       bool on = true;
       std::string wrong = on_off(v, on);
       o.behaviour.over_io_uring = on ? OverIoUring::kAuto : OverIoUring::kOff;
       return wrong;
     }},
    {"idle-wait", true, [](MountOptions& o, const std::string& v) { return on_off(v, o.behaviour.idle_wait); }},
    {"lru-limit", true,
     [](MountOptions& o, const std::string& v) {
       return number<uint32_t>(v, 0, UINT32_MAX, o.behaviour.nodes_max.emplace());
     }},
    {"export", true,
     [](MountOptions& o, const std::string& v) -> std::string {
       o.behaviour.is_exported = ascii_lower(v) == "on";
       return o.behaviour.is_exported || ascii_lower(v) == "auto" ? "" : "must be auto or on";
     }},
    {"transport", true, [](MountOptions& o, const std::string& v) { return transport(v, o.unix_sockets); }},
    {"direct-io-mode", true, [](MountOptions& o, const std::string& v) { return direct_io(v, o.behaviour.direct_io); }},
    {"log-file", true, [](MountOptions& o, const std::string& v) { return o.log_file = v, std::string(); }},
    {"log-file-mib", true,
     [](MountOptions& o, const std::string& v) { return number<uint32_t>(v, 1, 1024, o.log_file_mib); }},
    {"log-level", true, [](MountOptions& o, const std::string& v) { return level(v, o.log_level); }},
    {"on-brick-down", true,
     [](MountOptions& o, const std::string& v) -> std::string {
       if (ascii_lower(v) == "wait") return o.on_brick_down = client::OnBrickDown::kWait, std::string();
       if (ascii_lower(v) == "error") return o.on_brick_down = client::OnBrickDown::kError, std::string();
       return "must be wait or error";
     }},
    {"brick-timeout", true,
     [](MountOptions& o, const std::string& v) { return number<uint32_t>(v, 0, 86'400, o.brick_timeout_s.emplace()); }},
    {"write-behind", true, [](MountOptions& o, const std::string& v) { return on_off(v, o.write_behind.emplace()); }},
    {"write-behind-mib", true,
     [](MountOptions& o, const std::string& v) {
       return number<uint32_t>(v, 2, wire::kGatheredBytesMax >> 20, o.write_behind_mib.emplace());
     }},
    {"connections", true,
     [](MountOptions& o, const std::string& v) { return number<uint32_t>(v, 1, wire::kSlotsMax, o.connections); }},
    {"secret", true, [](MountOptions& o, const std::string& v) { return o.secret = v, std::string(); }},
    {"map-cache", true, [](MountOptions& o, const std::string& v) { return o.map_cache = v, std::string(); }},
    {"subdir-mount", true, [](MountOptions& o, const std::string& v) { return o.subdirectory = v, std::string(); }},
    {"snapshot", true,
     [](MountOptions& o, const std::string& v) -> std::string {
       o.snapshot = v;
       return v.empty() ? "must be the name of a snapshot" : "";
     }},
    {"backup-volfile-servers", true, [](MountOptions& o, const std::string& v) { return servers(v, o.servers); }},
    {"backupvolfile-server", true, [](MountOptions& o, const std::string& v) { return servers(v, o.servers); }},
    {"server-port", true,
     [](MountOptions& o, const std::string& v) { return number<uint16_t>(v, 1, 65'535, o.map_port); }},
    {"allow_other", false, [](MountOptions& o, const std::string&) { return o.allow_other = true, std::string(); }},
    {"noallow_other", false, [](MountOptions& o, const std::string&) { return o.allow_other = false, std::string(); }},
    {"auto_unmount", false, [](MountOptions& o, const std::string&) { return o.auto_unmount = true, std::string(); }},
    {"enable-ino32", false, [](MountOptions& o, const std::string&) { return o.ino32 = true, std::string(); }},
    {"enable-ino32", true, [](MountOptions& o, const std::string& v) { return on_off(v, o.ino32); }},
    {"oom-score-adj", true,
     [](MountOptions& o, const std::string& v) { return number<int>(v, -1000, 1000, o.oom_score_adj.emplace()); }},
    {"volume-name", true, volume_name},
    {"volume-id", true, volume_name},
    {"fuse-mountopts", true, nested_options},
    // Always so
    {"default_permissions", false, ignore},
    // The kernel's
    {"ro", false, set_flag<MS_RDONLY>},
    {"rw", false, clear_flag<MS_RDONLY>},
    {"nosuid", false, set_flag<MS_NOSUID>},
    {"suid", false, clear_flag<MS_NOSUID>},
    {"nodev", false, set_flag<MS_NODEV>},
    {"dev", false, clear_flag<MS_NODEV>},
    {"noexec", false, set_flag<MS_NOEXEC>},
    {"exec", false, clear_flag<MS_NOEXEC>},
    {"noatime", false, set_flag<MS_NOATIME>},
    {"atime", false, clear_flag<MS_NOATIME>},
    {"nodiratime", false, set_flag<MS_NODIRATIME>},
    {"diratime", false, clear_flag<MS_NODIRATIME>},
    {"relatime", false, set_flag<MS_RELATIME>},
    {"norelatime", false, clear_flag<MS_RELATIME>},
    {"strictatime", false, set_flag<MS_STRICTATIME>},
    {"nostrictatime", false, clear_flag<MS_STRICTATIME>},
    {"lazytime", false, set_flag<MS_LAZYTIME>},
    {"nolazytime", false, clear_flag<MS_LAZYTIME>},
    {"nosymfollow", false, set_flag<MS_NOSYMFOLLOW>},
    {"symfollow", false, clear_flag<MS_NOSYMFOLLOW>},
    {"silent", false, set_flag<MS_SILENT>},
    {"loud", false, clear_flag<MS_SILENT>},
    {"sync", false, set_flag<MS_SYNCHRONOUS>},
    {"async", false, clear_flag<MS_SYNCHRONOUS>},
    {"dirsync", false, set_flag<MS_DIRSYNC>},
    {"remount", false, [](MountOptions& o, const std::string&) { return o.remount = true, std::string(); }},
    {"context", true, [](MountOptions& o, const std::string& v) { return context(o, "context", v); }},
    {"fscontext", true, [](MountOptions& o, const std::string& v) { return context(o, "fscontext", v); }},
    {"defcontext", true, [](MountOptions& o, const std::string& v) { return context(o, "defcontext", v); }},
    {"rootcontext", true, [](MountOptions& o, const std::string& v) { return context(o, "rootcontext", v); }},
    // The kernel has them for no FUSE file system
    {"iversion", false, ignore},
    {"noiversion", false, ignore},
    {"mand", false, ignore},
    {"nomand", false, ignore},
    // mount(8)'s own, which it may pass on
    {"defaults", false, ignore},
    {"auto", false, ignore},
    {"noauto", false, ignore},
    {"nofail", false, ignore},
    {"_netdev", false, ignore},
    {"user", false, ignore},
    {"nouser", false, ignore},
    {"users", false, ignore},
    {"owner", false, ignore},
    {"group", false, ignore},
    {"user", true, ignore},
    {"nousers", false, ignore},
    {"noowner", false, ignore},
    {"nogroup", false, ignore},
    {"comment", false, ignore},
    {"comment", true, ignore},
    {"helper", true, ignore},
    {"uhelper", true, ignore},
    // As the kernel shows them for every FUSE mount, and mount(8) hands them back to remount it
    {"user_id", true, ignore},
    {"group_id", true, ignore},
    {"max_read", true, ignore},
    {"seclabel", false, ignore},
};

std::string unknown(const std::string& name) {
  std::vector<Option> all(std::begin(kOptions), std::end(kOptions));
  for (const std::string_view each : glusterfs_option_names()) all.push_back({each, false, ignore});
  const auto nearest = std::min_element(all.begin(), all.end(), [&](const Option& a, const Option& b) {
    return edit_distance(name, a.name) < edit_distance(name, b.name);
  });
  std::string sentence = "unknown mount option \"" + name + "\"";
  if (edit_distance(name, nearest->name) <= std::max<size_t>(2, name.size() / 3))
    return sentence + "; did you mean \"" + std::string(nearest->name) + (nearest->has_value ? "=\"?" : "\"?");
  return sentence + "; see mount.voldfs(8) for the list of options";
}

// mount(8) keeps to itself what begins with x-; X- is for its helpers.
bool is_comment(std::string_view name) { return name.starts_with("x-") || name.starts_with("X-"); }

const Option* find_option(std::string_view name, bool has_value) {
  const auto found = std::ranges::find_if(
      kOptions, [&](const Option& each) { return each.name == name && each.has_value == has_value; });
  return found == std::end(kOptions) ? nullptr : &*found;
}

// Checks an item that kOptions does not have.
Explained<void> check_other(const OptionItem& item) {
  if (is_comment(item.name)) return {};
  if (const auto objection = glusterfs_objection(item)) {
    if (objection->empty()) return {};
    return explain("the GlusterFS mount option \"" + item.text + "\" is not supported: " + std::string(*objection));
  }
  if (find_option(item.name, !item.value))
    return explain("mount option \"" + item.name + (item.value ? "\" does not take a value" : "\" requires a value"));
  return explain(unknown(item.name));
}

// Whether voldfs heeds the option, and not the kernel.
bool is_heeded_by_daemon(const OptionItem& item) {
  const Option* const option = find_option(item.name, item.value.has_value());
  if (!option || option->apply == ignore) return false;
  if (!item.value) return item.name == "enable-ino32" || item.name == "auto_unmount";
  return !item.name.ends_with("context") && option->apply != nested_options;
}

}  // namespace

Explained<void> parse_mount_options(std::string_view text, bool sloppy, MountOptions& options) {
  const auto items = split_options(text);
  if (!items) return explain(items.error());
  for (const OptionItem& item : *items) {
    const Option* const option = find_option(item.name, item.value.has_value());
    if (!option) {
      if (auto taken = check_other(item); !taken && !sloppy) return taken;
    } else if (const std::string wrong = option->apply(options, item.value.value_or("")); !wrong.empty()) {
      return explain("mount option \"" + item.text + "\": " + item.name + " " + wrong);
    }
  }
  options.behaviour.sync_data = options.mount_flags & MS_SYNCHRONOUS;
  options.behaviour.sync_names = options.mount_flags & (MS_SYNCHRONOUS | MS_DIRSYNC);
  return {};
}

std::string without_effect(std::string_view text, std::string_view has) {
  const auto given = split_options(text).value_or(std::vector<OptionItem>());
  const auto known = split_options(has).value_or(std::vector<OptionItem>());
  std::string found;
  for (const OptionItem& item : given) {
    const auto is_same = [&item](const OptionItem& each) { return each.name == item.name && each.value == item.value; };
    if (is_heeded_by_daemon(item) && std::ranges::none_of(known, is_same))
      found += (found.empty() ? "" : ",") + item.text;
  }
  return found;
}

}  // namespace voldfs::fuse
