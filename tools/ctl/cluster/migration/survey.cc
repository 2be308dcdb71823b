#include "tools/ctl/cluster/migration/survey.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "brick/base/clock.h"
#include "brick/base/kernel_support.h"
#include "brick/base/text/json_input.h"
#include "brick/base/text/user_text.h"
#include "mgmt/host/brick_path.h"
#include "mgmt/host/set_placement.h"
#include "mgmt/state/foreign_options.h"
#include "mgmt/state/option_input.h"
#include "tools/ctl/cluster/client/peer_names.h"
#include "tools/ctl/cluster/migration/census.h"
#include "tools/ctl/glusterfs_brick.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

// A spinning disk that reads and writes at once, or one gigabit link.
constexpr uint64_t kJoinBytesPerSecond = 70'000'000;
// The import scans the bricks once more, and the conversion walks them four times and changes every inode.
constexpr int64_t kScansInDowntime = 6;

void add_finding(std::vector<SurveyFinding>& to, const char* code, const Examples& found, std::string what,
                 std::string remedy) {
  if (found.count != 0) to.push_back({code, std::move(what), std::move(remedy), found.count, found.first});
}

SurveyFinding dispersed_finding(const GlusterVolume& volume) {
  const double present =
      static_cast<double>(volume.disperse) / static_cast<double>(volume.disperse - volume.redundancy);
  return {"dispersed",
          fmt::format("The volume is dispersed ({}+{}), so its bricks hold coded fragments instead of files.",
                      volume.disperse - volume.redundancy, volume.redundancy),
          fmt::format("Copy it instead. Create a voldfs volume in new directories, which can be on the same disks, and "
                      "mount both volumes. Run `rsync -aHAXS OLD/ NEW/` while GlusterFS is in use, and once more with "
                      "--delete after you have stopped the applications. If the disks cannot hold both, move one "
                      "directory at a time. The files will need {:.1f} times their present disk space with an arbiter, "
                      "and {:.1f} times with replica 3.",
                      2 / present, 3 / present)};
}

// The import itself takes the place of these options.
bool is_replaced_by_import(const std::string& key) {
  return key.starts_with("features.shard") || key == "features.quota" || key == "features.inode-quota" ||
         key == "features.ctime";
}

void sort_options(const GlusterVolume& volume, ImportSurvey& survey) {
  Examples lost;
  for (const auto& [key, value] : volume.options) {
    if (is_replaced_by_import(key)) continue;
    OptionValues together = survey.plan.options;
    together[key] = value;
    const auto resolved = is_utf8(value) ? mgmt::resolve_options(together) : explain("Its value is not UTF-8.");
    if (!resolved) lost.first.push_back(escape_invalid_utf8(fmt::format("{} {}: {}", key, value, resolved.error())));
    else if (mgmt::find_foreign_option(key) != nullptr) survey.options_without_effect.push_back(key);
    else survey.plan.options[key] = value;
  }
  lost.count = lost.first.size();
  add_finding(survey.warnings, "options", lost, "These options are not carried over.", "");
}

void assign_peers(const Place& place, const Reading& cluster, const GlusterVolume& volume, ImportSurvey& survey) {
  Examples strangers;
  for (size_t index = 0; index < volume.bricks.size(); ++index) {
    if (index % volume.replica == 0) survey.plan.sets.emplace_back();
    const auto spec = mgmt::parse_brick(volume.bricks[index]).value_or(mgmt::BrickSpec{volume.bricks[index], ""});
    const Json* const peer = peer_of(place, cluster, spec.host);
    const bool may_hold_bricks = peer != nullptr && !peer->value("witness", false);
    if (!may_hold_bricks && std::ranges::count(strangers.first, spec.host) == 0) strangers.add(spec.host);
    survey.plan.sets.back().push_back({may_hold_bricks ? peer->at("name").get<std::string>() : spec.host, spec.path});
  }
  add_finding(
      survey.obstacles, "not-a-peer", strangers,
      "These servers are not peers of the voldfs cluster, or are witnesses, which hold no bricks.",
      "Install voldfs on each, and run `voldctl peer probe SERVER`. The manual lists the systems that it runs on.");
}

