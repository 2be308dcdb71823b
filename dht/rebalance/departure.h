#pragma once

#include "dht/rebalance/task_run.h"

// The last steps of a brick that is leaving.
namespace voldfs::dht {

// Whether every other brick's mover has flipped all its directories. From then on no name can come to this brick.
Result<bool> have_others_flipped(TaskRun& run);

// Whether the brick has something outside of its tree, or a file may have got another path since the last call. If so,
// `waiting` says what. Call it before the walk that is to show the brick empty.
Result<bool> has_leftovers(TaskRun& run, Progress::Waiting& waiting);

// Gives the homes of the brick's directories the times that they have here, and checks that nothing else would go with
// the brick. Returns whether that is so; otherwise `waiting` says what is left.
Result<bool> depart(TaskRun& run, Progress::Waiting& waiting);

}  // namespace voldfs::dht
