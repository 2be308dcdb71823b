#include "dht/rebalance/file_pass.h"

#include <fmt/format.h>

#include <cmath>
#include <system_error>
#include <spdlog/spdlog.h>

#include "dht/rebalance/brick_walk.h"
#include "dht/rebalance/destination.h"
#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

// A batch shares its syncs, but each of its files pauses for all.
constexpr size_t kNamesTogether = 256;
constexpr uint64_t kFileBytesTogether = 256u << 20;
constexpr uint32_t kLinksMax = 8'000;  // of a file whose holds fit into one step

bool is_listed_file(const DirentView& entry) {
  return entry.header.kind == wire::EntryKind::kObject && entry.header.type != wire::ObjectType::kDirectory;
}

uint64_t occupied_bytes(const wire::Attr& attr) { return std::min(attr.size, attr.blocks * 512); }

std::vector<SubvolumeId> destinations_of(const TaskRun& run, const Id& dir, const DirentView& file) {
  return file.attr.nlink > 1 ? destinations_of_linked(*run.map, run.own, file.header.id)
                             : destinations(*run.map, run.own, dir, file.name);
}

}  // namespace

Result<void> survey_files(TaskRun& run) {
  double files = 0;  // each name counts for its part of a file
  uint64_t bytes = 0;
  const auto surveyed = each_own_directory(run, {}, [&](const Id& dir) {
    auto read = each_page(run, run.own, dir, WithAttributes::kYes, [&](std::span<const DirentView> page, bool) {
      for (const DirentView& entry : page) {
        if (!is_listed_file(entry) || destinations_of(run, dir, entry).empty()) continue;
        const uint32_t links = std::max(entry.attr.nlink, uint32_t{1});
        files += 1.0 / links;
        bytes += occupied_bytes(entry.attr) / links;
      }
      return Result<void>();
    });
    return read || !is_unreadable(read.error()) ? read : Result<void>();  // FilePass reports it
  });
  if (!surveyed) return surveyed;
  run.progress.files_due = run.progress.files + static_cast<uint64_t>(std::llround(files));
  run.progress.bytes_due = run.progress.bytes + bytes;
  run.progress.is_surveyed = true;
  return {};
}

bool FilePass::has_work_behind() const {
  return needs_whole_walk_ || !again_.empty() || !batches_.empty() || !links_.incomplete().empty() || links_.ceiling();
}

void FilePass::look_again(const Id& dir) {
  has_found_any_ = true;
  if (again_.size() < kAgainMax) again_.insert(dir);
  else needs_whole_walk_ = true;
}

void FilePass::postpone(const MovingFile& file, std::string reason) {
  for (const MovingFile::Name& name : file.names) look_again(name.dir->id());
  run_.note(waiting_, file.names.front().dir->id(), file.names.front().name, std::move(reason));
}

// The pass goes on with the other directories, but the task is not complete until this one has been read.
Result<void> FilePass::postpone_if_unreadable(const Id& dir, const Error& error) {
  if (!is_unreadable(error)) return fail(error);
  look_again(dir);
  run_.note(waiting_, dir, {}, "The brick cannot read it.");
  return {};
}

