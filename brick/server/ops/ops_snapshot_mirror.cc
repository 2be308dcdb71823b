// The steps of kSnapshotControl that serve a mirror, at its source and on its own bricks.

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <ctime>
#include <ratio>

#include "brick/base/status/mirror_note.h"
#include "brick/base/encoding.h"
#include "brick/server/ops/ops_snapshot.h"
#include "brick/server/state/server_state.h"
#include "brick/store/past/past.h"
#include "brick/wire/mirror.h"

namespace voldfs::server {
namespace {

// The text comes from another site, and is stored in JSON and shown to administrators.
std::string plain_text(std::span<const std::byte> bytes) {
  std::string text(encoding::as_text(bytes.first(std::min(bytes.size(), wire::kFollowErrorMax))));
  std::ranges::replace(text, '"', '\'');
  std::ranges::replace_if(
      text, [](char letter) { return letter < ' ' || letter > '~' || letter == '\\'; }, '?');
  return text;
}

}  // namespace

Result<void> note_follower(Call& call, SnapshotList& list) {
  const uint32_t key = call.session != nullptr ? call.session->key_number() : 0;
  if (key == 0) return fail(EPERM);
  std::span<const std::byte> data = call.request.data;
  // A request without a report only tests the key.
  if (data.empty()) return {};
  // Another brick's note may be outdated, and must not get a higher version.
  if (call.store.identity().ordinal != call.store.directory().map_document().root_home)
    return refuse_step(call, EAGAIN, "Another brick has become the home of the root directory. Try again.");
  wire::FollowReport report;
  if (!encoding::take(data, report)) return fail(EPROTO);

  const int64_t now_s = std::time(nullptr);
  const auto policy = call.server->access.policy();
  status::Mirroring all = mirroring_of(list);
  std::erase_if(all.followers, [&](const status::Follower& each) {
    return policy->keys.find(each.key) == nullptr || now_s - each.reported > status::kMirrorSpareS;
  });
  auto follower = std::ranges::find(all.followers, key, &status::Follower::key);
  if (follower == all.followers.end()) {
    if (all.followers.size() >= wire::kFollowersMax) return fail(EUSERS);
    follower = all.followers.insert(follower, {.key = key, .since = now_s});
  }
  // Each report is a synced write, so a hostile mirror must not be able to send many.
  if (follower->reported == now_s) return fail(EBUSY);
  if (const Snapshot* base = list.find(report.base)) follower->base_taken = base->created_s;
  follower->base = report.base, follower->goal = report.goal;
  follower->reported = now_s;
  follower->bytes_left = report.bytes_left;
  follower->error = plain_text(data);
  list.mirroring = next_note(list.mirroring, all, list.mirroring.writer);
  return {};
}

Result<void> set_mirror_note(Call& call, SnapshotList& list) {
  const auto sent = SnapshotList::parse(encoding::as_text(call.request.data));
  if (!sent || sent->mirroring.text.size() > wire::kMirrorTextMax) return fail(EPROTO);
  if (sent->mirroring == list.mirroring) return {};
  if (sent->mirroring.version != list.mirroring.version + 1)
    return refuse_step(call, EAGAIN, "The state of the mirror has been changed by another command. Try again.");
  list.mirroring = sent->mirroring;
  return {};
}

Result<void> sync_for_mirror(Call& call) {
  if (store::disk().syncfs(call.store.root()) != 0) return fail_errno();
  const store::Identity identity = call.store.identity();
  struct statx dot {};
  if (identity.replica.is_none() && ::statx(call.store.dot(), "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &dot) != 0)
    return fail_errno();
  const uint64_t birth_ns = static_cast<uint64_t>(dot.stx_btime.tv_sec) * std::nano::den + dot.stx_btime.tv_nsec;
  call.reply.set_body(wire::SyncFilesReply{identity.brick, identity.generation, dot.stx_ino, birth_ns});
  return {};
}

void end_former_writers(ServerState& server) {
  const Id writer = server.past.layers.current()->list.mirroring.writer;
  for (const auto& session : server.sessions.all())
    if (wire::is_mirror_writer(session->client()) && session->client() != writer) server.sessions.end(session);
}

}  // namespace voldfs::server
