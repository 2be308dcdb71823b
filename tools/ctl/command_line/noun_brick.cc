#include <CLI/CLI.hpp>
#include <algorithm>
#include <atomic>
#include <cstdint>
#include <filesystem>
#include <memory>

#include "brick/base/disk/former_use.h"
#include "brick/base/text/user_text.h"
#include "brick/store/tables/store.h"
#include "tools/ctl/brick_start.h"
#include "tools/ctl/command.h"
#include "tools/ctl/glusterfs_brick.h"
#include "tools/ctl/glusterfs_quotas.h"
#include "tools/ctl/progress.h"
#include "tools/ctl/replica_init.h"
#include "tools/ctl/table.h"
#include "tools/ctl/verb.h"
#include "tools/ctl/volume_root.h"

// voldctl brick: brick directories of this machine.
namespace voldfs::ctl {
namespace {

struct InitArguments {
  std::string path, map, brick, replica;
  bool first_replica = false;
};

Explained<Report> init(const InitArguments& arguments) {
  store::StoreOptions options;
  options.path = absolute_path(arguments.path);
  if (options.path.empty()) return wrong_line("brick init: --path is empty.");
  options.map_file = arguments.map;
  if (!arguments.brick.empty()) {
    const auto id = Id::parse(arguments.brick);
    if (!id)
      return explain("\"" + arguments.brick +
                     "\" is not a brick id, which has 32 hexadecimal digits. To list the ids, run `voldctl map show`.");
    options.brick = *id;
  }
  if (!arguments.replica.empty()) {
    options.replica = Id::parse(arguments.replica).value_or(Id{});
    if (options.replica.is_none())
      return explain(quote_for_message(arguments.replica) +
                     " is not a replica id. To list the ids, run `voldctl map show`.");
  }
  if (arguments.first_replica || names_replica(options)) return init_replica(options, arguments.first_replica);
  // An empty brick of a volume that has files is one whose disk is lost.
  const bool is_new = !std::filesystem::exists(options.path + "/.voldfs/brick.json") && !holds_files(options.path);
  Explained<FoundRoot> found;
  if (is_new) found = find_volume_root(options.map_file);
  if (!found) return explain(found.error());
  options.is_lost = found->root.has_value();
  if (options.is_lost)
    if (auto taken = take_over(options.path, *found->root); !taken) return explain(taken.error());
  if (auto made = store::Store::init(options); !made) return explain(made.error());
  std::string text = options.path + " is now a brick.\n";
  if (options.is_lost)
    text +=
        "The volume already has files, so this brick replaces a lost disk. When it starts, it recovers its directories "
        "and names from the other bricks, as far as possible. The files that were on the old disk are lost.\n";
  if (found->is_guess)
    text +=
        "No other brick responds, so the volume is assumed to be new. If it already has files, do not start this "
        "brick. Instead, remove " +
        options.path + "/.voldfs, start the other bricks, and run this command again.\n";
  return Report{std::move(text), {{"path", options.path}, {"map", options.map_file}, {"lost", options.is_lost}}};
}

Explained<Report> start(const std::string& conf_dir, const std::string& which, bool quiet) {
  const Progress progress(quiet, [&] { return "brick start: waiting until " + which + " is online"; });
  return start_brick(conf_dir, which);
}

// This and remove_remains() take minutes where there are millions of files. `names`: how many there are.
Explained<GlusterfsRemains> find_remains(const std::string& path, bool quiet, uint64_t& names) {
  std::atomic<uint64_t> seen = 0;
  const Progress progress(
      quiet, [&] { return "brick clean-glusterfs: scanning, " + std::to_string(seen.load()) + " entries so far"; });
  auto found = find_glusterfs(path, &seen);
  names = seen.load();
  return found;
}

Explained<GlusterfsRemains> remove_remains(const std::string& path, bool quiet, uint64_t names) {
  std::atomic<uint64_t> seen = 0;
  const Progress progress(quiet, [&] {
    const uint64_t percent = 100 * seen.load() / (kTimesSeen * names + 1);
    return "brick clean-glusterfs: " + std::to_string(std::min<uint64_t>(percent, 99)) + " % done";
  });
  return remove_glusterfs(path, &seen);
}

// Lines that come before the question, or with the result if there is none.
std::string cautions_about(const std::string& path, const GlusterfsRemains& remains) {
  std::string text;
  if (remains.is_replica)
    text +=
        "This brick is a replica. Adopt only one brick of each replica set, and only if `gluster volume heal VOLUME "
        "info` listed no entries for any of them. This command cannot detect an outdated replica.\n";
  if (remains.other_times != 0)
    text += "Files and directories whose modification time is set to the one that GlusterFS recorded: " +
            std::to_string(remains.other_times) + ". If features.ctime was disabled, see voldctl(8).\n";
  return text + restoring_commands(path, remains.quotas);
}

Explained<Report> clean_glusterfs(const std::string& directory, bool script, bool quiet) {
  std::error_code error;
  const std::string path = std::filesystem::canonical(directory, error);
  const auto failed = [&](const std::string& why) {
    return explain("brick clean-glusterfs: nothing was changed: " + directory + ": " + why);
  };
  if (error) return failed(error.message() + ".");
  uint64_t names = 0;
  const auto found = find_remains(path, quiet, names);
  if (!found) return failed(found.error());
  const auto report = [&](const GlusterfsRemains& remains, std::string text) {
    Report made{
        std::move(text),
        {{"path", path}, {"links", remains.links}, {"attributed", remains.attributed}, {"nameless", remains.nameless}}};
    for (const GlusterfsQuota& quota : remains.quotas)
      made.json["quotas"].push_back(
          {{"path", quota.directory}, {quota.counts_objects ? "objects" : "bytes", quota.limit}});
    return made;
  };
  if (found->links + found->attributed == 0 && !found->has_store)
    return report(*found, path + " contains no GlusterFS metadata.\n");
  const std::string caution = cautions_about(path, *found);
  if (!script &&
      !ask("This removes the GlusterFS metadata from " + path + ": " + std::to_string(found->links) +
           " link files that point to other bricks, the extended attributes of " + std::to_string(found->attributed) +
           " files and directories, and .glusterfs. Your files are kept, but GlusterFS will no longer be able to serve "
           "this brick.\n" +
           caution + "Do you want to continue?"))
    return explain("brick clean-glusterfs: nothing was changed. To skip the question, use -y or --mode=script.");
  const auto removed = remove_remains(path, quiet, names);
  if (!removed)
    return explain("brick clean-glusterfs: the cleanup is incomplete: " + removed.error() + " Run the command again.");
  std::string text = path + " now contains plain files. Removed " + std::to_string(removed->links) +
                     " link files, and the GlusterFS attributes of " + std::to_string(removed->attributed) +
                     " files and directories.\n";
  if (!removed->nameless.empty())
    text += "Files that existed only in .glusterfs: " + std::to_string(removed->nameless.size()) +
            ". They were moved to " + path + "/" + kNameless + "; check whether you still need them.\n";
  return report(*removed, script ? text + caution : text);
}

}  // namespace

void add_brick_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<const std::string>& conf_dir,
                        const std::shared_ptr<const bool>& script, const std::shared_ptr<const bool>& quiet) {
  const auto arguments = std::make_shared<InitArguments>();
  const auto init_flags = [=](CLI::App& verb) {
    verb.add_option("--path", arguments->path, "Directory of the brick")->required()->type_name("DIR");
    verb.add_option("--map", arguments->map, "Volume map file; the secret is read from FILE.secret")
        ->required()
        ->type_name("FILE");
    verb.add_option("--brick", arguments->brick, "Id of the brick in the map (default: the one with this path)")
        ->type_name("ID");
    verb.add_option("--replica", arguments->replica, "Id of the replica in the map (default: the one with this path)")
        ->type_name("ID");
    verb.add_flag("--first-replica", arguments->first_replica, "Start a new replica set with this directory");
  };
  add_verbs(add_noun(app, "brick", "Manage the bricks of this server", kLocalGroup), chosen, nullptr, {
    {.name = "init", .summary = "Initialize a directory as a brick, and adopt the files in it",
     .forms = {"--path=DIR --map=FILE"}, .example = "--path=/data/brick --map=vol.json",
     .run_locally = [=](const VerbLine&) { return init(*arguments); }, .add_flags = init_flags},
    {.name = "start", .summary = "Start a local brick without voldmgmt",
     .forms = {"BRICK"}, .example = "/data/brick",
     .run_locally = [=](const VerbLine& line) { return start(*conf_dir, line["BRICK"], *quiet); },
     .note = "BRICK is the brick's directory or id."},
    {.name = "clean-glusterfs", .summary = "Turn a GlusterFS brick into a directory of plain files",
     .forms = {"DIR"}, .example = "/data/brick",
     .run_locally = [=](const VerbLine& line) { return clean_glusterfs(line["DIR"], *script, *quiet); },
     .note = "The brick's volume must be stopped."},
  });
}

}  // namespace voldfs::ctl
