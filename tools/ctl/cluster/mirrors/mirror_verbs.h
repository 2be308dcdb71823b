#pragma once

#include <string>

#include "mgmt/host/mirror_health.h"
#include "tools/ctl/cluster/client/state_source.h"
#include "tools/ctl/verb.h"

// The verbs of `voldctl mirror`, whose forms are in noun_mirror.cc. An error is the bare reason.
namespace voldfs::ctl {

using MirrorVerb = Explained<Report>(const Place& place, const VerbLine& line);

MirrorVerb set_up_mirror;                                            // mirror_creation.cc
MirrorVerb start_following, stop_following, configure_mirror;        // mirror_control.cc
MirrorVerb compare_with_source, promote_to_writable, forget_source;  // mirror_control.cc
MirrorVerb show_mirror_status;                                       // mirror_status.cc

// The mirrors and the followers of one volume or of all volumes, as the bricks report them.
struct MirrorSurvey {
  Reading reading{};
  mgmt::MirrorHealth health{};
  Json findings = Json::array();
  Arguments gaps{};  // A sentence for each reason why the answer may be incomplete.

  // An empty name stands for all volumes. This needs no voldmgmt.
  static Explained<MirrorSurvey> of(const Place& place, const std::string& name);
};

// Returns "mirror VERB: COPY: success", with the mirror in JSON.
Report mirror_report(const char* verb, const std::string& name, const status::Mirror& mirror);
// These return text that is safe to print.
std::string mirror_source_text(const status::Mirror& mirror);
std::string bwlimit_text(const status::Mirror& mirror);
std::string differing_paths_text(const status::MirrorVerification& verification);

}  // namespace voldfs::ctl
