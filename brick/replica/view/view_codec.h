#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "brick/base/result.h"
#include "brick/replica/view/heartbeat.h"

// The bytes are described in docs/reference/replica-views.md. Decoding fails with EBADMSG.
namespace voldfs::replica::views {

// Message types of a kVotes link. The side that has dialed sends the requests.
inline constexpr uint16_t kRequestType = 1;
inline constexpr uint16_t kReplyType = 2;
inline constexpr uint16_t kWatermarksType = 3;  // in both directions
inline constexpr uint16_t kSearchesType = 4;    // behind a reply, with kLinkSearches

std::vector<std::byte> encode_record(const VoteRecord& record);
Result<VoteRecord> decode_record(std::span<const std::byte> bytes);

std::vector<std::byte> encode_heartbeat(const Heartbeat& heartbeat);
Result<Heartbeat> decode_heartbeat(std::span<const std::byte> bytes);

Result<Watermarks> decode_watermarks(std::span<const std::byte> bytes);

}  // namespace voldfs::replica::views
