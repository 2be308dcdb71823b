#include "tools/csi/node/node_service.h"

#include <climits>
#include <filesystem>

#include "brick/base/text/user_text.h"
#include "tools/csi/call/serve.h"
#include "tools/csi/call/volume_session.h"
#include "tools/csi/node/health.h"

namespace voldfs::csi {
namespace {

// Without doubled slashes, and none at its end.
Answer<std::string> path_field(const std::string& name, const std::string& path) {
  if (path.empty()) return missing_field(name);
  const std::vector<std::string> names = names_of(path);
  std::string normal = std::filesystem::path(path).lexically_normal();
  if (normal.ends_with('/')) normal.pop_back();
  if (path.starts_with('/') && !normal.empty() && normal.size() < PATH_MAX && path.find('\0') == std::string::npos &&
      std::ranges::count(names, "..") == 0)
    return normal;
  return refuse(Code::INVALID_ARGUMENT,
                name + " " + quote_for_message(path) + " must be an absolute path without \"..\".");
}

// Of a request to stage or to publish.
MountRequest mount_request(const std::string& staging, const auto& request) {
  auto access = Access::parse(request.volume_capability(), Code::FAILED_PRECONDITION).and_then([&](Access parsed) {
    return parsed.take_attributes(fields_of(request.volume_context())).map([&] { return parsed; });
  });
  return {staging, std::move(access), Credentials::parse(fields_of(request.secrets()))};
}

// voldfs says in words why it has not mounted. The caller needs a code, so we look for ourselves.
Refusal explain_failed_mount(Refusal refusal, const ClaimId& id, const Credentials& credentials,
                             const Deadline& deadline) {
  if (refusal.code != Code::UNAVAILABLE || deadline.left_ms() == 0) return refusal;
  const auto session = VolumeSession::open(credentials, deadline.at_most_ms(kProbeMs));
  const auto found = session ? (*session)->resolve(id).map([](const auto&) {}) : refuse(session.error());
  return found || found.error().code == Code::UNAVAILABLE ? refusal : found.error();
}

void add_usage(v1::NodeGetVolumeStatsResponse& response, v1::VolumeUsage::Unit unit, const Usage& usage) {
  v1::VolumeUsage& added = *response.add_usage();
  added.set_unit(unit);
  added.set_total(usage.total);
  added.set_used(usage.used);
  added.set_available(usage.available);
}

}  // namespace

grpc::Status NodeService::NodeStageVolume(grpc::ServerContext* context, const v1::NodeStageVolumeRequest* request,
                                          v1::NodeStageVolumeResponse* /*response*/) {
  return serve("NodeStageVolume", request->volume_id(), *context, [&](const Deadline& deadline) -> Answer<void> {
    const auto staging = path_field("staging_target_path", request->staging_target_path());
    if (!staging) return refuse(staging.error());
    if (auto whole = check_complete(request->volume_capability()); !whole) return whole;
    const auto id = ClaimId::parse(request->volume_id());
    if (!id) return refuse(id.error());
    const MountRequest wanted = mount_request(*staging, *request);
    auto staged = claims_.with_claim(*id, deadline, [&](StagedClaim& claim) { return claim.stage(wanted); });
    if (staged || !*wanted.credentials) return staged;
    return refuse(explain_failed_mount(staged.error(), *id, **wanted.credentials, deadline));
  });
}

grpc::Status NodeService::NodeUnstageVolume(grpc::ServerContext* context, const v1::NodeUnstageVolumeRequest* request,
                                            v1::NodeUnstageVolumeResponse* /*response*/) {
  return serve("NodeUnstageVolume", request->volume_id(), *context, [&](const Deadline& deadline) -> Answer<void> {
    const auto staging = path_field("staging_target_path", request->staging_target_path());
    if (!staging) return refuse(staging.error());
    return ClaimId::parse(request->volume_id()).and_then([&](const ClaimId& id) {
      return claims_.with_claim(id, deadline, [&](StagedClaim& claim) { return claim.unstage(*staging); });
    });
  });
}

grpc::Status NodeService::NodePublishVolume(grpc::ServerContext* context, const v1::NodePublishVolumeRequest* request,
                                            v1::NodePublishVolumeResponse* /*response*/) {
  return serve("NodePublishVolume", request->volume_id(), *context, [&](const Deadline& deadline) -> Answer<void> {
    if (request->volume_id().empty()) return missing_field("volume_id");
    const auto target = path_field("target_path", request->target_path());
    if (!target) return refuse(target.error());
    if (auto whole = check_complete(request->volume_capability()); !whole) return whole;
    if (request->staging_target_path().empty())
      return refuse(Code::FAILED_PRECONDITION, "The field staging_target_path is missing. Stage the claim first.");
    const auto staging = path_field("staging_target_path", request->staging_target_path());
    if (!staging) return refuse(staging.error());
    if (*staging == *target)
      return refuse(Code::INVALID_ARGUMENT, "The target path must differ from the staging path.");
    MountRequest wanted = mount_request(*staging, *request);
    if (request->secrets().empty()) wanted.credentials.reset();
    wanted.target = *target;
    wanted.is_read_only = request->readonly();
    return ClaimId::parse(request->volume_id()).and_then([&](const ClaimId& id) {
      return claims_.with_claim(id, deadline, [&](StagedClaim& claim) { return claim.publish(wanted); });
    });
  });
}

grpc::Status NodeService::NodeUnpublishVolume(grpc::ServerContext* context,
                                              const v1::NodeUnpublishVolumeRequest* request,
                                              v1::NodeUnpublishVolumeResponse* /*response*/) {
  return serve("NodeUnpublishVolume", request->volume_id(), *context, [&](const Deadline& deadline) -> Answer<void> {
    const auto target = path_field("target_path", request->target_path());
    if (!target) return refuse(target.error());
    return ClaimId::parse(request->volume_id()).and_then([&](const ClaimId& id) {
      return claims_.with_claim(id, deadline, [&](StagedClaim& claim) { return claim.unpublish(*target); });
    });
  });
}

// Without the claim's lock, for it changes nothing.
grpc::Status NodeService::NodeGetVolumeStats(grpc::ServerContext* context, const v1::NodeGetVolumeStatsRequest* request,
                                             v1::NodeGetVolumeStatsResponse* response) {
  return serve("NodeGetVolumeStats", request->volume_id(), *context, [&](const Deadline& deadline) -> Answer<void> {
    const std::string& path = request->volume_path();
    if (path.empty()) return missing_field("volume_path");
    const auto id = ClaimId::parse(request->volume_id());
    if (!id) return refuse(id.error());
    const auto top = path.starts_with('/') ? top_mount(path) : std::nullopt;
    if (!top) return refuse(failure("inspect " + quote_for_message(path), top.error()));
    if (!*top || !is_mount_of(**top, *id))
      return refuse(Code::NOT_FOUND, "The claim is not mounted on " + quote_for_message(path) + ".");
    const Health health = examine_mount(path, deadline);
    add_usage(*response, v1::VolumeUsage::BYTES, health.bytes.value_or(Usage()));  // kubelet drops an answer without
    if (health.inodes) add_usage(*response, v1::VolumeUsage::INODES, *health.inodes);
    response->mutable_volume_condition()->set_abnormal(!health.trouble.empty());
    response->mutable_volume_condition()->set_message(health.trouble.empty() ? "The mount works." : health.trouble);
    return {};
  });
}

grpc::Status NodeService::NodeGetCapabilities(grpc::ServerContext* /*context*/,
                                              const v1::NodeGetCapabilitiesRequest* /*request*/,
                                              v1::NodeGetCapabilitiesResponse* response) {
  using Rpc = v1::NodeServiceCapability::RPC;
  for (const Rpc::Type type : {Rpc::STAGE_UNSTAGE_VOLUME, Rpc::GET_VOLUME_STATS, Rpc::VOLUME_CONDITION,
                               Rpc::SINGLE_NODE_MULTI_WRITER, Rpc::VOLUME_MOUNT_GROUP})
    response->add_capabilities()->mutable_rpc()->set_type(type);
  return grpc::Status::OK;
}

grpc::Status NodeService::NodeGetInfo(grpc::ServerContext* /*context*/, const v1::NodeGetInfoRequest* /*request*/,
                                      v1::NodeGetInfoResponse* response) {
  response->set_node_id(node_id_);
  return grpc::Status::OK;
}

}  // namespace voldfs::csi
