#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "brick/base/text/user_text.h"
#include "mgmt/state/options.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/gluster/volume_view.h"

namespace voldfs::ctl::gluster {
namespace {

constexpr std::pair<std::string_view, const char*> kRenamedFops[] = {
    {"copy_range", "COPY_FILE_RANGE"}, {"getattr", "STAT"}, {"lock", "LK"}, {"lseek", "SEEK"}};

std::string fop_name(std::string operation) {
  for (const auto& [ours, theirs] : kRenamedFops) {
    if (operation == ours) return theirs;
  }
  for (char& c : operation) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return operation;
}

// Bricks record neither block sizes nor the shortest and longest call. GlusterFS prints 0 for what it has not timed.
void show_stats(const Json& stats, std::string& text, XmlElement& element) {
  std::multimap<double, const Json*> by_share;
  for (const Json& operation : stats.at("operations")) by_share.emplace(operation.value("percent", 0.0), &operation);
  if (!by_share.empty())
    text +=
        " %-latency   Avg-latency   Min-Latency   Max-Latency   No. of calls         Fop\n"
        " ---------   -----------   -----------   -----------   ------------        ----\n";
  XmlElement& fops = element.add("blockStats", "").open("fopStats");
  for (const auto& [percent, operation] : by_share) {
    const std::string name = fop_name(operation->at("name"));
    const uint64_t calls = operation->at("calls");
    const double average_ns = 1000 * operation->at("average_us").get<double>();
    text += fmt::format("{:10.2f} {:10.2f} ns {:10.2f} ns {:10.2f} ns {:14} {:>11}\n", percent, average_ns, 0.0, 0.0,
                        calls, name);
    XmlElement& fop = fops.open("fop").add("name", name).add("hits", calls);
    fop.add("avgLatency", fmt::format("{:f}", average_ns)).add("minLatency", "0.000000").add("maxLatency", "0.000000");
  }
  const uint64_t seconds = stats.at("seconds"), read = stats.at("read_bytes"), written = stats.at("written_bytes");
  text += fmt::format(" \n    Duration: {} seconds\n   Data Read: {} bytes\nData Written: {} bytes\n \n", seconds, read,
                      written);
  element.add("duration", seconds).add("totalRead", read).add("totalWrite", written);
}

XmlElement& open_brick_profile(const std::string& name, std::string& text, XmlElement& profile) {
  const std::string title = "Brick: " + name;
  text += fmt::format("{}\n{}\n", title, std::string(title.size(), '-'));
  return profile.open("brick").add("brickName", name);
}

void show_cleared(const std::vector<BrickView>& bricks, std::string& text, XmlElement& profile) {
  profile.add("brickCount", bricks.size());
  for (const BrickView& brick : bricks) {
    open_brick_profile(brick.name(), text, profile).add("clearStats", "Cleared stats.");
    text += "Cleared stats.\n";
  }
}

void show_brick_profile(const Json& brick, std::string& text, XmlElement& profile) {
  XmlElement& element = open_brick_profile(brick.at("brick"), text, profile);
  if (brick.contains("cumulative")) {
    text += "Cumulative Stats:\n";
    show_stats(brick.at("cumulative"), text, element.open("cumulativeStats"));
  }
  if (brick.contains("interval")) {
    text += fmt::format("Interval {} Stats:\n", brick.at("interval").value("number", 0));
    show_stats(brick.at("interval"), text, element.open("intervalStats"));
  }
}

Explained<Json> mark_profiled(Context context, const std::string& name, bool is_on) {
  // The context is a copy, which drops the note that these options have no effect.
  if (is_on) return context.run("volume", "set", {name, kCountsOption, "on", kLatencyOption, "on"});
  return context.run("volume", "reset", {name, kCountsOption, kLatencyOption});
}

}  // namespace

XmlElement& open_profile(XmlElement& root, const Arguments& arguments) {
  constexpr int kStart = 1, kStop = 2, kInfo = 3;
  const int op = arguments[1] == "start" ? kStart : arguments[1] == "stop" ? kStop : kInfo;
  return root.open("volProfile").add("volname", arguments[0]).add("profileOp", op);
}

Explained<Answer> volume_profile(Context& context, const Arguments& arguments) {
  const std::string &name = arguments[0], &action = arguments[1];
  const bool starts = action == "start";
  if (!starts && action != "stop" && action != "info") return context.misused();
  const auto volume = context.volume(name);
  if (!volume) return explain(volume.error());
  const bool is_on = mgmt::parse_switch(ascii_lower(reconfigured_options(*volume)[kCountsOption])).value_or(false);
  if (is_on == starts)
    return explain(fmt::format("Profile on Volume {} is {} started", name, is_on ? "already" : "not"));
  const bool only_marks = action != "info" && arguments.size() == 2 && !volume->value("started", false);
  const auto result = only_marks ? Explained<Json>() : context.run("volume", "profile", arguments);
  if (!result) return explain(result.error());
  Answer answer;
  XmlElement& element = open_profile(answer.xml, arguments);
  if (action != "info") {
    if (const auto marked = mark_profiled(context, name, starts); !marked) return explain(marked.error());
    answer.text = fmt::format("{} volume profile on {} has been successful \n", starts ? "Starting" : "Stopping", name);
    return answer;
  }
  if (arguments.back() == "clear") {
    show_cleared(brick_views(*volume), answer.text, element);
    return answer;
  }
  const Json& bricks = result->at("bricks");
  const auto is_online = [](const Json& brick) { return brick.value("online", false); };
  element.add("brickCount", std::count_if(bricks.begin(), bricks.end(), is_online));
  for (const Json& brick : bricks) {
    if (is_online(brick)) show_brick_profile(brick, answer.text, element);
  }
  return answer;
}

// GlusterFS ranks files, and voldfs bricks and clients, so this is voldctl's answer.
Explained<Answer> volume_top(Context& context, const Arguments& arguments) {
  const auto report = context.report("volume", "top", arguments);
  if (!report) return explain(report.error());
  Answer answer{report->text};
  append_json(answer.xml.open("result"), report->json);
  return answer;
}

}  // namespace voldfs::ctl::gluster
