#include <CLI/CLI.hpp>

#include "tools/ctl/cluster/mirrors/mirror_verbs.h"

namespace voldfs::ctl {
namespace {

void add_source_flags(CLI::App& verb) {
  verb.add_option("--key", "File with the source's key (required)")->type_name("FILE");
  verb.add_option("--map-port", "The source's --map_port (default: 24108)")->type_name("PORT");
}

std::vector<Verb> mirror_verbs() {
  return {
      {.name = "create",
       .summary = "Make a volume the mirror of a volume at another site",
       .forms = {"COPY SOURCE --key=FILE [--map-port=PORT] [force]"},
       .example = "copy server1,server2:/vol --key=offsite.key",
       .run = set_up_mirror,
       .add_flags = add_source_flags,
       .force = "accepts a volume that has files. The first round keeps them in a snapshot, and then replaces them "
                "with those of the source. Data that is already equal is not sent.",
       .note = "SOURCE is HOST[,HOST...]:/VOLUME. To get the key, run `voldctl volume key VOLUME add NAME snapshots` "
               "at the source.",
       .details = "Run this at the mirror's site. COPY must be a started, empty volume of any type.\n"
                  "It becomes read-only, and releases before 0.5.0 can no longer serve it. Repeat\n"
                  "the command to change the source's servers or the key.\n"
                  "\n"
                  "See mirrors.md in the manual for details.\n"},
      {.name = "start",
       .summary = "Start following the source's snapshots",
       .forms = {"COPY"},
       .example = "copy",
       .run = start_following},
      {.name = "stop",
       .summary = "Pause a mirror",
       .forms = {"COPY"},
       .example = "copy",
       .run = stop_following,
       .details = "The volume stays read-only. An interrupted round continues after the next start.\n"},
      {.name = "status",
       .summary = "Show the state and the lag of mirrors, at either site",
       .forms = {"[VOLUME]"},
       .example = "copy",
       .run = show_mirror_status,
       .details = "The lag is the age of the newest snapshot that both sites have. A mirror is late\n"
                  "if that exceeds three periods of the source's schedule, or three days without a\n"
                  "schedule. The exit status is then 1. A stopped mirror is not late at its own site.\n"},
      {.name = "config",
       .summary = "Show a mirror's configuration, or limit its bandwidth",
       .forms = {"COPY [bwlimit RATE|off]"},
       .example = "copy bwlimit 10MB",
       .run = configure_mirror,
       .note = "RATE is in bytes per second."},
      {.name = "verify",
       .summary = "Compare all data of a mirror with its source",
       .forms = {"COPY"},
       .example = "copy",
       .run = compare_with_source,
       .details = "This reads every file at both sites, but sends only hashes. It also runs by\n"
                  "itself every 30 days. If files differ, the exit status is 1, and the next round\n"
                  "repairs them. Ctrl-C ends the wait, but not the verification.\n"},
      {.name = "promote",
       .summary = "Make a mirror writable, in place of its source",
       .forms = {"COPY"},
       .example = "copy",
       .run = promote_to_writable,
       .details = "The volume gets the files of the newest snapshot that has arrived completely.\n"
                  "The source is not needed, and is not told. Its quotas and options are not copied.\n"},
      {.name = "delete",
       .summary = "Forget the source, and keep the volume",
       .forms = {"COPY [force]"},
       .example = "copy",
       .run = forget_source,
       .force = "also accepts a mirror in the middle of a round, whose files are between two snapshots.",
       .details = "The mirror must be stopped or promoted. The volume becomes writable, and keeps\n"
                  "its files and snapshots.\n"},
  };
}

}  // namespace

void add_mirror_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place) {
  CLI::App& noun = add_noun(app, "mirror", "Keep a copy of a volume at another site");
  for (const Verb& verb : mirror_verbs()) add_verbs(noun, chosen, place, {with_title("mirror", verb)});
}

}  // namespace voldfs::ctl