Result<void> FilePass::visit(const Id& id) {
  wire::EntryBody copy{};
  const auto dir = own_directory(run_, id, copy);
  if (dir && !(copy.dir.role & (wire::kRoleHome | wire::kRoleMember))) return {};
  const bool is_leaving = run_.is_leaving(run_.own);
  if (dir && (copy.dir.role & wire::kRoleFound) && !is_leaving) return {};
  if (dir && copy.dir.epoch != run_.layout.epoch()) {
    // The copy of a removed directory is never flipped. It has nothing to move either.
    bool is_empty = true;
    const auto read =
        each_page(run_, run_.own, id, WithAttributes::kNo, [&](std::span<const DirentView> page, bool is_last) {
          is_empty = std::ranges::all_of(
              page, [](const DirentView& entry) { return entry.header.type == wire::ObjectType::kDirectory; });
          return is_empty || is_last ? Result<void>() : fail(ENOTEMPTY);
        });
    if (!read && read.error().code != ENOTEMPTY) return postpone_if_unreadable(id, read.error());
    if (is_empty && !is_leaving) return {};
    // Subdirectories that are not adopted yet may hold files.
    const auto home = run_.ns.directories.home_record(*dir, run_.caller);
    if (is_empty && !home && (home.error().code == ENOENT || is_gone(home.error()))) return {};
    ++unflipped_;
    look_again(id);
    // A member has missed its epoch if it was adopted, or if home has lost its disk during the flip.
    if (home && home->epoch > copy.dir.epoch)
      if (const auto told = run_.ns.directories.refresh(*dir, {run_.own}, run_.caller); !told)
        spdlog::debug("copy_not_refreshed dir={} error={}", id.hex(), told.error().code);
    return {};
  }
  const auto read = !dir ? fail(dir.error())
                         : each_page(run_, run_.own, id, WithAttributes::kYes,
                                     [&](std::span<const DirentView> page, bool) { return visit_page(*dir, page); });
  if (read || read.error().code == ENOENT) return {};
  return postpone_if_unreadable(id, read.error());
}

Result<void> FilePass::visit_page(const NodePtr& dir, std::span<const DirentView> page) {
  StepPlan sweeps;
  for (const DirentView& entry : page) {
    ++run_.progress.scanned;
    if (entry.header.type == wire::ObjectType::kDirectory) continue;
    const bool is_at_authority = run_.layout.place(dir->id(), entry.name) == run_.own;
    if (!is_listed_file(entry)) {
      if (is_at_authority) continue;
      const wire::DirRef ref{dir->id(), 0, run_.layout.epoch(), 0};
      sweeps.add(run_.own, wire::Step::kShadowSweep, {wire::bytes_of(ref), entry.name},
                 [&](const StepPlan::Outcome& swept) {
                   if (!swept && !is_gone(swept.error()) && swept.error().code != EEXIST) look_again(dir->id());
                   if (swept != fail(ENOSPC)) return;
                   run_.short_of_room = run_.own;
                   waiting_.add({}, run_.explain(Error(TaskRun::kNoRoomForRecords)));
                 });
      continue;
    }
    if (run_.task.kind == TaskKind::kFixLayout || (is_at_authority && entry.attr.nlink <= 1)) continue;
    std::vector<SubvolumeId> bricks = destinations_of(run_, dir->id(), entry);
    if (entry.header.with_attr && bricks.empty()) continue;
    MovingFile file{{entry.header.id, entry.handle}, {{dir, std::string(entry.name)}}, occupied_bytes(entry.attr)};
    if (!entry.header.with_attr) note_failure(file, Error(entry.header.id.is_none() ? ENOLINK : EBUSY));
    else if (entry.attr.nlink > kLinksMax && !run_.is_leaving(run_.own)) ++run_.progress.skipped;
    else if (entry.attr.nlink > kLinksMax) note_failure(file, Error(EMLINK));
    else if (entry.attr.nlink <= 1) enqueue(std::move(file), std::move(bricks));
    else if (auto whole = links_.add(std::move(file), entry.attr.nlink)) enqueue(std::move(*whole), std::move(bricks));
    if (auto moved = flush(true); !moved) return moved;
  }
  return run_.coordinator.run(sweeps);
}

void FilePass::enqueue(MovingFile file, std::vector<SubvolumeId> bricks) {
  has_found_any_ = true;
  Batch& batch = batches_[bricks.front()];
  bricks.erase(bricks.begin());
  batch.bytes += file.bytes;
  batch.names += file.names.size();
  batch.files.push_back(std::move(file));
  batch.fallbacks.push_back(std::move(bricks));
}

