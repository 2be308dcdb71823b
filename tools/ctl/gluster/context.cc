#include "tools/ctl/gluster/context.h"

#include <algorithm>

namespace voldfs::ctl::gluster {
namespace {

std::string bare_reason(const std::string& error, const std::string& title) {
  constexpr std::string_view kFailed = ": failed: ";
  const size_t failed = error.find(kFailed);
  if (!error.starts_with(title) || failed == std::string::npos)
    return error.starts_with(title + ": ") ? error.substr(title.size() + 2) : error;
  return error.substr(failed + kFailed.size());
}

}  // namespace

Explained<Report> Context::report(const std::string& noun, const std::string& verb, const Arguments& arguments) {
  Arguments words{noun, verb};
  words.insert(words.end(), arguments.begin(), arguments.end());
  auto result = runner(place, words);
  if (!result) return explain(bare_reason(result.error(), noun + " " + verb));
  if (result->exit_code == kExitUsage && verb == "quota") note(result->note);  // what is wrong with an amount
  if (result->exit_code == kExitUsage) return misused();
  if (result->exit_code == kExitFailed || result->exit_code == kExitInterrupted) return explain(result->note);
  note_report(*result);
  return result;
}

Explained<Json> Context::run(const std::string& noun, const std::string& verb, const Arguments& arguments) {
  auto result = report(noun, verb, arguments);
  if (!result) return explain(result.error());
  return std::move(result->json);
}

Explained<Json> Context::volume(const std::string& name) {
  auto reading = read_cluster(place, false, name);
  if (!reading) return explain(reading.error());
  auto volumes = take_one_volume(*reading, name);
  if (!volumes) return volumes;
  return std::move(volumes->at(name));
}

void Context::note(const std::string& sentence) {
  if (!sentence.empty() && std::ranges::find(notes, sentence) == notes.end()) notes.push_back(sentence);
}

void Context::note_report(const Report& report) {
  is_incomplete = is_incomplete || report.exit_code == kExitPartial;
  note(report.note);
}

tl::unexpected<std::string> Context::misused() {
  is_misused = true;
  return explain("The arguments do not fit this command.");
}

}  // namespace voldfs::ctl::gluster