// Returns false if a brick has no listing.
bool take_job_results(std::span<const RemoteJob> jobs, ImportSurvey& survey) {
  Examples failed, unfit, kernels, unhealed;
  std::set<std::string> peers;
  for (const RemoteJob& job : jobs) {
    const std::string prefix = job.where.name() + ": ";
    if (!job.result.error.empty()) failed.add(prefix + job.result.error);
    unfit.add_all(job.result.obstacles, prefix);
    unhealed.add_all(job.result.unhealed, prefix);
    const bool is_too_old = !job.result.kernel.empty() && !kernel_obstacle(job.result.kernel).empty();
    if (is_too_old && peers.insert(job.where.peer).second) kernels.add(job.where.peer + ": " + job.result.kernel);
  }
  add_finding(survey.obstacles, "not-scanned", failed, "These bricks could not be scanned.", "");
  add_finding(survey.obstacles, "kernel", kernels, "The kernels of these servers are too old.",
              "Boot a newer kernel on them. install.md in the manual says which ones voldfs requires.");
  add_finding(survey.obstacles, "brick", unfit, "These bricks cannot be converted as they are.", "");
  add_finding(survey.obstacles, "pending-heals", unhealed, "These files await a heal.",
              fmt::format("With the volume started, run `gluster volume heal {0}`, and wait until `gluster volume heal "
                          "{0} info` lists no entries.",
                          survey.plan.name));
  return failed.count == 0;
}

void take_quotas(std::span<const RemoteJob> jobs, ImportSurvey& survey) {
  std::map<std::pair<std::string, bool>, PlannedQuota> quotas;
  for (const RemoteJob& job : jobs)
    for (const PlannedQuota& quota : job.result.quotas)
      quotas.emplace(std::pair(quota.path, quota.counts_objects), quota);
  Examples lost;
  std::set<std::string> directories;
  for (const auto& [key, quota] : quotas) {
    const bool is_one_too_many = directories.size() == kQuotasMax && !directories.contains(quota.path);
    if (!is_utf8(unescape_path(quota.path))) lost.add(shown_path(quota.path) + ": its path is not UTF-8");
    else if (quota.limit == 0 || quota.limit > kQuotaLimitMax)
      lost.add(shown_path(quota.path) + ": it is out of range");
    else if (is_one_too_many)
      lost.add(fmt::format("{}: a volume can have {} quotas", shown_path(quota.path), kQuotasMax));
    else directories.insert(survey.plan.quotas.emplace_back(quota).path);
  }
  add_finding(survey.warnings, "quotas", lost, "These quota limits are not carried over.", "");
}

void take_census(const Census& census, ImportSurvey& survey) {
  add_finding(survey.obstacles, "on-two-sets", census.on_two_sets,
              "These names or shards exist on more than one replica set, and voldfs cannot tell which copy is current.",
              "Compare each copy with what a GlusterFS mount shows. Move the outdated one out of every brick of its "
              "set, and remove its hard link in .glusterfs.");
  add_finding(survey.obstacles, "unequal-replicas", census.unequal_replicas, "The replicas of these files differ.",
              fmt::format("With the volume started, run `gluster volume heal {} full`. If a file is still listed "
                          "afterwards, read all of it through a GlusterFS mount.",
                          survey.plan.name));
  add_finding(survey.warnings, "lost-shards", census.lost_shards,
              "These shards have a link file, but no data on any brick.",
              "They become holes, which read as zeros. Check these files, or restore them from a backup.");
  const std::string kept = fmt::format("Data that is not all zeros is kept in /{}.", kNameless);
  add_finding(survey.warnings, "orphaned-shards", census.orphaned_shards,
              "These shards belong to no file, or lie beyond its end.", kept);
  add_finding(survey.warnings, "data-beyond-size", census.files_with_hidden_data,
              "These files have data that GlusterFS does not show, because it lies beyond their size.", kept);
  survey.sharded_files = census.sharded_files;
  survey.plan.shard_bytes = survey.bytes_to_copy = census.shard_bytes;
}

// What must stay free: brick.min-free, the brick's reserve, and a replica's journal and index. It is rounded up.
uint64_t space_of_brick(const JobResult& brick) {
  constexpr uint64_t kMiB = 1 << 20, kIndexBytesPerName = 64;
  const uint64_t percent = brick.total_bytes / 100;
  return percent * kMinFreeOption.in({}) + std::clamp(2 * percent, 8 * kMiB, 64 * kMiB) + 6 * kMiB +
         brick.names * kIndexBytesPerName;
}

