#pragma once

#include <functional>

#include "brick/replica/stream/commit_tracker.h"

namespace voldfs::replica {

// Runs the primary's end of the replication stream to one secondary, on that secondary's `peer` thread. It sends the
// records in `buffer` from `cursor` on, and passes the secondary's progress reports to `commits`. While the secondary
// gets its records from another secondary (see relay.h), the function sends only keepalives and probes. It calls
// `on_change` after a report that may affect the in-sync list (the replicas that replies wait for): the secondary has
// completed a checkpoint (a sync of all its files), or is stopping.
//
// Blocks until the stream ends, and returns the reason: ENOBUFS if the buffer has dropped records that were not sent
// yet, ETIMEDOUT if no report has arrived for kStreamSilenceMs, EPROTO for a malformed message, or the link's error.
// REQUIRES: commits.attach() has accepted `link`.
Error send_stream(Link& link, ResendBuffer::Cursor cursor, const ResendBuffer& buffer, CommitTracker& commits,
                  const std::function<void()>& on_change);

}  // namespace voldfs::replica
