#include "dht/rebalance/directory_pass.h"

#include "dht/rebalance/brick_walk.h"
#include "dht/rebalance/flip.h"
#include "dht/rebalance/handover.h"
#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

// A batch shares its syncs, but each of its directories pauses for all.
constexpr size_t kDirectoriesTogether = 64;
constexpr uint64_t kDirectoryBytesTogether = 1u << 20;
constexpr uint64_t kSubdirectoriesTogether = 2'000;

class DirectoryWalk {
 public:
  DirectoryWalk(TaskRun& run, DirectoryWork work, Progress::Waiting& waiting)
      : run_(run), work_(work), waiting_(waiting) {}

  Result<DirectoryPass> carry_out() {
    return each_own_directory(run_, {}, [this](const Id& id) { return visit(id); })
        .and_then([this] { return flush(); })
        .map([this] { return pass_; });
  }

 private:
  void postpone(const Id& dir, std::string reason) {
    ++pass_.left;
    run_.note(waiting_, dir, {}, std::move(reason));
  }

  Result<void> visit(const Id& id) {
    wire::EntryBody copy{};
    const auto dir = own_directory(run_, id, copy);
    if (!dir && is_unreadable(dir.error())) return postpone(id, "The brick cannot read it."), Result<void>();
    if (!dir) return dir.error().code == ENOENT ? Result<void>() : fail(dir.error());
    if (!(copy.dir.role & wire::kRoleHome)) return {};
    // Adoption has not joined it to the tree. Either its parent is still being adopted, or a file hides it.
    if ((copy.dir.role & wire::kRoleFound) && !run_.is_leaving(run_.own)) return {};
    const bool is_flipped = copy.dir.epoch >= run_.layout.epoch();
    if (work_ == DirectoryWork::kHandover && !is_flipped) ++pass_.unflipped;
    if (work_ == DirectoryWork::kFlip ? is_flipped : !needs_handover(run_, copy.dir)) return {};
    if (work_ == DirectoryWork::kHandover && !is_flipped)
      return ++pass_.left, Result<void>();  // noted by the other pass
    if (copy.dir.epoch == 0)
      return postpone(id, "It is still being adopted, or is hidden by a file with the same name on another brick."),
             Result<void>();
    if (run_.map->layout(copy.dir.epoch) == nullptr)
      return postpone(id, "Its layout is missing from the volume map."), Result<void>();
    if (copy.dir.state != wire::DirState::kLive) {  // its remover may have died
      Patience patience;
      if (!run_.ns.directories.revive(*dir, run_.own, patience, run_.caller))
        return postpone(id, reason_of(Error(ENOENT))), Result<void>();
    }
    const bool is_full = batch_.size() == kDirectoriesTogether || bytes_ + copy.attr.size > kDirectoryBytesTogether ||
                         subdirectories_ + copy.dir.subdirectories > kSubdirectoriesTogether;
    if (auto done = is_full ? flush() : Result<void>(); !done) return done;
    batch_.push_back(*dir);
    bytes_ += copy.attr.size;
    subdirectories_ += copy.dir.subdirectories;
    return {};
  }

  Result<void> flush() {
    bytes_ = subdirectories_ = 0;
    std::vector<NodePtr> listed;
    if (auto done = attempt(std::exchange(batch_, {}), &listed); !done) return done;
    for (const NodePtr& dir : listed)
      if (auto done = attempt({dir}, nullptr); !done) return done;
    return {};
  }

  // `listed`, if not null, gets the directories that are worth an attempt of their own.
  Result<void> attempt(const std::vector<NodePtr>& dirs, std::vector<NodePtr>* listed) {
    if (dirs.empty()) return {};
    const auto results =
        work_ == DirectoryWork::kFlip ? flip_directories(run_, dirs) : hand_over_directories(run_, dirs);
    if (!results && is_unreadable(results.error())) return isolate_unreadable(dirs, results.error(), listed);
    // Another mover's holds are gone in a moment.
    if (!results && results.error().code != EBUSY) return fail(results.error());
    for (size_t i = 0; i < dirs.size(); ++i) {
      const Result<void> result = results ? (*results)[i] : fail(EBUSY);
      if (result) ++pass_.done, run_.progress.directories += work_ == DirectoryWork::kFlip ? 1 : 0;
      else if (result.error().code == ETXTBSY && listed != nullptr && dirs.size() > 1) listed->push_back(dirs[i]);
      else if (result.error().code == TaskRun::kNoRoomForRecords)
        ++pass_.left, waiting_.add({}, run_.explain(result.error()));
      else postpone(dirs[i]->id(), reason_of(result.error()));
    }
    return run_.checkpoint();
  }

  // A brick could not read something that the batch needs. That must hold up only the directory that it concerns.
  Result<void> isolate_unreadable(const std::vector<NodePtr>& dirs, const Error& error, std::vector<NodePtr>* listed) {
    std::string reason = run_.explain(error);
    // What was committed is completed first. If that fails too, no other directory could be changed either.
    if (auto recovered = run_.coordinator.recover(); !recovered) return recovered;
    if (listed != nullptr && dirs.size() > 1) listed->insert(listed->end(), dirs.begin(), dirs.end());
    else postpone(dirs.front()->id(), std::move(reason));
    return run_.checkpoint();
  }

  std::string reason_of(const Error& error) const {
    switch (error.code) {
      case ETXTBSY: return "A process has not finished listing it.";
      case ENOENT: return "It is being removed.";
      case EUCLEAN: return "Its copies on the bricks have different layouts. Run voldcheck.";
      case ENOLINK: return "It has no name in the volume. Run voldcheck.";
      case EBUSY: return "It is being changed, or its parent still has an older layout.";
      default: return run_.explain(error);
    }
  }

  TaskRun& run_;
  const DirectoryWork work_;
  Progress::Waiting& waiting_;
  DirectoryPass pass_;
  std::vector<NodePtr> batch_;
  uint64_t bytes_ = 0, subdirectories_ = 0;
};

}  // namespace

Result<DirectoryPass> pass_over_directories(TaskRun& run, DirectoryWork work, Progress::Waiting& waiting) {
  return DirectoryWalk(run, work, waiting).carry_out();
}

}  // namespace voldfs::dht
