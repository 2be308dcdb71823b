#include "brick/server/ops/read_grant_offer.h"

#include <sys/stat.h>

#include <algorithm>

#include "brick/store/tables/open_files.h"
#include "brick/wire/read_grant.h"

namespace voldfs::server {

// After an error the client reads here, and meets it then.
void offer_read_grant(ServerState& server, Session& session, const wire::RequestView& request, uint64_t since,
                      wire::ReplyBuilder& reply) {
  if (server.set == nullptr || request.op() != wire::Op::kRead) return;
  const auto body = request.as<wire::IoBody>();
  if (!body || !(body->flags & wire::kIoReadGrant) || body->size != 0) return;
  if (body->flags & wire::kIoTracksWrites) session.set_tracks_writes();
  // The open keeps other sessions from getting a write grant.
  const auto file = server.store.open_files().find(session.id(), body->open);
  if (!file || file->id != body->object.id) return;
  const auto key = store::disk().key_at(file->fd.get(), "");
  // This read sets the time of access, by the file system's own rules.
  std::byte first{};
  if (!key || store::disk().pread(file->fd.get(), {&first, 1}, static_cast<off_t>(body->offset)) < 0) return;

  const uint32_t grant_ms = server.reads.grant(session.id(), since, file->id);
  struct stat stat {};
  // A secondary gets no changes of a file without links.
  if (grant_ms == 0 || ::fstat(file->fd.get(), &stat) != 0 || stat.st_nlink == 0) return;
  const auto position = server.set->position_to_read(*key);
  if (!position) return;
  reply.set_body(wire::CopyVersion{file->id, key->term, key->serial, position->term, position->index,
                                   static_cast<uint64_t>(stat.st_size), stat.st_mtim.tv_sec,
                                   static_cast<uint32_t>(stat.st_mtim.tv_nsec), 0});
  reply.header.grant_ms = std::min(grant_ms, session.grants_ms());
}

}  // namespace voldfs::server
