#include "fuse/daemon/report_receivers.h"

#include <tuple>

namespace voldfs::fuse {

client::BrickAddress ReportReceivers::take_best(std::vector<client::BrickAddress>& untried,
                                                const std::set<uint16_t>& up) const {
  const auto rank = [&](size_t index) {
    const client::BrickAddress& each = untried[index];
    return std::tuple(!up.contains(each.ordinal), last_failure(each.host, 0), last_failure(each.host, each.port),
                      (index + spread_) % untried.size());
  };
  size_t best = 0;
  for (size_t index = 1; index < untried.size(); ++index)
    if (rank(index) < rank(best)) best = index;
  std::swap(untried[best], untried.back());
  client::BrickAddress receiver = std::move(untried.back());
  untried.pop_back();
  return receiver;
}

void ReportReceivers::note(const client::BrickAddress& receiver, bool has_taken_report) {
  const int64_t number = has_taken_report ? -1 : ++failures_;
  last_failures_[{receiver.host, 0}] = last_failures_[{receiver.host, receiver.port}] = number;
}

int64_t ReportReceivers::last_failure(const std::string& host, uint16_t port) const {
  const auto found = last_failures_.find({host, port});
  return found == last_failures_.end() ? 0 : found->second;
}

}  // namespace voldfs::fuse