// Each set also needs room for the shards that are being copied.
void plan_space(std::span<const RemoteJob> jobs, const Census& census, ImportSurvey& survey) {
  ImportPlan& plan = survey.plan;
  std::vector<int64_t> gained = census.gained_bytes, spare;
  for (size_t set = 0; set < plan.sets.size(); ++set) {
    const auto replicas = jobs.subspan(set * plan.replica, plan.data_replicas());
    const auto own_share = [&](const RemoteJob& job) {
      const auto shares_disk = [&](const RemoteJob& other) {
        return !other.request.is_arbiter && other.where.peer == job.where.peer && other.result.disk == job.result.disk;
      };
      return job.result.free_bytes / static_cast<uint64_t>(std::ranges::count_if(jobs, shares_disk));
    };
    const RemoteJob& tightest = *std::ranges::min_element(replicas, {}, own_share);
    const JobResult& fullest = tightest.result;
    const uint64_t margin = space_of_brick(fullest) + 2 * census.largest_block_bytes;
    spare.push_back(static_cast<int64_t>(own_share(tightest)) - static_cast<int64_t>(margin) - gained[set]);
    survey.usage.push_back(
        {plan.sets[set].front().name(), fullest.total_bytes, fullest.total_bytes - fullest.free_bytes});
  }
  if ((census.shard_bytes != 0 || plan.replica > 1) && std::ranges::min(spare) < 0) {
    const auto sets = census.are_directories_everywhere ? place_whole_files(census.movable, spare) : std::nullopt;
    for (size_t index = 0; sets && index < sets->size(); ++index) {
      const WholeFile& file = census.movable[index];
      const size_t to = (*sets)[index];
      if (to == file.set) continue;
      plan.moves.push_back({file.path, file.gfid, file.set, to});
      gained[file.set] -= static_cast<int64_t>(file.bytes);
      gained[to] += static_cast<int64_t>(file.bytes);
    }
    Examples largest;
    for (const WholeFile& file : census.movable)
      if (!sets && spare[file.set] < 0) largest.add(shown_path(file.path) + " takes " + bytes_text(file.bytes));
    if (!sets)
      survey.obstacles.push_back(
          {"no-space",
           "A replica set would be too full. voldfs keeps each file whole on one set, and needs a little over 1% of each disk free.",
           census.are_directories_everywhere
               ? "Free some space, enlarge the disks, or move the largest files elsewhere for the time of the import."
               : "Some directories are missing on some sets, so files cannot be moved there. Run `gluster volume "
                 "rebalance " +
                     plan.name + " fix-layout start`, and try again.",
           largest.count, largest.first});
  }
  for (size_t set = 0; set < plan.sets.size(); ++set)
    survey.usage[set].used_bytes_after =
        static_cast<uint64_t>(std::max<int64_t>(static_cast<int64_t>(survey.usage[set].used_bytes) + gained[set], 0));
}

std::string findings_text(const char* heading, const std::vector<SurveyFinding>& findings) {
  std::string text;
  for (const SurveyFinding& finding : findings) {
    text += fmt::format("\n{}: {}\n", heading, finding.what);
    for (const std::string& example : finding.examples) text += "  " + example + "\n";
    if (finding.count > finding.examples.size())
      text += fmt::format("  and {} more\n", finding.count - finding.examples.size());
    if (!finding.remedy.empty()) text += finding.remedy + "\n";
  }
  return text;
}

}  // namespace

std::string ImportSurvey::text() const {
  std::string text;
  if (!usage.empty()) {
    Table table({"BRICK TO CONVERT", "SIZE", "USED", "USED AFTERWARDS"});
    for (const SetUsage& set : usage)
      table.add({set.brick, bytes_text(set.total_bytes), bytes_text(set.used_bytes), bytes_text(set.used_bytes_after)});
    text += table.text();
    text += fmt::format("\nSharded files to join: {}, with {} to copy. Files that move to another set: {}.\n",
                        sharded_files, bytes_text(bytes_to_copy), plan.moves.size());
    text +=
        fmt::format("Estimated downtime: {} min. It is less on fast disks, and where xfs or btrfs can clone blocks.\n",
                    downtime_s / 60 + 1);
    text += fmt::format("Quota limits carried over: {}.\n", plan.quotas.size());
  }
  for (const auto& [key, value] : plan.options) text += fmt::format("Option carried over: {} {}\n", key, value);
  if (!options_without_effect.empty())
    text += fmt::format("Options that voldfs does not need: {}\n", fmt::join(options_without_effect, ", "));
  return text + findings_text("Warning", warnings) + findings_text("Obstacle", obstacles);
}

