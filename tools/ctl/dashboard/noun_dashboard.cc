#include "tools/ctl/dashboard/noun_dashboard.h"

#include <CLI/CLI.hpp>
#include <iostream>

#include "brick/base/text/json_input.h"
#include "tools/ctl/dashboard/collector.h"
#include "tools/ctl/dashboard/page_server.h"
#include "tools/ctl/verb.h"

namespace voldfs::ctl {
namespace {

// Runs until a signal ends the process; there is nothing to save.
Explained<Report> serve_dashboard(const Place& place, uint16_t port) {
  if (const auto known = read_volume_names(place); !known) return explain("dashboard: failed: " + known.error());
  PageServer server;
  const auto url = server.bind(port);
  if (!url) return explain("dashboard: failed: " + url.error());
  std::cout << (place.json ? dump_json({{"url", *url}}) : "The dashboard is at " + *url + "\nPress Ctrl-C to stop it.")
            << '\n';
  if (!std::cout.flush()) return explain("The output could not be written.");
  const Collector collector(place);
  server.run([&](const std::string& volume) { return dump_json(collector.status(volume)); });
  return explain("dashboard: failed: No more connections can be accepted. Start the dashboard again.");
}

}  // namespace

void add_dashboard_command(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place) {
  const auto port = std::make_shared<int>(0);
  const auto add_flags = [=](CLI::App& verb) {
    verb.add_option("--port", *port, "The port to listen on (default: any free port)")
        ->type_name("PORT")
        ->check(CLI::Range(0, 65535));
  };
  const auto serve = [=](const Place& p, const VerbLine&) { return serve_dashboard(p, static_cast<uint16_t>(*port)); };
  add_verbs(app, chosen, place,
            {{.name = "dashboard",
              .summary = "Serve a read-only status page on 127.0.0.1, and print its URL",
              .example = "--port=8080",
              .run = serve,
              .add_flags = add_flags}},
            kWatchGroup);
}

}  // namespace voldfs::ctl
