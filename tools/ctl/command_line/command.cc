#include "tools/ctl/command.h"

#include <spdlog/spdlog.h>

#include <filesystem>
#include <iostream>

#include "brick/base/text/json_input.h"
#include "brick/base/text/user_text.h"
#include "tools/ctl/command_line/literal_arguments.h"
#include "tools/ctl/command_line/usage_error.h"
#include "tools/ctl/command_line/verb_path.h"
#include "tools/ctl/xml.h"
#ifdef VOLDFS_HAVE_MGMT
#include "tools/ctl/cluster/client/peer_names.h"
#include "tools/ctl/cluster/client/state_source.h"
#include "tools/ctl/dashboard/noun_dashboard.h"
#include "tools/ctl/gluster/program.h"
#include "tools/ctl/gluster/queries.h"
#endif

namespace voldfs::ctl {
namespace {

std::string dump(const nlohmann::json& json) {
  return json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + '\n';
}

enum class Format { kText, kJson, kXml };

Format format_of(const CLI::App& app, bool as_json) {
  return as_json ? Format::kJson : app.count("--xml") > 0 ? Format::kXml : Format::kText;
}

// What a report puts on stdout.
std::string output_of(const Report& report, Format format) {
  if (format == Format::kText) return report.text;
  if (format == Format::kJson) return dump(report.json);
  const bool has_failed = report.exit_code != kExitDone && report.exit_code != kExitPartial;
  XmlElement root = has_failed ? cli_output(-1, report.exit_code, report.note) : cli_output();
  append_json(root.open("result"), report.json);
  return xml_document(root);
}

int print(const Explained<Report>& report, Format format) {
  if (!report) return print(Report{"", {{"error", report.error()}}, report.error(), kExitFailed}, format);
  if (!report->printed) std::cout << output_of(*report, format) << std::flush;
  if (!report->note.empty()) std::cerr << "voldctl: " << report->note << '\n';
  if (std::cout) return report->exit_code;
  std::cerr << "voldctl: The output could not be written.\n";
  return kExitFailed;
}

int answer(const CLI::ParseError& error, const CLI::App& app, const VerbPath& line) {
  if (error.get_exit_code() == 0) return app.exit(error);  // --help, --version
  if (line.word == "help") {  // as gluster has it
    std::cout << line.at->help(line.at == &app ? "" : "voldctl");
    return kExitDone;
  }
  return print(wrong_line(usage_error_text(error, line, app)), format_of(app, app.count("--json") > 0));
}

#ifdef VOLDFS_HAVE_MGMT
// What another node says, of itself too.
Explained<Report> said_by(const std::string& host, Explained<Report> report) {
  if (!report) return explain(host + ": " + report.error());
  if (!report->note.empty()) report->note = host + ": " + report->note;
  return report;
}

// The gluster::VerbRunner.
Explained<Report> run_verb(const Place& place, Arguments words) {
  CLI::App app;
  app.require_subcommand(1);
  Chosen chosen;
  const auto shared = std::make_shared<Place>(place);
  add_volume_commands(app, chosen, shared);
  add_snapshot_commands(app, chosen, shared);
  add_peer_commands(app, chosen, shared);
  words.insert(words.begin(), "--");
  try {
    parse_literally(app, words);
  } catch (const CLI::ParseError& error) {
    return wrong_line(without_markers(error.what()));
  }
  return chosen.action();
}

Place place_from_environment() {
  Place place;
  const auto take = [](const char* variable, std::string& directory) {
    if (const char* value = std::getenv(variable); value && *value) directory = value;
  };
  take("VOLDFS_RUN_DIR", place.run_dir);
  take("VOLDFS_STATE_DIR", place.state_dir);
  take("VOLDFS_CONF_DIR", place.conf_dir);
  return place;
}

// Prints the answer to --xml where it is not made from the verb's JSON. Returns the exit code if it has done so.
std::optional<int> print_special_xml(const CLI::App& app, const CLI::App& verb, const Place& place) {
  const Arguments words = parsed_words(app);
  if (words[0] == "events" || words[0] == "top" || words[0] == "dashboard")
    return print(wrong_line("`" + words[0] + "` prints a stream, and does not support --xml. Use --json."),
                 Format::kXml);
  const CLI::Option* watch = verb.get_option_no_throw("--watch");
  if (!gluster::is_query(words) || (watch && *watch)) return std::nullopt;
  return print(gluster::query_as_xml(words, place, run_verb), Format::kText);
}
#endif

int run_voldctl(std::vector<std::string> words) {
  CLI::App app("Administers voldfs volumes. See voldctl(8).", "voldctl");
  app.fallthrough();  // --json may stand behind the verb
  app.require_subcommand(1);
  bool as_json = false;
  app.set_version_flag("--version", "voldctl " VOLDFS_VERSION);
  app.add_flag("--json", as_json, "Print JSON");
  app.add_flag("--xml")->description("Print XML")->disable_flag_override()->excludes("--json");
  Chosen chosen;
  const auto conf_dir = std::make_shared<std::string>("/etc/voldfs");
  app.add_option("--conf-dir", *conf_dir, "Configuration directory of voldmgmt (default: /etc/voldfs)")
      ->type_name("DIR")
      ->envname("VOLDFS_CONF_DIR");
  std::string mode = "interactive";
  const auto script = std::make_shared<bool>(false);
  app.add_option("--mode", mode, "`script` answers yes to every question (default: interactive)")
      ->type_name("MODE")
      ->check(CLI::IsMember({"script", "interactive"}));
  app.add_flag("-y,--yes", *script, "The same as --mode=script");
  const auto quiet = std::make_shared<bool>(false);
#ifdef VOLDFS_HAVE_MGMT
  const auto place = std::make_shared<Place>();
  app.add_option("--run-dir", place->run_dir, "Directory of voldmgmt's socket (default: /run/voldfs)")
      ->type_name("DIR")
      ->envname("VOLDFS_RUN_DIR");
  app.add_option("--state-dir", place->state_dir, "State directory of voldmgmt (default: /var/lib/voldfs)")
      ->type_name("DIR")
      ->envname("VOLDFS_STATE_DIR");
  std::string remote_host;
  app.add_option("--remote-host", remote_host, "Run the command on another server; requires the cluster's secret")
      ->type_name("HOST[:PORT]");
  add_cluster_commands(app, chosen, place);
  add_volume_commands(app, chosen, place);
  add_snapshot_commands(app, chosen, place);
  add_mirror_commands(app, chosen, place);
  add_peer_commands(app, chosen, place);
  add_dashboard_command(app, chosen, place);
#endif
  add_map_commands(app, chosen);
  add_brick_commands(app, chosen, conf_dir, script, quiet);
  if (!words.empty() && words[0] == "--complete")
    return print(Report{completions(app, chosen, {words.begin() + 1, words.end()}), nullptr}, Format::kText);
  const VerbPath line = follow_verbs(app, words);
  try {
    parse_literally(app, words);
  } catch (const CLI::ParseError& error) {
    return answer(error, app, line);
  }
  const Format format = format_of(app, as_json);
  if (mode == "script") *script = true;
  *conf_dir = absolute_path(*conf_dir);
  *quiet = *script || format != Format::kText;
#ifdef VOLDFS_HAVE_MGMT
  place->script = *script;
  place->json = format != Format::kText;
  place->conf_dir = *conf_dir;
  if (!remote_host.empty() && (app.got_subcommand("map") || app.got_subcommand("brick")))
    return print(wrong_line("`map` and `brick` work only locally, and cannot be used with --remote-host."), format);
  if (!remote_host.empty()) {
    const auto found = find_remote(*place, remote_host);
    if (!found && !is_this_machine(remote_host)) return print(explain(found.error()), format);
  }
  if (format == Format::kXml) {
    if (const auto code = print_special_xml(app, *line.at, *place)) return *code;
  }
  if (place->remote) chosen.action = [=, action = std::move(chosen.action)] { return said_by(remote_host, action()); };
#endif
  try {
    return print(chosen.action(), format);
  } catch (const std::exception& error) {  // what another program answered or wrote is not as it should be
    return print(explain("A reply or a file has unexpected content: " + cause_of(error) + "."), format);
  }
}

}  // namespace

int run(int argc, const char* const* argv) {
  if (argc < 1) return kExitUsage;
  spdlog::set_level(spdlog::level::off);  // the libraries log for mounts and daemons
  const std::vector<std::string> arguments(argv + 1, argv + argc);
#ifdef VOLDFS_HAVE_MGMT
  if (std::filesystem::path(argv[0]).filename() == "gluster")
    return gluster::run_program(arguments, place_from_environment(), run_verb);
#endif
  return run_voldctl(arguments);
}

}  // namespace voldfs::ctl
