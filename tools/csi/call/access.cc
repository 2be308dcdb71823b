#include "tools/csi/call/access.h"

#include <sys/mount.h>

#include <charconv>

#include "brick/base/text/user_text.h"
#include "fuse/options/mount_options.h"
#include "fuse/options/option_list.h"
#include "tools/csi/call/limits.h"

namespace voldfs::csi {
namespace {

using AccessMode = v1::VolumeCapability::AccessMode;

// Goes by the effect, so that no other spelling passes. Null: the driver leaves these options to the user.
const char* objection_to(const fuse::MountOptions& options) {
  if (!options.secret.empty()) return "the volume's secret comes from the Kubernetes Secret";
  if (!options.map_cache.empty() || !options.log_file.empty() || options.log_file_mib != 0)
    return "the driver stores volume maps and logs in its own directory";
  if (!options.subdirectory.empty() || !options.volume_names.empty() || !options.snapshot.empty())
    return "the volume id determines what is mounted";
  if ((options.mount_flags & (MS_NOSUID | MS_NODEV)) != (MS_NOSUID | MS_NODEV))
    return "claims are always mounted with nosuid,nodev";
  if (options.remount || options.auto_unmount || !options.allow_other || options.oom_score_adj)
    return "the driver manages the mount and its daemon";
  return nullptr;
}

Answer<void> take_mount_options(const v1::VolumeCapability::MountVolume& mount, Access& access) {
  const auto invalid = [](const std::string& why) {
    return refuse(Code::INVALID_ARGUMENT, "Invalid mount options: " + why + ".");
  };
  fuse::MountOptions options;
  options.mount_flags = MS_NOSUID | MS_NODEV;
  for (const std::string& list : mount.mount_flags()) {
    if (access.options.size() + list.size() > kMountFlagsSizeMax) return invalid("they are too long");
    if (std::ranges::any_of(list, [](unsigned char each) { return each < ' '; }))
      return invalid("an option contains a control character");
    // Before a message can quote the value.
    if (list.find("secret=") != std::string::npos)
      return invalid("\"secret\" is not allowed, because the volume's secret comes from the Kubernetes Secret");
    const auto items = fuse::split_options(list);
    if (!items) return invalid(items.error());
    for (const fuse::OptionItem& item : *items) {
      if (auto parsed = fuse::parse_mount_options(item.text, false, options); !parsed) return invalid(parsed.error());
      if (const char* why = objection_to(options))
        return invalid(quote_for_message(item.name) + " is not allowed, because " + why);
      access.options += item.text + ",";
    }
  }
  access.options += "nosuid,nodev";
  access.flags = options.mount_flags;
  return {};
}

Answer<void> take_group(const std::string& text, Access& access) {
  if (text.empty()) return {};
  gid_t group = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), group);
  if (error != std::errc() || end != text.data() + text.size() || group == static_cast<gid_t>(-1))
    return refuse(Code::INVALID_ARGUMENT,
                  "volume_mount_group " + quote_for_message(text) + " is not a numeric group id.");
  access.group = group;
  return {};
}

}  // namespace

Answer<Access> Access::parse(const v1::VolumeCapability& capability, Code unsupported) {
  if (auto whole = check_complete(capability); !whole) return refuse(whole.error());
  if (capability.has_block())
    return refuse(unsupported, "A claim is a directory, not a block device. Use volumeMode: Filesystem.");
  Access access;
  access.mode = capability.access_mode().mode();
  if (!AccessMode::Mode_IsValid(access.mode))
    return refuse(unsupported, fmt::format("The access mode {} is unknown.", static_cast<int>(access.mode)));
  const v1::VolumeCapability::MountVolume& mount = capability.mount();
  if (const std::string& type = mount.fs_type(); !type.empty() && type != "voldfs" && type != "fuse.voldfs")
    return refuse(unsupported, "The fs_type must be voldfs, not " + quote_for_message(type) + ". Omit fsType.");
  if (auto taken = take_mount_options(mount, access); !taken) return refuse(taken.error());
  return take_group(mount.volume_mount_group(), access).map([&] { return access; });
}

Answer<void> Access::take_attributes(Fields attributes) {
  if (const auto writable = attributes.extract(kWritableAttribute)) {
    if (writable.mapped() != "true" && writable.mapped() != "false")
      return refuse(Code::INVALID_ARGUMENT, R"(The volume attribute "writable" must be "true" or "false".)");
    is_writable_in_any_mode = writable.mapped() == "true";
  }
  return check_no_settings(attributes, "volume attribute");
}

bool Access::is_read_only() const {
  return (flags & MS_RDONLY) != 0 || (is_reader_mode(mode) && !is_writable_in_any_mode);
}

bool is_reader_mode(AccessMode::Mode mode) {
  return mode == AccessMode::SINGLE_NODE_READER_ONLY || mode == AccessMode::MULTI_NODE_READER_ONLY;
}

// By the specification's table for plugins with SINGLE_NODE_MULTI_WRITER.
bool is_exclusive_mode(AccessMode::Mode mode) {
  return mode == AccessMode::SINGLE_NODE_WRITER || mode == AccessMode::SINGLE_NODE_READER_ONLY ||
         mode == AccessMode::SINGLE_NODE_SINGLE_WRITER;
}

Answer<void> check_complete(const v1::VolumeCapability& capability) {
  if (!capability.has_block() && !capability.has_mount()) return missing_field("volume_capability.mount");
  if (capability.access_mode().mode() == AccessMode::UNKNOWN) return missing_field("volume_capability.access_mode");
  return {};
}

Answer<void> check_no_settings(const Fields& settings, const std::string& kind) {
  for (const auto& [key, value] : settings) {
    if (!key.starts_with("csi.storage.k8s.io/") && !key.starts_with("storage.kubernetes.io/"))
      return refuse(Code::INVALID_ARGUMENT, "There is no " + kind + " " + quote_for_message(key) +
                                                ". The Secret specifies the servers and the volume.");
  }
  return {};
}

}  // namespace voldfs::csi
