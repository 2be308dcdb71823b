#include "tools/csi/controller/controller_service.h"

#include <algorithm>

#include "tools/csi/call/serve.h"

namespace voldfs::csi {
namespace {

Answer<std::unique_ptr<VolumeSession>> session_for(const auto& request, const Deadline& deadline) {
  return Credentials::parse(fields_of(request.secrets())).and_then([&](const Credentials& credentials) {
    return VolumeSession::open(credentials, deadline);
  });
}

// For CreateVolume and ValidateVolumeCapabilities.
Answer<void> check_supported(const auto& request) {
  for (const v1::VolumeCapability& capability : request.volume_capabilities())
    if (auto access = Access::parse(capability); !access) return refuse(access.error());
  if (!request.mutable_parameters().empty())
    return refuse(Code::INVALID_ARGUMENT, "A claim has no mutable parameters. Do not use a VolumeAttributesClass.");
  return check_no_settings(fields_of(request.parameters()), "parameter");
}

// REQUIRES: check_supported()
Answer<void> check_can_be_mounted(const v1::ValidateVolumeCapabilitiesRequest& request, const ClaimId& id) {
  for (const v1::VolumeCapability& capability : request.volume_capabilities()) {
    Access access = *Access::parse(capability);
    if (auto taken = access.take_attributes(fields_of(request.volume_context())); !taken) return taken;
    if (!id.snapshot.empty() && !access.is_read_only())
      return refuse(Code::FAILED_PRECONDITION, "A snapshot is read-only.");
  }
  return {};
}

// Other claims get no attribute, which a node plugin of release 0.4.0 would refuse. REQUIRES: there is a capability.
bool needs_writable_attribute(const v1::CreateVolumeRequest& request) {
  const auto reads = [](const v1::VolumeCapability& each) { return is_reader_mode(each.access_mode().mode()); };
  return reads(request.volume_capabilities(0)) && !std::ranges::all_of(request.volume_capabilities(), reads);
}

// For the calls that change a claim.
Answer<ClaimId> parse_live_id(const std::string& text) {
  auto id = ClaimId::parse(text);
  if (!id || id->snapshot.empty()) return id;
  return refuse(Code::INVALID_ARGUMENT,
                "The volume id refers to a snapshot. The driver cannot expand or delete snapshots.");
}

Answer<Capacity> capacity_of(const v1::CapacityRange& range) {
  return Capacity::parse(range.required_bytes(), range.limit_bytes());
}

}  // namespace

grpc::Status ControllerService::CreateVolume(grpc::ServerContext* context, const v1::CreateVolumeRequest* request,
                                             v1::CreateVolumeResponse* response) {
  return serve("CreateVolume", request->name(), *context, [&](const Deadline& deadline) -> Answer<void> {
    const auto name = directory_name_for(request->name());
    if (!name) return refuse(name.error());
    if (request->volume_capabilities().empty()) return missing_field("volume_capabilities");
    if (auto supported = check_supported(*request); !supported) return supported;
    if (request->has_volume_content_source())
      return refuse(Code::INVALID_ARGUMENT, "A claim cannot be created from a snapshot or from another claim.");
    const auto capacity = capacity_of(request->capacity_range());
    if (!capacity) return refuse(capacity.error());
    const auto session = session_for(*request, deadline);
    if (!session) return refuse(session.error());
    return claims_.create(**session, *name, *capacity).map([&](const Claim& claim) {
      response->mutable_volume()->set_volume_id(claim.id.text());
      response->mutable_volume()->set_capacity_bytes(static_cast<int64_t>(claim.bytes));
      if (needs_writable_attribute(*request))
        (*response->mutable_volume()->mutable_volume_context())[kWritableAttribute] = "true";
    });
  });
}

grpc::Status ControllerService::DeleteVolume(grpc::ServerContext* context, const v1::DeleteVolumeRequest* request,
                                             v1::DeleteVolumeResponse* /*response*/) {
  return serve("DeleteVolume", request->volume_id(), *context, [&](const Deadline& deadline) -> Answer<void> {
    const auto id = parse_live_id(request->volume_id());
    // The specification wants success for a volume that does not exist.
    if (!id) return id.error().code == Code::NOT_FOUND ? Answer<void>() : refuse(id.error());
    const auto session = session_for(*request, deadline);
    return session ? claims_.remove(**session, *id) : refuse(session.error());
  });
}

grpc::Status ControllerService::ControllerExpandVolume(grpc::ServerContext* context,
                                                       const v1::ControllerExpandVolumeRequest* request,
                                                       v1::ControllerExpandVolumeResponse* response) {
  return serve("ControllerExpandVolume", request->volume_id(), *context, [&](const Deadline& deadline) -> Answer<void> {
    if (request->volume_id().empty()) return missing_field("volume_id");
    const v1::CapacityRange& range = request->capacity_range();
    if (range.required_bytes() == 0 && range.limit_bytes() == 0) return missing_field("capacity_range");
    const auto capacity = capacity_of(range);
    if (!capacity) return refuse(capacity.error());
    // Not its mount options: wrong ones must not keep a full claim from growing.
    if (request->volume_capability().has_block()) return refuse(Access::parse(request->volume_capability()).error());
    const auto id = parse_live_id(request->volume_id());
    if (!id) return refuse(id.error());
    const auto session = session_for(*request, deadline);
    if (!session) return refuse(session.error());
    const uint64_t wanted = capacity->least != 0 ? capacity->least : std::min(capacity->most, kQuotaLimitMax);
    return claims_.expand(**session, *id, wanted).map([&](uint64_t bytes) {
      response->set_capacity_bytes(static_cast<int64_t>(bytes));
    });
  });
}

grpc::Status ControllerService::ValidateVolumeCapabilities(grpc::ServerContext* context,
                                                           const v1::ValidateVolumeCapabilitiesRequest* request,
                                                           v1::ValidateVolumeCapabilitiesResponse* response) {
  const auto validate = [&](const Deadline& deadline) -> Answer<void> {
    if (request->volume_id().empty()) return missing_field("volume_id");
    if (request->volume_capabilities().empty()) return missing_field("volume_capabilities");
    for (const v1::VolumeCapability& capability : request->volume_capabilities())
      if (auto whole = check_complete(capability); !whole) return whole;
    const auto id = ClaimId::parse(request->volume_id());
    if (!id) return refuse(id.error());
    const auto session = session_for(*request, deadline);
    if (!session) return refuse(session.error());
    if (auto found = (*session)->resolve(*id); !found) return refuse(found.error());
    const auto supported = check_supported(*request).and_then([&] { return check_can_be_mounted(*request, *id); });
    if (!supported) return response->set_message(supported.error().message), Answer<void>();
    v1::ValidateVolumeCapabilitiesResponse::Confirmed& confirmed = *response->mutable_confirmed();
    *confirmed.mutable_volume_capabilities() = request->volume_capabilities();
    *confirmed.mutable_volume_context() = request->volume_context();
    *confirmed.mutable_parameters() = request->parameters();
    return {};
  };
  return serve("ValidateVolumeCapabilities", request->volume_id(), *context, validate);
}

grpc::Status ControllerService::ControllerGetCapabilities(grpc::ServerContext* /*context*/,
                                                          const v1::ControllerGetCapabilitiesRequest* /*request*/,
                                                          v1::ControllerGetCapabilitiesResponse* response) {
  using Rpc = v1::ControllerServiceCapability::RPC;
  for (const Rpc::Type type : {Rpc::CREATE_DELETE_VOLUME, Rpc::EXPAND_VOLUME, Rpc::SINGLE_NODE_MULTI_WRITER})
    response->add_capabilities()->mutable_rpc()->set_type(type);
  return grpc::Status::OK;
}

}  // namespace voldfs::csi
