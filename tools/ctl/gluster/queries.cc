#include "tools/ctl/gluster/queries.h"

#include <fmt/format.h>

#include <set>

#include "brick/base/text/user_text.h"
#include "tools/ctl/gluster/commands.h"

namespace voldfs::ctl::gluster {

bool is_query(const Arguments& words) {
  if (words.size() < 2) return false;
  const std::string name = words[0] + " " + words[1];
  if (name == "volume rebalance" || name == "volume remove-brick") return words.back() == "status";
  if (name == "volume heal") return words.size() > 3 && words[3] == "info";
  if (name == "volume quota") return words.size() > 3 && words[3].starts_with("list");
  const std::set<std::string> queries = {"peer status",   "pool list",       "snapshot info",
                                         "snapshot list", "snapshot status", "volume get",
                                         "volume info",   "volume list",     "volume status"};
  return queries.contains(name);
}

Report query_as_xml(const Arguments& words, const Place& place, const VerbRunner& runner) {
  Context context{place, runner};
  const Answer answer = run_command(context, words);
  Report report{xml_document(answer.xml), nullptr};
  if (answer.exit_code == 0) {
    report.note = fmt::format("{}", fmt::join(context.notes, "\n"));
    report.exit_code = context.is_incomplete ? kExitPartial : kExitDone;
  } else {
    report.note = trim_blanks(answer.error_text);
    report.exit_code = context.is_misused ? kExitUsage : kExitFailed;
  }
  return report;
}

}  // namespace voldfs::ctl::gluster
