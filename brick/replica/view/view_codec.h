#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "brick/base/result.h"
#include "brick/replica/view/heartbeat.h"

// Converts the state of the election protocol (heartbeat.h) to and from the bytes that are sent to other replicas and
// stored in the view file. docs/reference/replica-views.md describes the formats. The decoders validate their input, so
// that bad bytes cannot trip an assertion of the protocol, and fail with EBADMSG if it is malformed.
namespace voldfs::replica::views {

// The message types of a kVotes link. Requests and replies are heartbeats, and the side that has connected sends the
// requests.
inline constexpr uint16_t kRequestType = 1;
inline constexpr uint16_t kReplyType = 2;
inline constexpr uint16_t kWatermarksType = 3;  // Both sides send Watermarks.
inline constexpr uint16_t kSearchesType = 4;    // With kLinkSearches, VoterOptions::searches may follow a reply.

std::vector<std::byte> encode_record(const VoteRecord& record);
Result<VoteRecord> decode_record(std::span<const std::byte> bytes);

std::vector<std::byte> encode_heartbeat(const Heartbeat& heartbeat);
Result<Heartbeat> decode_heartbeat(std::span<const std::byte> bytes);

Result<Watermarks> decode_watermarks(std::span<const std::byte> bytes);

}  // namespace voldfs::replica::views
