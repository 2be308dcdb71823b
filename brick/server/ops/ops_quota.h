#pragma once

#include "brick/store/tables/store.h"
#include "brick/wire/message.h"

namespace voldfs::server {

// Answers Op::kQuota. It changes nothing, and needs no session.
Result<void> answer_quota(store::Store& store, const wire::RequestView& request, wire::ReplyBuilder& reply);

}  // namespace voldfs::server
