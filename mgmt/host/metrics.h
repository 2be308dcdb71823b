#pragma once

#include <string>
#include <vector>

namespace voldfs::mgmt {

// What the bricks and mounts of this host (of its network namespace) tell of themselves; those that do not answer in
// time are left out. Each in Prometheus' text format.
std::vector<std::string> local_metrics(int timeout_ms);

// Expositions of several processes as one: every family once, with the samples of all. Lines that belong to no family
// are left out. Bricks and mounts of earlier releases have nothing but this format to give.
//
// Prometheus rejects a whole scrape for one byte that is not UTF-8, so those are escaped as label() escapes them. It
// also drops a series that appears twice, as when one volume is mounted twice on one directory. So a process that
// repeats a series of an earlier one gets the label duplicate="2", "3", ... on all its samples.
std::string merge_expositions(const std::vector<std::string>& texts);

}  // namespace voldfs::mgmt
