#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/status/record.h"
#include "tools/csi/call/answer.h"
#include "tools/csi/call/claim_id.h"

namespace voldfs::csi {

// How a target is published.
struct Publication {
  uint32_t mode = 0;   // CSI's access mode
  uint64_t flags = 0;  // MS_*
  status::Optional<uint32_t> group{};
  VOLDFS_FIELDS(mode, flags, group);
};

// What the plugin has to know of a staged claim, beside the mounts. It is written before they are made, so an entry
// counts only if its mount is there. Plugins of other releases read it too.
struct ClaimRecord {
  std::string id;
  std::string boot;    // the kernel's boot_id: a reboot ends all mounts
  std::string source;  // SERVER[,SERVER..]:/VOLUME
  uint16_t port = 0;
  std::string staging;
  std::string options;  // the user's
  uint64_t flags = 0;   // MS_* among them
  std::map<std::string, Publication> targets;
  status::Optional<std::string> path{};  // that is mounted, if it is the id's without a suffix
  status::Optional<std::string> tree{};  // FoundDirectory::tree of the mount, once it has been looked up
  VOLDFS_FIELDS(id, boot, source, port, staging, options, flags, targets, path, tree);

  const std::string& path_of(const ClaimId& claim) const { return path.has_value() ? *path : claim.path; }
};

// Empty: the kernel does not tell.
std::string this_boot();

// The files of one staged claim. None is synced: what a power cut loses ends with the mounts, and kubelet stages anew.
// For the holder of the claim's lock.
class ClaimFolder {
 public:
  explicit ClaimFolder(std::string path) : path_(std::move(path)) {}

  std::string secret_file() const { return path_ + "/secret"; }
  std::string log_file() const { return path_ + "/log"; }
  std::string start_file() const { return path_ + "/start"; }  // what voldfs has said when it was last started

  // Nothing: there is none, or a power cut has torn it.
  Answer<std::optional<ClaimRecord>> read() const;
  bool has_secret(const std::vector<uint8_t>& secret) const;  // false: another, none, or an unreadable one
  // These two make the folder, and leave a file alone that has this content.
  Answer<void> write(const ClaimRecord& record) const;
  Answer<void> write_secret(const std::vector<uint8_t>& secret) const;
  Answer<void> remove() const;

 private:
  Answer<void> replace(const std::string& file, const std::string& content) const;
  std::string record_file() const { return path_ + "/record.json"; }

  const std::string path_;
};

}  // namespace voldfs::csi