Explained<ImportSurvey> survey_configuration(const Place& place, const GlusterVolume& volume) {
  const auto cluster = read_peers(place, false);
  if (!cluster) return explain(cluster.error());
  ImportSurvey survey;
  ImportPlan& plan = survey.plan;
  plan.name = volume.name;
  plan.volume = volume.id;
  plan.replica = volume.replica;
  plan.arbiter = volume.arbiter;
  plan.is_sharded = volume.is_on("features.shard", false);
  plan.has_recorded_times = volume.is_on("features.ctime", true);
  plan.has_quotas = volume.is_on("features.quota", false);
  if (volume.disperse != 0) {
    survey.obstacles.push_back(dispersed_finding(volume));
    return survey;
  }
  if (volume.replica > 3)
    survey.obstacles.push_back(
        {"too-many-replicas", "voldfs keeps at most three replicas of a file.",
         "Remove the others first, with `gluster volume remove-brick " + volume.name + " replica 3`."});
  if (!mgmt::valid_name(volume.name) || volume.name.starts_with('_'))
    survey.obstacles.push_back(
        {"name",
         fmt::format("The name of a voldfs volume has at most {} characters, and begins with a letter or digit.",
                     mgmt::kNameMax),
         "Create a GlusterFS volume with another name from the same bricks, with the same options, and import that."});
  if (volume.snapshots != 0)
    survey.warnings.push_back({"snapshots", "The snapshots of GlusterFS are not converted.",
                               "The conversion changes every inode, so their thin pools need room for that."});
  assign_peers(place, *cluster, volume, survey);
  sort_options(volume, survey);
  return survey;
}

Explained<void> check_replicas_fit(const Place& place, const ImportPlan& plan, const std::vector<ServerPath>& set) {
  std::vector<mgmt::PlacedReplica> replicas;
  for (const ServerPath& brick : set) {
    const auto examined = ask_about_job(place, brick, "examine");
    if (!examined) return explain("Brick " + brick.name() + ": " + examined.error());
    mgmt::PlacedReplica replica{{}, true, examined->value("directory", Json())};
    replica.instance.node = replica.instance.host = brick.peer;
    replica.instance.path = brick.path;
    replica.instance.is_witness = replicas.size() >= plan.data_replicas();
    if (replica.directory.is_object()) {
      if (replicas.empty() && replica.directory.value("is_full", false))
        return explain("Brick " + brick.name() + " has too little free space or inodes to become a replica.");
      replica.directory["holds_files"] = replicas.empty();
    }
    replicas.push_back(std::move(replica));
  }
  return mgmt::check_set_placement(replicas, /*force=*/true).map([](const std::string&) {});
}

Explained<void> survey_bricks(const Place& place, ImportSurvey& survey) {
  ImportPlan& plan = survey.plan;
  std::vector<RemoteJob> jobs;
  for (const std::vector<ServerPath>& set : plan.sets) {
    for (size_t replica = 0; replica < set.size(); ++replica)
      jobs.push_back({set[replica],
                      {.kind = JobKind::kSurvey,
                       .volume = plan.volume,
                       .is_arbiter = replica >= plan.data_replicas(),
                       .is_sharded = plan.is_sharded,
                       .has_recorded_times = plan.has_recorded_times}});
  }
  const int64_t begun_ms = boottime_ms();
  run_jobs_to_end(place, "import: scanning", jobs);
  const int64_t scan_ms = boottime_ms() - begun_ms;
  const bool is_listed = take_job_results(jobs, survey);
  Census census(plan);
  const auto count = [&](std::span<const ListedRow> group) {
    census.add(group);
    return Explained<void>();
  };
  auto merged = is_listed ? merge_listings(place, jobs, count) : Explained<void>();
  forget_jobs(place, jobs);
  if (!is_listed || !merged) return merged;

  for (size_t index = 0; index < jobs.size(); ++index)
    plan.sets[index / plan.replica][index % plan.replica].mount_point = jobs[index].result.mount_point;
  census.finish();
  take_census(census, survey);
  plan_space(jobs, census, survey);
  if (plan.has_quotas) take_quotas(jobs, survey);
  for (size_t first = 0; first < jobs.size(); first += plan.replica) {
    const Timestamp& mtime = jobs[first].result.root_mtime;
    if (std::tie(mtime.seconds, mtime.nanoseconds) > std::tie(plan.root_mtime.seconds, plan.root_mtime.nanoseconds))
      plan.root_mtime = mtime;
    const auto fit =
        plan.replica == 1 ? Explained<void>() : check_replicas_fit(place, plan, plan.sets[first / plan.replica]);
    if (!fit) survey.obstacles.push_back({"file-systems", fit.error(), ""});
  }
  survey.downtime_s =
      static_cast<uint64_t>(kScansInDowntime * scan_ms / 1000) + survey.bytes_to_copy / kJoinBytesPerSecond;
  return {};
}

}  // namespace voldfs::ctl
