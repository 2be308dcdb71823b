#include "tools/ctl/command.h"

#include <iostream>

#include "brick/base/json_input.h"
#include "brick/base/user_text.h"
#include "tools/ctl/command_line/literal_arguments.h"
#ifdef VOLDFS_HAVE_MGMT
#include "tools/ctl/cluster/peer_names.h"
#include "tools/ctl/cluster/state_source.h"
#endif

namespace voldfs::ctl {
namespace {

std::string dump(const nlohmann::json& json) {
  return json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + '\n';
}

std::string verbs_of(const CLI::App& noun) {
  std::string names;
  for (const CLI::App* verb : noun.get_subcommands([](const CLI::App* any) { return !any->get_group().empty(); }))
    names += (names.empty() ? "" : ", ") + verb->get_name();
  return names;
}

// How far a line is understood.
struct Understood {
  const CLI::App* at = nullptr;  // the last noun or verb
  std::string path = "voldctl";  // that leads there
  std::string word;              // which is none that it knows; empty: there is nothing more
};

Understood understand(const CLI::App& app, int argc, const char* const* argv) {
  Understood line;
  line.at = &app;
  for (int i = 1; i < argc && line.at->get_require_subcommand_min() > 0; ++i) {
    const std::string word = argv[i];
    if (word.starts_with("-")) {
      const CLI::Option* option = app.get_option_no_throw(word);
      i += option && option->get_items_expected_min() > 0;  // its value
      continue;
    }
    const auto verbs = line.at->get_subcommands([&](const CLI::App* verb) { return verb->get_name() == word; });
    if (verbs.empty()) {
      line.word = word;
      break;
    }
    line.at = verbs.front();
    line.path += " " + word;
  }
  return line;
}

// What is wrong, and how it would be right.
std::string sentence_of(const CLI::ParseError& error, const Understood& line, const CLI::App& app) {
  const std::string noun = line.at == &app ? "" : line.at->get_name();
  if (!line.word.empty())
    return "There is no " + (noun.empty() ? "\"" + line.word + "\"" : "`" + noun + " " + line.word + "`") +
           "; there are: " + verbs_of(*line.at) + ". voldctl --help tells more.";
  if (line.at->get_require_subcommand_min() > 0)
    return "Say what to do" + (noun.empty() ? "" : " with `" + noun + "`") + ": " + verbs_of(*line.at) +
           ". voldctl --help tells more.";
  const std::string help = line.at->help(line.path.substr(0, line.path.rfind(' ')));
  const size_t usage = help.find("Usage: ");
  return without_markers(error.what()) + "\n" + help.substr(usage, help.find('\n', usage) - usage);
}

int answer(const CLI::ParseError& error, const CLI::App& app, int argc, const char* const* argv) {
  if (error.get_exit_code() == 0) return app.exit(error);  // --help, --version
  const Understood line = understand(app, argc, argv);
  if (line.word == "help") {  // as gluster has it
    std::cout << line.at->help(line.at == &app ? "" : "voldctl");
    return kExitDone;
  }
  const std::string sentence = sentence_of(error, line, app);
  if (app.count("--json") > 0) std::cout << dump({{"error", sentence}});
  std::cerr << "voldctl: " << sentence << '\n';
  return kExitUsage;
}

int print(const Explained<Report>& report, bool as_json) {
  if (!report) {
    if (as_json) std::cout << dump({{"error", report.error()}});
    std::cerr << "voldctl: " << report.error() << '\n';
    return kExitFailed;
  }
  if (!report->printed) std::cout << (as_json ? dump(report->json) : report->text) << std::flush;
  if (!report->note.empty()) std::cerr << "voldctl: " << report->note << '\n';
  if (std::cout) return report->exit_code;
  std::cerr << "voldctl: The output could not be written.\n";
  return kExitFailed;
}

#ifdef VOLDFS_HAVE_MGMT
// What another node says, of itself too.
Explained<Report> said_by(const std::string& host, Explained<Report> report) {
  if (!report) return explain(host + ": " + report.error());
  if (!report->note.empty()) report->note = host + ": " + report->note;
  return report;
}
#endif

}  // namespace

int run(int argc, const char* const* argv) {
  CLI::App app("Administers voldfs volumes. See voldctl(8).", "voldctl");
  app.fallthrough();  // --json may stand behind the verb
  app.require_subcommand(1);
  bool as_json = false;
  app.set_version_flag("--version", "voldctl " VOLDFS_VERSION);
  app.add_flag("--json", as_json, "Print JSON");
  Chosen chosen;
  add_map_commands(app, chosen);
  const auto conf_dir = std::make_shared<std::string>("/etc/voldfs");
  app.add_option("--conf-dir", *conf_dir, "Configuration directory of voldmgmt (default: /etc/voldfs)")
      ->type_name("DIR")
      ->envname("VOLDFS_CONF_DIR");
  std::string mode = "interactive";
  const auto script = std::make_shared<bool>(false);
  app.add_option("--mode", mode, "With script, answer every question with yes")
      ->type_name("MODE")
      ->check(CLI::IsMember({"script", "interactive"}));
  app.add_flag("-y,--yes", *script, "The same as --mode=script");
  const auto quiet = std::make_shared<bool>(false);
  add_brick_commands(app, chosen, conf_dir, script, quiet);
#ifdef VOLDFS_HAVE_MGMT
  const auto place = std::make_shared<Place>();
  app.add_option("--run-dir", place->run_dir, "Directory of voldmgmt's socket (default: /run/voldfs)")
      ->type_name("DIR")
      ->envname("VOLDFS_RUN_DIR");
  app.add_option("--state-dir", place->state_dir, "State directory of voldmgmt (default: /var/lib/voldfs)")
      ->type_name("DIR")
      ->envname("VOLDFS_STATE_DIR");
  std::string remote_host;
  app.add_option("--remote-host", remote_host, "Send the command to another node; needs the cluster's secret")
      ->type_name("HOST[:PORT]");
  add_volume_commands(app, chosen, place);
  add_peer_commands(app, chosen, place);
  add_cluster_commands(app, chosen, place);
#endif
  try {
    parse_literally(app, argc, argv);
  } catch (const CLI::ParseError& error) {
    return answer(error, app, argc, argv);
  }
  if (mode == "script") *script = true;
  *conf_dir = absolute_path(*conf_dir);
  *quiet = *script || as_json;
#ifdef VOLDFS_HAVE_MGMT
  place->script = *script;
  place->json = as_json;
  place->conf_dir = *conf_dir;
  if (!remote_host.empty() && (app.got_subcommand("map") || app.got_subcommand("brick")))
    return print(wrong_line("`map` and `brick` are of this machine alone, and ask no --remote-host."), as_json);
  if (!remote_host.empty()) {
    const auto found = find_remote(*place, remote_host);
    if (!found && !is_this_machine(remote_host)) return print(explain(found.error()), as_json);
  }
  if (place->remote) chosen.action = [=, action = std::move(chosen.action)] { return said_by(remote_host, action()); };
#endif
  try {
    return print(chosen.action(), as_json);
  } catch (const std::exception& error) {  // what another program answered or wrote is not as it should be
    return print(explain("An answer or a file could not be used: " + cause_of(error) + "."), as_json);
  }
}

}  // namespace voldfs::ctl
