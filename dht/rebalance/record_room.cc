#include "dht/rebalance/record_room.h"

namespace voldfs::dht {

Result<RecordRoom> RecordRoom::ask(TaskRun& run, const std::set<SubvolumeId>& bricks, uint64_t movers) {
  std::map<SubvolumeId, Result<uint64_t>> answers;
  StepPlan plan;
  for (const SubvolumeId brick : bricks) plan.add(brick, wire::Step::kRoomGet, store_in(answers[brick]));
  if (auto asked = run.coordinator.run(plan); !asked) return fail(asked.error());
  RecordRoom room(run);
  for (const auto& [brick, answer] : answers) {
    if (!answer && answer.error().code != ENOSYS) return fail(answer.error());  // ENOSYS: it runs an older release
    room.left_[brick] = answer.value_or(UINT64_MAX) / movers;
  }
  return room;
}

Result<void> RecordRoom::take(const Records& records) {
  for (const auto& [brick, count] : records) {
    if (const auto left = left_.find(brick); left == left_.end() || count <= left->second) continue;
    run_->short_of_room = brick;
    return fail(TaskRun::kNoRoomForRecords);
  }
  for (auto& [brick, left] : left_)
    if (const auto count = records.find(brick); count != records.end()) left -= count->second;
  return {};
}

Result<void> RecordRoom::take_directory() {
  Records records;
  for (const auto& [brick, left] : left_) records[brick] = 2 * kOfDirectory + kOfName;
  return take(records);
}

}  // namespace voldfs::dht
