#include "dht/files/local_reads.h"

#include <utility>

#include "brick/base/host.h"
#include "brick/base/own_address.h"
#include "brick/client/copy_client.h"
#include "dht/files/file_call.h"
#include "dht/map/brick_address.h"

namespace voldfs::dht {
namespace {

// A grant costs a round trip, and so does its recall. So an open asks for one only with a large read or after several
// small ones, and not soon after it has asked for one or lost one.
constexpr size_t kGrantWorthyBytes = size_t{64} << 10;
constexpr uint32_t kGrantWorthyReads = 4;
constexpr int64_t kGrantRestMs = 100;

constexpr OwnWrites::Range kWholeFile{0, UINT64_MAX};

}  // namespace

LocalReads::LocalReads(Topology& topology, Rpc& rpc, const Grants& grants)
    : is_on_this_host([](const ReplicaEntry& replica) { return is_own_address(replica.host); }),
      topology_(topology),
      rpc_(rpc),
      grants_(grants) {}

std::optional<Result<size_t>> LocalReads::read(const OpenFilePtr& file, uint64_t offset, std::span<std::byte> into,
                                               const Caller& caller) {
  if (into.size() > wire::kDataMax || file->lock_lost() || file->is_closed()) return std::nullopt;
  const OwnWrites::Range range{offset, offset + into.size()};
  auto permit = find_permit(*file, range);
  if (!permit) return std::nullopt;
  if (!permit->copy) {
    auto asked = ask_for_permit(file, offset, caller);
    if (!asked) return fail(asked.error());
    permit = std::move(*asked);
    update(*file, *permit);
  }
  const bool was_written = !permit->covers(*file, kWholeFile);
  const uint32_t flags = was_written ? wire::kCopyReadBesideWrites : 0;
  const auto size = holds(*permit) ? permit->copy->read(permit->version, offset, into, flags) : fail(ESTALE);
  // The bytes cannot have changed during the read only if the grant holds, and covers them, after it.
  if (size && holds(*permit)) return permit->covers(*file, range) ? std::optional(size) : std::nullopt;
  const bool has_met_first_write = !was_written && !permit->covers(*file, kWholeFile);  // which has moved the mtime
  if (size != fail(EBUSY) && !has_met_first_write) update(*file, {});
  return std::nullopt;
}

bool LocalReads::holds(const Permit& permit) const {
  return permit.copy &&
         Grants::Delivery(grants_).seconds(wire::read_grant_id(permit.version.file), {&permit.grant, 1}) > 0;
}

// A read past the end tells the size, which any write may have changed.
bool LocalReads::Permit::covers(const OpenFile& file, const OwnWrites::Range& read) const {
  return !file.own_writes().has_touched(read.end > version.size ? kWholeFile : read, since);
}

std::optional<LocalReads::Permit> LocalReads::find_permit(const OpenFile& file, const OwnWrites::Range& read) {
  const MutexLock lock(mutex_);
  Reader& reader = readers_[file.id()];
  if (reader.permit.copy && reader.permit.covers(file, read)) return reader.permit;
  const bool is_worth_it = ++reader.remote_reads >= kGrantWorthyReads || read.end - read.begin >= kGrantWorthyBytes;
  return is_worth_it && boottime_ms() >= reader.rests_until_ms ? std::optional(Permit{}) : std::nullopt;
}

Result<LocalReads::Permit> LocalReads::ask_for_permit(const OpenFilePtr& file, uint64_t offset, const Caller& caller) {
  const SubvolumeId brick = file->brick();
  Copy copy = secondary_here(brick);
  if (!copy || copy->is_resting()) return Permit{};
  const auto make = [offset](const wire::ObjectRef& object, uint32_t open) {
    return wire::Request(wire::Op::kRead,
                         wire::IoBody{object, open, wire::kIoReadGrant | wire::kIoTracksWrites, offset, 0, 0});
  };
  const uint64_t since = file->own_writes().now();
  // A write that was given up counts as ended, and would recall nothing if it arrived after all.
  if (topology_.subvolume(brick)->has_unsure_requests()) return Permit{};
  const auto reply = call_file(rpc_, file, false, make, file->while_locked(caller));
  if (!reply) return fail(reply.error());
  const auto version = reply->body<wire::CopyVersion>();
  if (!version || reply->asked_brick != brick) return Permit{};  // refused, or an older brick; or the file has moved
  return Permit{grant_of(*reply), *version, std::move(copy), since};
}

// Null also if the primary is on this host.
LocalReads::Copy LocalReads::secondary_here(SubvolumeId brick) {
  const auto map = topology_.map();
  const BrickEntry* const entry = map->brick(brick);
  const Subvolume* const subvolume = topology_.subvolume(brick);
  if (entry == nullptr || entry->replicas.empty() || subvolume == nullptr) return nullptr;
  const std::string primary = subvolume->primary();

  const MutexLock lock(mutex_);
  if (std::exchange(map_version_, map->version) != map->version) copies_.clear();
  const auto [known, is_new] = copies_.try_emplace(brick);
  Copies& copies = known->second;
  for (size_t i = 0; is_new && i < entry->replicas.size(); ++i) {
    const ReplicaEntry& replica = entry->replicas[i];
    if (replica.is_witness || !is_on_this_host(replica)) continue;
    copies[endpoint_text(replica.host, replica.port)] =
        std::make_shared<client::CopyClient>(address_of(*entry).of_replica(i), topology_.client_options());
  }
  return copies.empty() || primary.empty() || copies.contains(primary) ? nullptr : copies.begin()->second;
}

void LocalReads::update(const OpenFile& file, Permit permit) {
  const MutexLock lock(mutex_);
  if (const auto found = readers_.find(file.id()); found != readers_.end())
    found->second = {std::move(permit), 0, boottime_ms() + kGrantRestMs};
}

void LocalReads::drop(const OpenFile& file) {
  const MutexLock lock(mutex_);
  readers_.erase(file.id());
}

}  // namespace voldfs::dht
