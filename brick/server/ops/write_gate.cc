#include "brick/server/ops/write_gate.h"

#include <linux/fs.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "brick/base/clock.h"
#include "brick/server/ops/footprint.h"
#include "brick/server/ops/keeping_rules.h"
#include "brick/server/ops/lease_effects.h"
#include "brick/server/ops/quota_rules.h"
#include "brick/store/disk/space/write_room.h"
#include "brick/store/tables/open_files.h"
#include "brick/wire/hints.h"

namespace voldfs::server {
namespace {

constexpr int64_t kWriteRecallRoundMs = 100;  // between two looks at whether a wait is to end
// The second run sees all that was written before the request came. Further ones only try for an answer to cache.
constexpr int kGateRunsMax = 3;
// Free space above min-free, without which nothing is granted. It covers what all mounts may have gathered, and what
// other writers add until the mounts ask again.
constexpr uint64_t kWriteRoomBytes = uint64_t{1} << 30, kWriteRoomPerHolderBytes = wire::kGatheredBytesMax;

// After a restart it is not known which files they are.
bool may_have_unclaimed_grants(const ServerState& server, const Session& session) {
  return server.store.in_grace() && server.sessions.awaits_writer(session.client());
}

// Each file that has a grant may need as many pieces as this one.
bool has_room_for_gathered(ServerState& server, const Id& file) {
  if (!has_quota_for_gathered(server.store, file)) return false;
  const uint64_t bytes = kWriteRoomBytes + kWriteRoomPerHolderBytes * server.writes.holders() +
                         pieces_of_gathered(server, file) * (server.writes.size() + 1);
  return store::is_sure_to_take(server.store.root(), bytes, server.store.min_free_percent()) &&
         (server.set == nullptr || server.store.has_room_for_data(bytes));
}

// The open for which the request asks for a write grant; 0: it does not ask.
uint32_t open_to_grant(const wire::RequestView& request, const wire::ReplyBuilder& reply) {
  if (request.op() == wire::Op::kWrite) {
    const auto body = request.as<wire::IoBody>();
    return body && (body->flags & wire::kIoGather) ? body->open : 0;
  }
  if (request.op() == wire::Op::kOpen) {  // only one that is reclaimed has a number
    const auto body = request.as<wire::OpenBody>();
    return body && (body->flags & wire::kOpenGather) ? body->open : 0;
  }
  const auto body = request.op() == wire::Op::kCreate ? request.as<wire::CreateBody>() : fail(EINVAL);
  if (!body || !(body->flags & wire::kOpenGather)) return 0;
  wire::EntryBody entry{};
  std::memcpy(&entry, reply.body.data(), sizeof entry);
  return entry.existed ? 0 : entry.open;
}

// Its writes are synchronous, or may be refused (ioctl_iflags(2)).
bool needs_each_write(const store::OpenFile& file) {
  int flags = 0;
  return ::ioctl(file.fd.get(), FS_IOC_GETFLAGS, &flags) != 0 ||
         (flags & (FS_SYNC_FL | FS_APPEND_FL | FS_IMMUTABLE_FL)) != 0;
}

bool is_on_the_move(const ServerState& server, const Id& file) {
  return server.movers.logs.is_intact(file) || server.movers.holds.find(file, wire::HoldKind::kCopy);
}

bool grant_writes(ServerState& server, const std::shared_ptr<Session>& session,
                  const std::shared_ptr<store::OpenFile>& file, uint64_t since) {
  const auto is_alone = [&] {
    const store::OpenFiles& opens = server.store.open_files();
    return server.snapshot_gate.is_idle() && !server.pins.is_handed_out(file->id) && !server.pins.is_pinned(file->id) &&
           opens.find(session->id(), file->number) == file &&
           std::ranges::all_of(opens.sessions_of(file->id), [&](uint64_t each) { return each == session->id(); }) &&
           server.leases.is_exclusive(session->id(), since, file->id);
  };
  // The first look spares a shared file the system calls. The second one counts.
  return is_alone() && !is_on_the_move(server, file->id) && !needs_each_write(*file) &&
         has_room_for_gathered(server, file->id) && server.writes.grant(session, file->id, file->number, is_alone);
}

// Takes the attributes and handles of these files out of a page of kReaddir.
void drop_attributes(std::vector<Id> files, wire::ReplyBuilder& reply) {
  constexpr uint16_t kAttrBytes = sizeof(wire::Attr) + sizeof(wire::Handle);
  std::ranges::sort(files);
  std::byte* const page = reply.data_room.data();
  uint32_t kept = 0;
  for (uint32_t at = 0; at < reply.header.data_size;) {
    wire::DirentHeader entry{};
    std::memcpy(&entry, page + at, sizeof entry);
    at += entry.size;
    if (entry.with_attr && std::ranges::binary_search(files, entry.id)) entry.with_attr = 0, entry.size -= kAttrBytes;
    const size_t rest = entry.size - sizeof entry;
    std::memcpy(page + kept, &entry, sizeof entry);
    std::memmove(page + kept + sizeof entry, page + at - rest, rest);
    kept += entry.size;
  }
  reply.header.data_size = kept;
}

WriteGrants::Tell write_recall_sender(ServerState& server) {
  return [&server](Session& holder, const Id& file) {
    const wire::RecallBody recall{file, server.leases.advance(), wire::kRecallWrites, 0};
    return holder.notifications().push(wire::Op::kNotifyRecall, &recall, sizeof recall, {}, server.store.map_version());
  };
}

}  // namespace

std::optional<std::string> ask_back_write_grants(ServerState& server) {
  const auto holder = server.writes.ask_back(write_recall_sender(server));
  return holder ? std::optional(holder->peer()) : std::nullopt;
}

int recall_write_grants(ServerState& server, const Session& session, std::span<const Id> files) {
  const WriteGrants::Tell tell = write_recall_sender(server);
  for (;;) {
    bool is_done = false;
    const bool awaits_writer = may_have_unclaimed_grants(server, session);
    if (awaits_writer && server.holds_changes.load()) {
      server.await_grace_end(kWriteRecallRoundMs);
    } else {
      if (awaits_writer) server.writes.forfeit(files);
      is_done = server.writes.recall(session.id(), files, tell, boottime_ms() + kWriteRecallRoundMs);
    }
    if (session.ended()) return wire::kSessionGone;
    if (is_done) return 0;
    if (server.stopping.load()) return wire::kGrace;
    // Two holders may wait for each other, and each needs a free slot to write back.
    if (server.writes.is_holder(session.id())) return wire::kHeld;
  }
}

WriteGate::WriteGate(ServerState& server, const Session& session, const wire::RequestView& request)
    : server_(server), session_(session), request_(request) {
  const bool has_unknown_holders = may_have_unclaimed_grants(server, session);
  const std::array<Id, 2> files = Footprint::of(request).files;
  for (size_t i = 0; i < files.size(); ++i) {
    if (files.at(i).is_none()) continue;
    const WriteGrants::Access& access =
        accesses_.at(i).emplace(server.writes, session.id(), files.at(i), request.op() == wire::Op::kWriteBack);
    if (access.is_blocked() || has_unknown_holders) to_recall_.push_back(files.at(i));
  }
}

int WriteGate::pass(wire::ReplyBuilder& reply) {
  if (request_.op() == wire::Op::kWriteBack)
    return accesses_[0] && accesses_[0]->may_write_back() ? 0 : static_cast<int>(wire::kGrantLost);
  // What is reclaimed reads no data, and must not wait: the client takes no recalls meanwhile.
  if (!to_recall_.empty() && !(request_.header.flags & wire::kRequestFlagReclaim)) {
    const bool is_speculative = request_.header.flags & wire::kRequestFlagSpeculative;
    const int refusal = is_speculative ? int{wire::kHeld} : recall_write_grants(server_, session_, to_recall_);
    if (refusal == wire::kHeld) reply.set_body(wire::HeldBody{server_.store.identity().ordinal, {}});
    if (refusal != 0) return refusal;
  }
  awaits_reclaims_ = may_have_unclaimed_grants(server_, session_);
  since_ = server_.writes.now();
  return 0;
}

bool WriteGate::must_repeat(wire::ReplyBuilder& reply) {
  if (!awaits_reclaims_ && !server_.writes.was_any_granted(since_)) return false;
  to_recall_ = files_found_by(request_, reply);
  if (!awaits_reclaims_)
    std::erase_if(to_recall_, [&](const Id& file) { return !server_.writes.was_granted(session_.id(), file, since_); });
  if (to_recall_.empty()) return false;
  // A recall costs a silent holder its data, and a mount may never use these attributes. A mover needs them all.
  if (request_.op() == wire::Op::kReaddir && !wire::caches_nothing(session_.client())) {
    drop_attributes(std::exchange(to_recall_, {}), reply);
    return false;
  }
  reply.header.grant_ms = 0;
  if (++runs_ == kGateRunsMax) return false;
  reply.header = {};
  reply.data.clear();
  return true;
}

void offer_write_grant(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& request,
                       uint64_t since, wire::ReplyBuilder& reply) {
  bool is_granted = false;
  if (request.op() == wire::Op::kWriteBack) {
    // A mount that had lost its session may have reclaimed a descriptor since.
    const Id file = Footprint::of(request).files[0];
    const bool is_read_only = server.access.is_read_only() || server.past.layers.is_mirror();
    is_granted = !server.pins.is_handed_out(file) && !is_read_only && has_room_for_gathered(server, file);
  } else if (const uint32_t open = open_to_grant(request, reply); open != 0) {
    const auto file = server.store.open_files().find(session->id(), open);
    if (!file) return;
    if (request.op() != wire::Op::kOpen) is_granted = grant_writes(server, session, file, since);
    else if (server.sessions.had_write_grants(session->client()))
      is_granted = server.writes.reclaim(session, file->id, open);
  }
  if (is_granted) reply.header.flags |= wire::kReplyFlagWriteGrant;
}

}  // namespace voldfs::server
