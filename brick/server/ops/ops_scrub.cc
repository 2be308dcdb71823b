#include <utility>

#include "brick/base/clock.h"
#include "brick/server/ops/operations.h"
#include "brick/server/state/server_state.h"
#include "brick/store/tables/directories.h"
#include "brick/wire/scrub.h"

namespace voldfs::server {

Result<void> op_scrub(Call& call) {
  if (call.server == nullptr) return fail(ENOSYS);
  const auto body = call.request.as<wire::ScrubBody>();
  if (!body) return fail(body.error());
  auto unnamed = wire::parse_array<Id>(call.request.data);
  if (!unnamed) return fail(unnamed.error());
  if (body->error < 0) return fail(EINVAL);
  wire::ScrubBody wish = call.server->scrub_mailbox.answer(*body, std::move(*unnamed), monotonic_us());
  if (call.store.directories().is_damaged()) wish.flags |= wire::kScrubDamaged;
  call.reply.set_body(wish);
  return {};
}

}  // namespace voldfs::server