Result<void> FilePass::flush(bool only_full) {
  const auto is_due = [only_full](const auto& each) {
    return !only_full || each.second.names >= kNamesTogether || each.second.bytes >= kFileBytesTogether;
  };
  for (auto due = std::ranges::find_if(batches_, is_due); due != batches_.end();
       due = std::ranges::find_if(batches_, is_due)) {
    auto taken = batches_.extract(due);
    if (auto moved = move_batch(taken.key(), std::move(taken.mapped())).and_then([&] { return run_.checkpoint(); });
        !moved)
      return moved;
  }
  return {};
}

Result<void> FilePass::move_batch(SubvolumeId target, Batch batch) {
  auto results = move_files(run_, target, batch.files);
  if (!results) {
    const Error error = results.error();
    const std::string reason = run_.explain(error);
    if (error.code == ECANCELED) return fail(error);
    // What was committed is completed at once, because clients wait for it.
    if (auto recovered = run_.coordinator.recover(); !recovered) return recovered;
    // A full brick may have room for the records of fewer files, and what cannot be read may concern only one.
    if ((error.code == ENOSPC || is_unreadable(error)) && batch.files.size() > 1) {
      for (size_t i = 0; i < batch.files.size(); ++i)
        if (auto moved = move_batch(target, {{std::move(batch.files[i])}, {std::move(batch.fallbacks[i])}}); !moved)
          return moved;
      return {};
    }
    for (const MovingFile& file : batch.files) postpone(file, reason);
    return {};
  }
  for (size_t i = 0; i < batch.files.size(); ++i) {
    const Result<void>& result = (*results)[i];
    const int code = result ? 0 : result.error().code;
    const bool is_full =
        code == ENOSPC || code == EDQUOT || (code == TaskRun::kNoRoomForRecords && run_.short_of_room == target);
    if (result) ++run_.progress.files, run_.progress.bytes += batch.files[i].bytes;
    else if (is_full && !batch.fallbacks[i].empty()) enqueue(std::move(batch.files[i]), std::move(batch.fallbacks[i]));
    else note_failure(batch.files[i], result.error());
  }
  return {};
}

// A leaving brick gives up no file. Otherwise a file may stay, because it is still found behind its stub.
void FilePass::note_failure(const MovingFile& file, const Error& error) {
  const bool must_move = run_.is_leaving(run_.own);
  switch (error.code) {
    case ETXTBSY:
      return postpone(
          file, "A process on the brick's server has it open or memory-mapped. It will be moved after it is closed.");
    case EBUSY:
    case EHOSTDOWN:
      return postpone(file,
                      "It or one of its names is being changed, or it is open on a client that does not respond.");
    case ENOLINK:
      return must_move ? postpone(file, "It has no name in the volume. If this persists, run voldcheck.") : void();
    case ENOSPC:
    case EDQUOT:
      return must_move ? postpone(file, "No other brick has enough free space for it.") : void(++run_.progress.skipped);
    case TaskRun::kNoRoomForRecords:
      for (const MovingFile::Name& name : file.names) look_again(name.dir->id());
      return waiting_.add({}, run_.explain(error));
    default: break;
  }
  std::string reason = error.code == EBADMSG
                           ? "The new copy differs from the original. Check the disks of both bricks."
                           : fmt::format("It cannot be moved: {}.", std::generic_category().message(error.code));
  if (must_move) return postpone(file, std::move(reason));
  run_.note(run_.progress.failed, file.names.front().dir->id(), file.names.front().name, std::move(reason));
}

Result<void> FilePass::finish() {
  if (auto moved = flush(false); !moved) return moved;
  for (const auto& [id, file] : links_.incomplete()) {
    if (unflipped_ != 0) {  // its other names may be there
      for (const MovingFile::Name& name : file.names) look_again(name.dir->id());
    } else if (run_.is_leaving(run_.own)) {
      needs_whole_walk_ = true;
      postpone(file, "Not all of its hard links have been found.");
    } else {
      ++partly_found_;
    }
  }
  has_found_any_ |= links_.ceiling().has_value();
  if (unflipped_ != 0) waiting_.add({}, fmt::format("Directories waiting for their new layout: {}.", unflipped_));
  return {};
}

}  // namespace voldfs::dht
