#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <span>
#include <string_view>
#include <vector>

#include "brick/base/result.h"
#include "brick/wire/steps.h"
#include "dht/node/location.h"

namespace voldfs::dht {

// Steps for several bricks. Each brick runs its own in order, and the bricks work at the same time.
class StepPlan {
 public:
  // A step's output is valid during the call.
  using Outcome = Result<std::span<const std::byte>>;
  using Handler = std::function<void(const Outcome&)>;

  struct Part {
    std::vector<std::byte> steps;
    std::vector<Handler> handlers;  // one for each step; without one, the step's failure is that of the whole plan
  };

  struct Arguments {
    std::span<const std::byte> body{};
    std::string_view name{};
    std::span<const std::byte> data{};
  };

  // Copies the arguments.
  void add(SubvolumeId brick, wire::Step step, const Arguments& arguments, Handler handler = {}) {
    Part& part = parts_[brick];
    wire::append_step(part.steps, step, arguments.body, arguments.name, arguments.data);
    part.handlers.push_back(std::move(handler));
  }
  void add(SubvolumeId brick, wire::Step step, Handler handler = {}) {
    add(brick, step, Arguments{}, std::move(handler));
  }

  const std::map<SubvolumeId, Part>& parts() const { return parts_; }
  bool empty() const { return parts_.empty(); }

 private:
  std::map<SubvolumeId, Part> parts_;
};

// The value at the front of a step's output.
template <class Value>
Result<Value> value_of(const StepPlan::Outcome& outcome) {
  if (!outcome) return fail(outcome.error());
  std::span<const std::byte> bytes = *outcome;
  return wire::take_value<Value>(bytes);
}

// A handler that stores that value, or the error. `into` must stay where it is until the plan has run.
template <class Value>
StepPlan::Handler store_in(Result<Value>& into) {
  return [&into](const StepPlan::Outcome& outcome) { into = value_of<Value>(outcome); };
}

}  // namespace voldfs::dht
