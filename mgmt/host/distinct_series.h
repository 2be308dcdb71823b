#pragma once

#include <string>
#include <vector>

namespace voldfs::mgmt {

// Prepares the expositions of several processes for merge_expositions(). Prometheus rejects a whole scrape for one byte
// that is not UTF-8, and drops a series that appears twice.
//
// Such bytes, which mounts of earlier releases send, are escaped as label() escapes them. A process that repeats a
// series of an earlier one gets the label duplicate="2", "3", ... on all its samples. That happens when one volume is
// mounted twice on one directory: stacked, or in two mount namespaces.
std::vector<std::string> with_distinct_series(std::vector<std::string> texts);

}  // namespace voldfs::mgmt
