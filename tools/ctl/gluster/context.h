#pragma once

#include <functional>
#include <string>
#include <vector>

#include "tools/ctl/cluster/client/volume_change.h"

namespace voldfs::ctl::gluster {

// Runs a command of voldctl, such as {"volume", "start", "vol"}, without printing its report. No word is an option.
using VerbRunner = std::function<Explained<Report>(const Place&, const Arguments&)>;

// The way of one `gluster` command to voldctl's verbs, and what they have said beside their results. One thread.
struct Context {
  Place place;
  VerbRunner runner;
  std::vector<std::string> notes = {};  // what voldfs has to say, and GlusterFS has no words for
  bool is_incomplete = false;           // a verb has ended with kExitPartial
  bool is_misused = false;              // the arguments do not fit the command

  // Runs `voldctl NOUN VERB ARGUMENTS`. An error is the bare reason, without "volume start: vol: failed:".
  Explained<Report> report(const std::string& noun, const std::string& verb, const Arguments& arguments);
  // The same, for the JSON alone.
  Explained<Json> run(const std::string& noun, const std::string& verb, const Arguments& arguments);
  // One volume of `volume info`.
  Explained<Json> volume(const std::string& name);

  void note(const std::string& sentence);
  void note_report(const Report& report);
  tl::unexpected<std::string> misused();
};

}  // namespace voldfs::ctl::gluster
