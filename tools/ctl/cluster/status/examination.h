#pragma once

#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

// A finding of the doctor's, or one of the same form.
struct Concern {
  std::string severity, area, what, mend;
  std::string node{};  // that has found it
  VOLDFS_FIELDS(severity, area, what, mend, node);
};

inline void from_json(const Json& json, Concern& concern) { status::read_value(json, concern); }
// Two lines: what is wrong, and what to do.
std::string concern_text(const Concern& concern);

// What `voldctl doctor` reports: {nodes, findings, advice?, unexamined?}. Without a daemon, only this node is examined.
Explained<Json> examination(const Place& place);

}  // namespace voldfs::ctl
