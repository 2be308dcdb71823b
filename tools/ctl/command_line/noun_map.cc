#include <CLI/CLI.hpp>
#include <memory>
#include <sstream>

#include "brick/base/text/user_text.h"
#include "tools/ctl/command.h"
#include "tools/ctl/map_create.h"
#include "tools/ctl/verb.h"

// voldctl map: volume map files, for volumes without a management daemon.
namespace voldfs::ctl {
namespace {

using nlohmann::json;

const char* name_of(dht::BrickState state) {
  switch (state) {
    case dht::BrickState::kActive: return "active";
    case dht::BrickState::kLeaving: return "leaving";
    case dht::BrickState::kGone: return "gone";
  }
  return "?";
}

// HOST:/PATH as `map create` takes it.
template <class Entry>
std::string place_of(const Entry& brick) {
  const bool is_ipv6 = brick.node.find(':') != std::string::npos;
  return (is_ipv6 ? '[' + brick.node + ']' : brick.node) + ':' + brick.path;
}

// As `gluster volume info` has it, where that has it.
std::string describe(const dht::VolumeMap& map) {
  const dht::ReplicaShape shape = dht::ReplicaShape::of(map);
  std::ostringstream out;
  out << "Volume Name: " << map.name << '\n'
      << "Type: " << shape.type_text(map.bricks.size()) << '\n'
      << "Volume ID: " << map.volume.uuid() << '\n'
      << "Map: version " << map.version << ", incarnation " << map.incarnation.uuid() << '\n'
      << "Number of Bricks: " << shape.count_text(map.bricks.size()) << '\n'
      << "Bricks:\n";
  for (const dht::BrickEntry& brick : map.bricks) {
    out << "Brick" << brick.ordinal << ": " << place_of(brick) << '\n'
        << "    ID: " << brick.id.uuid() << '\n'
        << "    Address: " << brick.host << " port " << brick.port << '\n';
    if (!brick.unix_socket.empty()) out << "    Socket: " << brick.unix_socket << '\n';
    out << "    Weight: " << brick.weight << '\n'
        << "    State: " << name_of(brick.state) << (brick.ordinal == map.root_home ? ", home of the root" : "")
        << '\n';
    for (const ReplicaEntry& replica : brick.replicas) {
      out << (replica.is_witness ? "    Arbiter: " : "    Replica: ") << place_of(replica) << ", port " << replica.port
          << ", ID " << replica.id.uuid() << (replica.is_leaving ? ", leaving\n" : "\n");
    }
  }
  if (!map.options.empty()) out << "Options:\n";
  for (const auto& [key, value] : map.options) out << key << ": " << value << '\n';
  return out.str();
}

struct CreateArguments {
  std::string out, name, unix_dir = "/run/voldfs";
  std::vector<std::string> bricks;
  uint16_t port_base = kBrickPortFirst;
  size_t replica = 1;
  bool arbiter = false;
};

Explained<Report> create(const CreateArguments& arguments) {
  const auto shape = dht::ReplicaShape::from_counts(arguments.replica, arguments.arbiter ? 1 : 0);
  if (!shape) return wrong_line("map create: --arbiter requires --replica=3.");
  NewVolume volume;
  volume.shape = *shape;
  volume.name = arguments.name;
  volume.port_base = arguments.port_base;
  volume.unix_dir = absolute_path(arguments.unix_dir);
  for (const std::string& text : arguments.bricks) {
    auto spec = parse_brick_spec(text);
    if (!spec) return explain(spec.error());
    volume.bricks.push_back(std::move(*spec));
  }
  const auto map = make_map(volume);
  if (!map) return explain(map.error());
  if (auto written = write_map_and_secret(*map, arguments.out); !written) return explain(written.error());
  const std::string secret = arguments.out + ".secret";
  return Report{"Wrote " + arguments.out + " and " + secret +
                    ". Copy both files to every server and client of the volume.\n",
                {{"map", arguments.out}, {"secret", secret}, {"volume", json::parse(map->to_json())}},
                shape->size() == 2 ? dht::kTwoReplicasWarning : ""};
}

Explained<Report> show(const std::string& path) {
  const auto map = read_map(path);
  if (!map) return explain(map.error());
  return Report{describe(*map), json::parse(map->to_json())};
}

struct PlaceArguments {
  std::string map, dir;
  std::vector<std::string> names;
};

Explained<Report> place(const PlaceArguments& arguments) {
  const auto map = read_map(arguments.map);
  if (!map) return explain(map.error());
  const auto dir = Id::parse(arguments.dir);
  if (!dir) return explain("\"" + arguments.dir + "\" is not a directory id, which has 32 hexadecimal digits.");
  const dht::Layout& layout = *dir == kRootId ? map->layouts.front() : map->newest_layout();  // the root keeps its own
  Report report;
  report.json = json::array();
  for (const std::string& name : arguments.names) {
    const dht::BrickEntry* brick = map->brick(layout.place(*dir, name));  // parse() made sure of one
    report.text += name + ": Brick" + std::to_string(brick->ordinal) + ' ' + place_of(*brick) + '\n';
    report.json.push_back(
        {{"name", name}, {"ordinal", brick->ordinal}, {"brick", brick->id.uuid()}, {"path", brick->path}});
  }
  return report;
}

}  // namespace

void add_map_commands(CLI::App& app, Chosen& chosen) {
  const auto create_arguments = std::make_shared<CreateArguments>();
  const auto create_flags = [=](CLI::App& verb) {
    verb.add_option("--out", create_arguments->out, "File to write; the secret goes to FILE.secret")
        ->required()
        ->type_name("FILE");
    verb.add_option("--port-base", create_arguments->port_base, "Lowest port to assign to a brick (default: 24200)")
        ->check(CLI::Range(1, 65535))
        ->type_name("PORT");
    verb.add_option("--unix-dir", create_arguments->unix_dir,
                     "Directory for the bricks' unix sockets; empty for none (default: /run/voldfs)")
        ->type_name("DIR");
    verb.add_option("--replica", create_arguments->replica, "Number of consecutive bricks that form a replica set")
        ->check(CLI::Range(1, 3))
        ->type_name("N");
    verb.add_flag("--arbiter", create_arguments->arbiter, "Make the third brick of each set an arbiter");
  };
  const auto dir = std::make_shared<std::string>(kRootId.uuid());
  const auto place_flags = [=](CLI::App& verb) {
    verb.add_option("--dir", *dir, "Id of the directory (default: the root)")->type_name("ID");
  };
  add_verbs(add_noun(app, "map", "Create and read volume map files", kLocalGroup), chosen, nullptr, {
    {.name = "create", .summary = "Create the volume map and the secret of a new volume",
     .forms = {"--out=FILE NAME BRICK..."}, .example = "--out=vol.json vol 192.0.2.1:/data/brick",
     .run_locally = [=](const VerbLine& line) {
       create_arguments->name = line["NAME"];
       create_arguments->bricks = line.all("BRICK");
       return create(*create_arguments);
     },
     .add_flags = create_flags, .note = "BRICK is HOST:/PATH or HOST:/PATH:PORT.", .new_names = {"NAME", "BRICK"}},
    {.name = "show", .summary = "Print a volume map",
     .forms = {"FILE"}, .example = "vol.json",
     .run_locally = [=](const VerbLine& line) { return show(line["FILE"]); }},
    {.name = "place", .summary = "Print the brick that each name hashes to",
     .forms = {"FILE NAME..."}, .example = "vol.json notes.txt",
     .run_locally = [=](const VerbLine& line) { return place({line["FILE"], *dir, line.all("NAME")}); },
     .add_flags = place_flags, .note = "FILE is the volume map. Each NAME is a file name in the directory that "
                                       "--dir specifies.",
     .new_names = {"NAME"}},
  });
}

}  // namespace voldfs::ctl
