#pragma once

#include <atomic>
#include <map>
#include <set>
#include <vector>

#include "dht/rebalance/journal.h"
#include "dht/rebalance/step_plan.h"
#include "dht/route/rpc.h"
#include "dht/subvolume/topology.h"

namespace voldfs::dht {

// The two-phase commit of one brick's mover, one attempt at a time (docs/design/rebalance.md). It never waits for a
// brick that is down, or for another mover. Blocking; one thread.
class Coordinator {
 public:
  using Keys = std::map<SubvolumeId, std::vector<wire::HoldKey>>;

  Coordinator(Topology& topology, Rpc& rpc, SubvolumeId own, const std::atomic<bool>& stop);

  SubvolumeId own() const { return own_; }
  const Caller& caller() const { return caller_; }
  const Id& attempt() const { return attempt_; }
  // The brick whose answer, or lack of one, has caused the last error; 0: none.
  SubvolumeId culprit() const { return culprit_; }

  // Completes what was committed before, and releases the bricks that can be reached. Nothing else may be called
  // before this has succeeded.
  Result<void> recover();
  bool has_released_all() const { return !may_have_journal_ && unreleased_.empty(); }

  // Runs `work` as one attempt on these bricks and its own, and releases them afterwards. EAGAIN: one of them is
  // unclean.
  Result<void> attempt_on(std::set<SubvolumeId> bricks, const std::function<Result<void>()>& work);

  // Also outside of an attempt, for the own brick.
  Result<void> run(const StepPlan& plan);

  // Within an attempt:
  Result<void> hold(const Keys& keys);
  // Makes what has changed since hold() durable on the bricks that it has named.
  Result<void> sync();
  // The commit point, and all that follows it. After an error recover() finds out whether it is committed.
  Result<void> commit(MoverJournal journal);

 private:
  using Verdicts = std::map<SubvolumeId, Result<void>>;
  enum class Applied : uint8_t { kAll, kAgain };

  Verdicts run_each(const StepPlan& plan);
  Result<void> claim(const std::set<SubvolumeId>& bricks);
  Result<void> check_clean();
  void release(const std::set<SubvolumeId>& bricks);
  Result<std::vector<std::byte>> read_journal();
  Result<void> write_journal(std::span<const std::byte> bytes);
  Result<Applied> apply_once(const MoverJournal& journal);
  Result<void> apply(const MoverJournal& journal);

  Topology& topology_;
  Rpc& rpc_;
  const SubvolumeId own_;
  const std::atomic<bool>& stop_;
  Caller caller_;
  Id attempt_;
  std::set<SubvolumeId> participants_, holders_;  // of the attempt
  std::set<SubvolumeId> unreleased_;              // may have something of an earlier attempt
  bool may_have_journal_ = true;
  SubvolumeId culprit_ = 0;
};

}  // namespace voldfs::dht
