#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "tests/lib/steps.h"

namespace voldfs::test {

struct Step {
  wire::Op op;     // kNone: any
  uint16_t brick;  // 0: any
  std::function<void()> act;
};
inline constexpr wire::Op kAnyOp{};

// Runs what other clients do while an operation is under way: each step right before the mount's next request of that
// kind.
class Meanwhile {
 public:
  Meanwhile(TreeMount& mount, std::vector<Step> steps) : mount_(mount), script_(std::make_shared<Script>()) {
    script_->steps = std::move(steps);
    mount.volume->components().rpc.before_request = [script = script_](uint16_t brick,
                                                                       const wire::Request& request) -> Result<void> {
      wire::Request copy = request;
      std::lock_guard lock(script->mutex);
      if (script->next == script->steps.size()) return {};
      const Step& step = script->steps[script->next];
      if (step.op != kAnyOp && step.op != static_cast<wire::Op>(copy.header().op)) return {};
      if (step.brick != 0 && step.brick != brick) return {};
      ++script->next;
      step.act();
      return {};
    };
  }
  ~Meanwhile() { mount_.volume->components().rpc.before_request = nullptr; }
  bool all_done() const { return script_->next == script_->steps.size(); }

 private:
  struct Script {
    std::mutex mutex;
    std::vector<Step> steps;
    size_t next = 0;
  };
  TreeMount& mount_;
  const std::shared_ptr<Script> script_;
};

}  // namespace voldfs::test
