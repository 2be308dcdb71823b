#include "fuse/daemon/under_systemd.h"

#include <spawn.h>
#include <spdlog/spdlog.h>
#include <sys/wait.h>
#include <systemd/sd-bus.h>
#include <systemd/sd-daemon.h>
#include <systemd/sd-login.h>
#include <unistd.h>

#include <cctype>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "brick/base/text/user_text.h"

namespace voldfs::fuse {
namespace {

constexpr uint64_t kAnswerUs = 5'000'000;  // systemd's
constexpr size_t kUnitNameMax = 255;       // systemd.unit(5)

// The unit that this process belongs to; empty: none.
std::string own_unit() {
  char* unit = nullptr;
  if (::sd_pid_get_unit(0, &unit) < 0) return "";
  const std::string name = unit;
  std::free(unit);
  return name;
}

}  // namespace

void note_as_network_mount(const std::string& source, const std::string& directory) {
  if (::sd_booted() <= 0) return;
  // mount(8) notes the option where systemd looks (/run/mount/utab), and mounts nothing.
  const char* words[] = {"mount", "--fake",       "--internal-only", "-t",   "fuse.voldfs", "-o", "_netdev",
                         "--",    source.c_str(), directory.c_str(), nullptr};
  pid_t pid = 0;
  int status = 0;
  const int error = ::posix_spawnp(&pid, words[0], nullptr, nullptr, const_cast<char**>(words), environ);
  if (error != 0 || ::waitpid(pid, &status, 0) != pid || status != 0)
    spdlog::warn("network_not_noted error=\"{}\" status={}", std::strerror(error), status);
}

void leave_login(const std::string& directory) {
  if (::sd_booted() <= 0) return;
  const std::string from = own_unit();
  if (from.empty()) return;
  const bool is_mounts_own = from.ends_with(".mount");
  const std::string scope = "voldfs-" + std::to_string(::getpid()) + ".scope";
  const auto [description, before] = scope_properties(directory);
  constexpr const char *kSystemd = "org.freedesktop.systemd1", *kPath = "/org/freedesktop/systemd1",
                       *kManager = "org.freedesktop.systemd1.Manager";
  sd_bus* bus = nullptr;
  sd_bus_error why = SD_BUS_ERROR_NULL;
  int done = ::sd_bus_open_system(&bus);
  if (done >= 0) ::sd_bus_set_method_call_timeout(bus, kAnswerUs);
  if (done >= 0 && is_mounts_own) {
    done = ::sd_bus_call_method(bus, kSystemd, kPath, kManager, "SetUnitProperties", &why, nullptr, "sba(sv)",
                                from.c_str(), 1, 1,  // until it ends
                                "TasksMax", "t", UINT64_MAX);
  } else if (done >= 0) {
    // Process 0 is the one that asks, whatever its number is where systemd lives.
    done = ::sd_bus_call_method(bus, kSystemd, kPath, kManager, "StartTransientUnit", &why, nullptr, "ssa(sv)a(sa(sv))",
                                scope.c_str(), "fail", 6,                  //
                                "PIDs", "au", 1, 0u,                       //
                                "TasksMax", "t", UINT64_MAX,               //
                                "Before", "as", 1, before.c_str(),         //
                                "Slice", "s", "system.slice",              //
                                "CollectMode", "s", "inactive-or-failed",  //
                                "Description", "s", description.c_str(), 0);
  }
  if (done < 0)
    spdlog::warn("unit_not_changed unit={} error=\"{}\"", from, why.message ? why.message : std::strerror(-done));
  ::sd_bus_error_free(&why);
  ::sd_bus_flush_close_unref(bus);
}

std::string mount_unit(const std::string& directory) {
  std::string name;
  for (size_t i = directory.find_first_not_of('/'); i < directory.size(); ++i) {
    const char letter = directory[i];
    char escaped[8];
    std::snprintf(escaped, sizeof escaped, "\\x%02x", static_cast<unsigned char>(letter));
    if (letter == '/') name += '-';
    else if (std::isalnum(static_cast<unsigned char>(letter)) || letter == ':' || letter == '_' ||
             (letter == '.' && !name.empty()))
      name += letter;
    else name += escaped;
  }
  return (name.empty() ? "-" : name) + ".mount";
}

ScopeProperties scope_properties(const std::string& directory) {
  const std::string unit = mount_unit(directory);
  // Every network mount is ordered after this target (systemd.mount(5)).
  return {"voldfs at " + quote_for_message(directory), unit.size() <= kUnitNameMax ? unit : "remote-fs-pre.target"};
}

}  // namespace voldfs::fuse
