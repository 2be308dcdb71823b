#pragma once

#include <functional>

#include "brick/replica/stream/commit_tracker.h"

namespace voldfs::replica {

// The primary's end of a kStream link: sends the records from `cursor` on, unless the secondary is the tail of a chain,
// and gives its reports to `commits`. Returns why the link has ended. ENOBUFS: the buffer has dropped records that were
// not sent. `on_change` is called after a report that may change the view.
// REQUIRES: the link is attached to `commits`
Error send_stream(Link& link, ResendBuffer::Cursor cursor, const ResendBuffer& buffer, CommitTracker& commits,
                  const std::function<void()>& on_change);

}  // namespace voldfs::replica
