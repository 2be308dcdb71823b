#pragma once

#include <functional>
#include <span>

#include "dht/rebalance/task_run.h"
#include "dht/util/dirent_view.h"

// Reading what the mover's own brick holds. The walks change no access time, and all but
// each_directory_page() pass a checkpoint for each page.
namespace voldfs::dht {

// The directory's node with the record of the own copy. ENOENT: the brick has none.
Result<NodePtr> own_directory(TaskRun& run, const Id& id, wire::EntryBody& copy);

// Visits the ids of any brick's directories above `after`, in ascending order, a page at a time.
Result<void> each_directory_page(TaskRun& run, SubvolumeId brick, const Id& after,
                                 const std::function<Result<void>(std::span<const Id>)>& visit);

// Visits the brick's directories with ids above `after`, in ascending order.
Result<void> each_own_directory(TaskRun& run, const Id& after, const std::function<Result<void>(const Id&)>& visit);

// Visits the entries that a brick has of the directory, a page at a time.
enum class WithAttributes : uint8_t { kNo, kYes };
Result<void> each_page(TaskRun& run, SubvolumeId brick, const Id& dir, WithAttributes attributes,
                       const std::function<Result<void>(std::span<const DirentView>, bool is_last)>& visit);

}  // namespace voldfs::dht
