#include "tools/csi/node/staged_claim.h"

#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <unistd.h>

#include "brick/base/text/user_text.h"
#include "fuse/daemon/mount_table.h"
#include "tools/csi/call/map_search.h"
#include "tools/csi/node/health.h"
#include "tools/csi/node/named_directory.h"
#include "tools/csi/node/subpaths.h"

namespace voldfs::csi {
namespace {

Publication publication_of(const Access& access, bool is_read_only) {
  Publication publication{static_cast<uint32_t>(access.mode), access.flags};
  if (is_read_only || access.is_read_only()) publication.flags |= MS_RDONLY;
  if (access.group) publication.group = *access.group;
  return publication;
}

bool is_writer(const Publication& publication) { return (publication.flags & MS_RDONLY) == 0; }

bool is_exclusive(const Publication& publication) {
  return is_exclusive_mode(static_cast<v1::VolumeCapability::AccessMode::Mode>(publication.mode));
}

bool is_mount_point(const std::string& directory) { return fuse::mount_on(directory.c_str()).has_value(); }

}  // namespace

Answer<void> StagedClaim::stage(const MountRequest& request) {
  if (record_) {
    if (auto ended = await_start(folder_, record_->staging, deadline_); !ended) return ended;
  }
  forget_unmounted_targets();
  if (!record_ || (record_->targets.empty() && !is_mount_point(record_->staging))) return stage_first(request);
  if (record_->staging == request.staging) return stage_again(request);
  return refuse(Code::FAILED_PRECONDITION,
                "The claim is already staged at " + quote_for_message(record_->staging) + ".");
}

Answer<void> StagedClaim::unstage(const std::string& staging) {
  if (record_ && record_->staging != staging) return {};
  if (auto ended = await_start(folder_, staging, deadline_); !ended) return ended;
  forget_unmounted_targets();
  if (record_ && !record_->targets.empty())
    return refuse(Code::FAILED_PRECONDITION,
                  "The claim is still published at " + quote_for_message(record_->targets.begin()->first) + ".");
  if (auto bare = unmount_layers(staging, id_, deadline_); !bare)
    return refuse(failure("unmount " + quote_for_message(staging), bare.error()));
  if (record_) spdlog::info("claim_unstaged claim={}", quote_for_message(id_.text()));
  return folder_.remove();
}

Answer<void> StagedClaim::publish(const MountRequest& request) {
  std::string source;
  if (record_ && !record_->targets.contains(request.target)) source = record_->source;
  if (!record_ && request.credentials && *request.credentials) source = (*request.credentials)->source;
  const auto mounted = own_mount_on(request.target, source);
  if (!mounted) return refuse(mounted.error());
  return *mounted ? publish_again(request, **mounted) : publish_first(request);
}

Answer<void> StagedClaim::unpublish(const std::string& target) {
  const auto is_bare = unmount_layers(target, id_, deadline_);
  if (!is_bare) return refuse(failure("unmount " + quote_for_message(target), is_bare.error()));
  const bool was_published = record_ && record_->targets.erase(target) != 0;
  if (!*is_bare && !was_published) return {};
  if (!*is_bare)
    return refuse(Code::FAILED_PRECONDITION,
                  "Another file system is mounted on top of " + quote_for_message(target) + ".");
  if (::rmdir(target.c_str()) < 0 && errno != ENOENT) {
    const Error error = Error::from_errno();
    return refuse(Code::INTERNAL, failure("remove " + quote_for_message(target), error).message);
  }
  if (!was_published) return {};
  spdlog::info("claim_unpublished claim={} target={}", quote_for_message(id_.text()), quote_for_message(target));
  // The entry counts no more, so a node whose disk is full still gets rid of its pods.
  if (auto written = folder_.write(*record_); !written)
    spdlog::warn("record_outdated reason=\"{}\"", written.error().message);
  return {};
}

Answer<void> StagedClaim::stage_first(const MountRequest& request) {
  const Answer<Credentials>& credentials = *request.credentials;
  if (!request.access || !credentials) return refuse(request.access ? credentials.error() : request.access.error());
  const auto mounted = own_mount_on(request.staging, credentials->source);
  if (!mounted) return refuse(mounted.error());
  if (!*mounted && ::access((request.staging + "/.").c_str(), F_OK) < 0)
    return refuse(
        Code::FAILED_PRECONDITION,
        "The staging path " + quote_for_message(request.staging) +
            " is not a directory that the driver can see. Set the chart's value kubeletDir to kubelet's --root-dir, "
            "which is the first part of this path.");
  const auto staged =
      begin_record(request.staging, *request.access, *credentials).and_then([&] { return ensure_daemon(); });
  if (staged) return {};
  // After a final error kubelet does not unstage, and the secret would stay.
  if (deadline_.left_ms() != 0 && !is_mount_point(request.staging)) {
    if (auto removed = folder_.remove(); !removed)
      spdlog::warn("claim_not_removed reason=\"{}\"", removed.error().message);
  }
  return refuse(staged.error());
}

Answer<void> StagedClaim::stage_again(const MountRequest& request) {
  Answer<void> objection = renew_credentials(request);
  if (!request.access) {
    objection = refuse(request.access.error());
  } else if (request.access->flags != record_->flags) {
    objection = refuse(Code::ALREADY_EXISTS, "The claim is already staged with the options " + record_->options + ".");
  } else if (request.access->options != record_->options) {  // for the daemon's next start
    record_->options = request.access->options;
    if (auto written = folder_.write(*record_); !written) objection = written;
  }
  if (auto staged = ensure_daemon(); !staged) return refuse(staged.error());
  return object_to_change(std::move(objection));
}

Answer<void> StagedClaim::publish_first(const MountRequest& request) {
  if (!request.access) return refuse(request.access.error());
  if (auto staged = recall_staging(request); !staged) return staged;
  // Servers that are out of reach say nothing against the secret.
  if (auto renewed = renew_credentials(request); !renewed && renewed.error().code != Code::UNAVAILABLE) return renewed;
  const Publication wanted = publication_of(*request.access, request.is_read_only);
  if (!id_.snapshot.empty() && is_writer(wanted))
    return refuse(Code::FAILED_PRECONDITION,
                  "A snapshot is read-only. Give its PersistentVolume only the access mode ReadOnlyMany, or set "
                  "persistentVolumeClaim.readOnly in the pod.");
  forget_unmounted_targets();
  for (const auto& [other, publication] : record_->targets) {
    if (is_exclusive(wanted) || is_exclusive(publication))
      return refuse(Code::FAILED_PRECONDITION,
                    "The claim's access mode allows only one target, and the claim is already published at " +
                        quote_for_message(other) + ".");
  }
  const auto staging = staging_for_new_target().and_then(
      [&](const Staging& found) { return make_writable_for(wanted, request.access, found); });
  if (!staging) return refuse(staging.error());
  if (wanted.group.has_value() && is_writer(wanted)) {
    // A volume that is read-only can still be read.
    if (auto set = set_root_group(*staging, *wanted.group, deadline_); !set && set.error().code != EROFS)
      return refuse(failure("assign the pod's group to the claim", set.error()));
  }
  record_->targets[request.target] = wanted;
  if (auto written = folder_.write(*record_); !written) return written;
  if (auto bound = bind_mount(*staging, "", request.target, wanted.flags, deadline_); !bound) {
    Refusal refusal = failure("mount on " + quote_for_message(request.target), bound.error());
    if (bound.error().code == ENOENT || bound.error().code == EINVAL) refusal.code = Code::FAILED_PRECONDITION;
    return refuse(std::move(refusal));
  }
  spdlog::info("claim_published claim={} target={}", quote_for_message(id_.text()), quote_for_message(request.target));
  if (!is_writer(wanted) && !request.is_read_only && (request.access->flags & MS_RDONLY) == 0 && id_.snapshot.empty())
    spdlog::warn(
        "published_read_only claim={} reason=\"The volume's first access mode is ReadOnlyMany. If the pod is to write, "
        "put a mode for writers first.\"",
        quote_for_message(id_.text()));
  return {};
}

// At a final error kubelet may remove a running pod's directory (kubernetes#121271), so failures are UNAVAILABLE.
Answer<void> StagedClaim::publish_again(const MountRequest& request, const MountEntry& target) {
  const auto passing = [](const Refusal& refusal) { return refuse(Code::UNAVAILABLE, refusal.message); };
  if (auto staged = recall_staging(request); !staged) return passing(staged.error());
  const Answer<void> credentials = renew_credentials(request);
  if (auto renewed = renew_target(request, target); !renewed) return passing(renewed.error());
  if (!credentials || !request.access)
    return object_to_change(passing(credentials ? request.access.error() : credentials.error()));
  const Publication& has = record_->targets.at(request.target);
  const Publication wanted = publication_of(*request.access, request.is_read_only);
  if (has.mode == wanted.mode && has.flags == wanted.flags && has.group.held == wanted.group.held) return {};
  return object_to_change(refuse(
      Code::ALREADY_EXISTS,
      "The claim is already published here with a different access mode, group, readonly flag or mount options. These "
      "cannot change until the pod terminates."));
}

// A dead target is covered, and never bared: a container that starts meanwhile would write to the node's own disk.
Answer<void> StagedClaim::renew_target(const MountRequest& request, const MountEntry& target) {
  if (!record_->targets.contains(request.target)) {
    if (!request.access) return refuse(request.access.error());
    record_->targets[request.target] = publication_of(*request.access, request.is_read_only);
    if (auto written = folder_.write(*record_); !written) return written;
  }
  const Publication publication = record_->targets.at(request.target);
  const unsigned long flags = publication.flags;
  const auto staging = staging_for_old_target().and_then(
      [&](const Staging& found) { return make_writable_for(publication, request.access, found); });
  if (!staging) return refuse(staging.error());
  // First, because kubelet itself meddles with subpaths that differ from a working target.
  if (auto renewed = renew_subpaths(*staging, id_, target.directory, flags, deadline_); !renewed)
    return refuse(failure("remount the pod's subpaths", renewed.error()));
  if (target.number == staging->device) return {};
  renew_root_group(*staging, target, publication);
  // A covered mount would keep a retired daemon running until the pod ends.
  const auto bound = ask_daemon(request.target, deadline_) ? replace_mount(*staging, request.target, flags, deadline_)
                                                           : bind_mount(*staging, "", request.target, flags, deadline_);
  if (!bound) return refuse(failure("mount on " + quote_for_message(request.target), bound.error()));
  spdlog::info("target_renewed claim={} target={}", quote_for_message(id_.text()), quote_for_message(request.target));
  return {};
}

// Gives the pod's fsGroup to a directory that has replaced the target's. The pod needs its mount even if that fails.
void StagedClaim::renew_root_group(const Staging& staging, const MountEntry& target, const Publication& publication) {
  if (!publication.group.has_value() || !is_writer(publication)) return;
  if (root_inode({target.directory, target.number}, deadline_) == root_inode(staging, deadline_)) return;
  if (auto set = set_root_group(staging, *publication.group, deadline_.at_most_ms(kProbeMs)); !set)
    spdlog::warn("group_not_set claim={} reason=\"{}\"", quote_for_message(id_.text()),
                 failure("assign the pod's group to the claim", set.error()).message);
}

// A new pod gets no mount unless that is known to be of the right directory.
Answer<Staging> StagedClaim::staging_for_new_target() {
  auto staging = ensure_daemon();
  if (!staging) return staging;
  const auto named = look_up(*staging, kLookUpMs);
  return named ? follow_directory(*staging, *named) : refuse(named.error());
}

// A pod that runs keeps a mount that works, unless the claim's path is known to lead to another directory.
Answer<Staging> StagedClaim::staging_for_old_target() {
  auto staging = ensure_daemon();
  if (!staging) return staging;
  // The call goes on without an answer, and needs time for that.
  const auto named = look_up(*staging, std::min(kProbeMs, deadline_.left_ms() / 2));
  if (named) return follow_directory(*staging, *named);
  spdlog::warn("old_mount_kept claim={} reason=\"{}\"", quote_for_message(id_.text()), named.error().message);
  return staging;
}

// A bind of a read-only mount cannot be written, so a writer needs another daemon. The readers keep their flags, which
// are in their own entries.
Answer<Staging> StagedClaim::make_writable_for(const Publication& publication, const Answer<Access>& access,
                                               const Staging& staging) {
  if (!is_writer(publication) || !staging.is_read_only || !id_.snapshot.empty()) return staging;
  if (access && (access->flags & MS_RDONLY) == 0) {
    record_->options = access->options;
    record_->flags = access->flags;
  } else {  // The volume's options have changed since the pod began to write.
    record_->options += ",rw";
    record_->flags &= ~uint64_t{MS_RDONLY};
  }
  return folder_.write(*record_)
      .and_then([&] { return retire_daemon("its mount is read-only, and a pod is to write"); })
      .and_then([&] { return ensure_daemon(); });
}

// A daemon whose bricks are down does not prove an outage: the volume may have been made again, with other bricks.
Answer<FoundDirectory> StagedClaim::look_up(const Staging& staging, int64_t timeout_ms) {
  if (const auto refusal = node_.failed_lookups.recent(id_.text()); refusal && staging.has_bricks_down)
    return refuse(*refusal);
  const Deadline deadline = deadline_.at_most_ms(timeout_ms);
  auto named = look_up_claim(id_, *record_, folder_, node_.daemon.maps, deadline);
  if (!named && deadline.left_ms() == 0) node_.failed_lookups.note(id_.text(), named.error());
  return named;
}

Answer<Staging> StagedClaim::follow_directory(const Staging& staging, const FoundDirectory& named) {
  const auto is_current = is_mounted_at(named, staging, *record_, deadline_);
  if (!is_current) return refuse(failure("inspect " + quote_for_message(staging.directory), is_current.error()));
  if (!*is_current) {
    if (auto retired = retire_daemon("the claim's directory was replaced"); !retired) return refuse(retired.error());
  }
  if (*record_->tree != named.tree.hex()) {
    record_->tree = named.tree.hex();
    if (auto written = folder_.write(*record_); !written) return refuse(written.error());
  }
  return *is_current ? staging : ensure_daemon();
}

// Takes a daemon that still runs off the staging path. It serves its pods on, and ends with the last of their mounts.
Answer<void> StagedClaim::retire_daemon(const char* reason) {
  spdlog::info("daemon_retired claim={} reason=\"{}\"", quote_for_message(id_.text()), reason);
  const auto bare = disown_daemon(folder_).and_then([&] { return unmount_layers(record_->staging, id_, deadline_); });
  return bare ? Answer<void>() : refuse(failure("unmount " + quote_for_message(record_->staging), bare.error()));
}

Answer<std::optional<Staging>> StagedClaim::clear_dead_staging() {
  if (!record_) return std::nullopt;
  const std::string& staging = record_->staging;
  const auto mounted = await_start(folder_, staging, deadline_).and_then([&] { return own_mount_on(staging, ""); });
  if (!mounted) return refuse(mounted.error());
  if (!*mounted) return std::nullopt;
  const auto status = ask_daemon(staging, deadline_);
  if (status && is_stale(staging, deadline_))
    return retire_daemon("the claim's directory was removed").map([] { return std::optional<Staging>(); });
  if (status)
    return Staging{staging, (*mounted)->number, (*mounted)->is_mounted_read_only, !status->bricks_down.empty()};
  if (!is_dead(status.error()))
    return refuse(Code::UNAVAILABLE,
                  "The mount's daemon does not respond. If it hangs, kill it, and the driver will start it again.");
  spdlog::warn("daemon_dead claim={} next=\"it is started again when kubelet calls\"", quote_for_message(id_.text()));
  if (auto bare = unmount_layers(staging, id_, deadline_); !bare)
    return refuse(failure("unmount " + quote_for_message(staging), bare.error()));
  return std::nullopt;
}

Answer<Staging> StagedClaim::ensure_daemon() {
  const auto running = clear_dead_staging();
  if (!running) return refuse(running.error());
  if (*running) return **running;
  node_.logs.follow(folder_.log_file(), id_.text());
  const std::string& staging = record_->staging;
  const auto mounted =
      start_daemon(node_.daemon, id_, *record_, folder_, deadline_).and_then([&] { return own_mount_on(staging, ""); });
  if (!mounted) return refuse(mounted.error());
  if (!*mounted) return refuse(Code::UNAVAILABLE, "The mount disappeared immediately after it was created.");
  spdlog::info("claim_staged claim={} directory={} staging={}", quote_for_message(id_.text()),
               quote_for_message("/" + record_->path_of(id_)), quote_for_message(staging));
  return Staging{staging, (*mounted)->number, (*mounted)->is_mounted_read_only};
}

// ALREADY_EXISTS: something else is mounted there. `source` is given for a mount that the record does not vouch for.
Answer<std::optional<MountEntry>> StagedClaim::own_mount_on(const std::string& directory,
                                                            const std::string& source) const {
  const auto top = top_mount(directory);
  if (!top) return refuse(failure("inspect " + quote_for_message(directory), top.error()));
  if (!*top || (source.empty() ? is_mount_of(**top, id_) : is_mount_of(**top, id_, source))) return *top;
  return refuse(Code::ALREADY_EXISTS,
                quote_for_message((*top)->device) + " is mounted on " + quote_for_message(directory) + ".");
}

Answer<void> StagedClaim::begin_record(const std::string& staging, const Access& access,
                                       const Credentials& credentials) {
  record_ = ClaimRecord{id_.text(), this_boot(), "", 0, staging, access.options, access.flags, {}};
  // This is decided once, so that a pod never moves between "www#2" and "www" when one of them is made or removed.
  // A snapshot's id is noted now, because another snapshot may take its name before the first pod comes.
  if (id_.without_suffix() || !id_.snapshot.empty()) {
    const auto session = open_volume_of(id_, credentials, node_.daemon.maps, deadline_.at_most_ms(kLookUpMs));
    const auto found = session ? (*session)->resolve(id_) : refuse(session.error());
    if (!found) return refuse(found.error());
    if (found->path != id_.path) record_->path = found->path;
    record_->tree = found->tree.hex();
  }
  return store(credentials);
}

// Makes the record anew if somebody has removed the plugin's folder under its mounts.
Answer<void> StagedClaim::recall_staging(const MountRequest& request) {
  if (record_ && record_->staging == request.staging) return {};
  const bool is_whole = request.access && request.credentials && *request.credentials;
  if (!record_ && is_whole && (is_mount_point(request.staging) || is_mount_point(request.target)) &&
      own_mount_on(request.staging, (*request.credentials)->source))
    return begin_record(request.staging, *request.access, **request.credentials);
  return refuse(Code::FAILED_PRECONDITION, "The claim is not staged at " + quote_for_message(request.staging) + ".");
}

// A running daemon reads the secret's file again, and so follows a rotation. Its next start depends on that file too,
// so only what the servers accept replaces it.
Answer<void> StagedClaim::renew_credentials(const MountRequest& request) {
  if (!request.credentials) return {};
  const Answer<Credentials>& given = *request.credentials;
  if (!given) return refuse(given.error());
  if (given->source == record_->source && given->port == record_->port && folder_.has_secret(given->secret)) return {};
  return search_map(*given, deadline_.at_most_ms(kProbeMs))
      .and_then([&](const FoundMap& found) { return id_.check_is_in(found.map); })
      .and_then([&] { return store(*given); });
}

Answer<void> StagedClaim::store(const Credentials& credentials) {
  record_->source = credentials.source;
  record_->port = credentials.port;
  return folder_.write(*record_).and_then([&] { return folder_.write_secret(credentials.secret); });
}

// For a repeated call whose mount works.
Answer<void> StagedClaim::object_to_change(Answer<void> objection) const {
  if (objection || !node_.is_for_kubelet) return objection;
  spdlog::warn("change_ignored claim={} reason=\"{}\"", quote_for_message(id_.text()), objection.error().message);
  return {};
}

void StagedClaim::forget_unmounted_targets() {
  if (record_) std::erase_if(record_->targets, [](const auto& target) { return !is_mount_point(target.first); });
}

}  // namespace voldfs::csi
