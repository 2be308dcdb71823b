#include "dht/rebalance/move.h"

#include <algorithm>

#include "dht/rebalance/file_copies.h"
#include "dht/rebalance/record_room.h"
#include "dht/util/retry.h"
#include <dirent.h>

namespace voldfs::dht {
namespace {

constexpr uint64_t kStubsOnLoanMax = 256;  // of a batch; the smallest reserve keeps so many blocks for upkeep

class Move {
 public:
  Move(TaskRun& run, SubvolumeId target, std::span<const MovingFile> files)
      : run_(run), target_(target), files_(files), copies_(files.size()), copier_(run, target, copies_) {
    for (size_t i = 0; i < files.size(); ++i) {
      copies_[i].original = files[i].object;
      copies_[i].dir = files[i].names.front().dir->id();
      copies_[i].links = files[i].names.size();
    }
  }

  Result<void> carry_out() {
    each_name([&](FileCopy&, const MovingFile::Name& name) { bricks_.insert(authority_of(name)); });
    return run_.coordinator.attempt_on(bricks_, [this] {
      return check_room_for_records()
          .and_then([this] { return check_room_for_stubs(); })
          .and_then([this] { return join_directories(); })
          .and_then([this] { return check_names(); })
          .and_then([this] { return copier_.copy_most(); })
          .and_then([this] { return check_room_for_records(); })  // the copying may have taken hours
          .and_then([this] { return hold_and_commit(); });
    });
  }

  std::vector<Result<void>> results() const {
    std::vector<Result<void>> results;
    results.reserve(copies_.size());
    for (const FileCopy& copy : copies_) {
      const int code = copy.result ? 0 : copy.result.error().code;
      if (code == wire::kStaleHandle) results.emplace_back(fail(ENOLINK));
      else if (code == ESTALE || code >= Error::kProtocolFirst) results.emplace_back(fail(EBUSY));
      else results.push_back(copy.result);
    }
    return results;
  }

 private:
  SubvolumeId authority_of(const MovingFile::Name& name) const { return run_.layout.place(name.dir->id(), name.name); }

  // Of the files that have not failed.
  template <class Visit>
  void each_name(const Visit& visit) {
    for (size_t i = 0; i < files_.size(); ++i)
      for (const MovingFile::Name& name : files_[i].names)
        if (copies_[i].result) visit(copies_[i], name);
  }

  uint64_t stubs_left_by(const MovingFile& file) const {
    const auto is_own = [this](const MovingFile::Name& name) { return authority_of(name) == run_.own; };
    return static_cast<uint64_t>(std::ranges::count_if(file.names, is_own));
  }

  // The stubs are made after the commit, while clients wait. Each takes an inode, and at worst a block. A disk without
  // free blocks borrows from its reserve for a file that gives as many back.
  Result<void> check_room_for_stubs() {
    if (std::ranges::all_of(files_, [this](const MovingFile& file) { return stubs_left_by(file) == 0; })) return {};
    const auto reply = run_.ns.rpc.call(run_.own, wire::Request(wire::Op::kStatfs), run_.caller);
    const auto disk = reply ? reply->body<wire::StatfsReply>() : fail(reply.error());
    if (!disk) return fail(disk.error());
    const bool has_fewer_inodes = disk->files != 0 && disk->files_free < disk->blocks_available;
    uint64_t room = has_fewer_inodes ? disk->files_free : disk->blocks_available;
    uint64_t loan = has_fewer_inodes ? 0 : kStubsOnLoanMax;
    for (size_t i = 0; i < files_.size(); ++i) {
      const uint64_t stubs = copies_[i].result ? stubs_left_by(files_[i]) : 0;
      if (stubs <= room) room -= stubs;
      else if (stubs <= loan && stubs * disk->block_size <= files_[i].bytes) loan -= stubs;
      else copies_[i].result = fail(ENOSPC);
    }
    return {};
  }

  RecordRoom::Records records_of(const MovingFile& file) const {
    RecordRoom::Records records{{run_.own, RecordRoom::kOfFile}, {target_, RecordRoom::kOfFile}};
    std::set<std::pair<SubvolumeId, Id>> dirs;
    for (const MovingFile::Name& name : file.names) {
      for (const SubvolumeId brick : std::set{run_.own, target_, authority_of(name)}) {
        records[brick] += RecordRoom::kOfName;
        if (dirs.emplace(brick, name.dir->id()).second) records[brick] += RecordRoom::kOfDirectory;
      }
    }
    return records;
  }

  Result<void> check_room_for_records() {
    auto room = RecordRoom::ask(run_, bricks_, run_.ns.topology.all_ordinals().size());
    if (!room) return fail(room.error());
    for (size_t i = 0; i < files_.size(); ++i)
      if (copies_[i].result) copies_[i].result = room->take(records_of(files_[i]));
    return {};
  }

  // The authority of a name that exists has its directory.
  Result<void> join_directories() {
    std::map<Id, Result<void>> joined;
    each_name([&](FileCopy& copy, const MovingFile::Name& name) {
      if (authority_of(name) == target_) return;
      const auto [at, is_new] = joined.try_emplace(name.dir->id());
      if (is_new) at->second = run_.ns.directories.materialize(name.dir, target_, run_.caller);
      if (!at->second) copy.result = fail(is_gone(at->second.error()) ? ENOLINK : at->second.error().code);
    });
    return {};
  }

  void check_directory(StepPlan& plan, SubvolumeId brick, const Id& dir, std::vector<FileCopy*> users) const {
    plan.add(
        brick, wire::Step::kRecordGet, {wire::bytes_of(dir)},
        [this, users = std::move(users)](const StepPlan::Outcome& outcome) {
          const auto record = value_of<wire::DirRecord>(outcome);
          if (record && record->epoch == run_.layout.epoch() && (record->role & (wire::kRoleHome | wire::kRoleMember)))
            return;
          for (FileCopy* copy : users)
            if (copy->result) copy->result = fail(EBUSY);
        });
  }

  // The file lies under the path of each name. Any other authority has a settled stub that leads here.
  Result<void> check_names() {
    const Id here = run_.ns.topology.brick_id(run_.own);
    std::map<std::pair<SubvolumeId, Id>, std::vector<FileCopy*>> dirs;
    StepPlan plan;
    each_name([&](FileCopy& copy, const MovingFile::Name& name) {
      const StepPlan::Arguments arguments{wire::bytes_of(name.dir->id()), name.name};
      const auto check = [&copy, here](wire::EntryKind kind) {
        return [&copy, here, kind](const StepPlan::Outcome& outcome) {
          const auto entry = value_of<wire::EntryBody>(outcome);
          if (!entry) copy.result = fail(is_gone(entry.error()) ? ENOLINK : entry.error().code);
          else if (entry->leaving || entry->link.state == wire::LinkState::kPending) copy.result = fail(EBUSY);
          else if (entry->kind != kind || entry->object.id != copy.original.id ||
                   (kind == wire::EntryKind::kStub && entry->link.brick != here))
            copy.result = fail(ENOLINK);
        };
      };
      plan.add(run_.own, wire::Step::kNameGet, arguments, check(wire::EntryKind::kObject));
      if (authority_of(name) != run_.own)
        plan.add(authority_of(name), wire::Step::kNameGet, arguments, check(wire::EntryKind::kStub));
      for (const SubvolumeId brick : {authority_of(name), target_}) dirs[{brick, name.dir->id()}].push_back(&copy);
    });
    for (auto& [place, users] : dirs) check_directory(plan, place.first, place.second, std::move(users));
    return run_.coordinator.run(plan);
  }

  // The target holds the names too, so that the copy stays under them until it is released.
  Coordinator::Keys keys() {
    Coordinator::Keys keys;
    std::set<std::pair<SubvolumeId, Id>> parents;
    for (const FileCopy& copy : copies_) {
      if (!copy.result) continue;
      keys[run_.own].push_back({copy.original.id, wire::HoldKind::kSource});
      keys[target_].push_back({copy.original.id, wire::HoldKind::kCopy});
    }
    each_name([&](FileCopy&, const MovingFile::Name& name) {
      for (const SubvolumeId brick : std::set{authority_of(name), target_}) {
        keys[brick].push_back({wire::name_hold_id(name.dir->id(), name.name), wire::HoldKind::kName});
        if (parents.emplace(brick, name.dir->id()).second)
          keys[brick].push_back({name.dir->id(), wire::HoldKind::kParent});
      }
    });
    return keys;
  }

  void plan_old_name(const MovingFile::Name& name, const wire::Link& copy, MoverJournal& journal) const {
    const SubvolumeId authority = authority_of(name);
    const wire::LinkStep stub{name.dir->id(), copy};
    wire::LinkStep drop = stub;
    if (authority == run_.own) drop.link.state = wire::LinkState::kPending;  // the drop leaves the stub
    journal.add(4, run_.own, wire::Step::kDrop, wire::bytes_of(drop), name.name);
    // Also after such a drop: a replica of an older release may complete this journal, and its drop leaves nothing.
    if (authority != target_)
      journal.add(authority == run_.own ? 4 : 3, authority, wire::Step::kRepoint, wire::bytes_of(stub), name.name);
  }

  void plan_switch(const MovingFile& file, const FileCopy& copy, MoverJournal& journal) const {
    wire::Link link{};
    link.brick = run_.ns.topology.brick_id(target_);
    link.object = copy.copy.id;
    link.txn = run_.coordinator.attempt();
    link.state = wire::LinkState::kCommitted;
    link.type = static_cast<wire::ObjectType>(IFTODT(copy.info.attr.mode));
    link.handle = copy.copy.handle;
    if (journal.phases.empty()) journal.add(0, target_, wire::Step::kConfirm);
    journal.add(1, run_.own, wire::Step::kHandOver, wire::bytes_of(link));
    for (uint32_t i = 0; i < file.names.size(); ++i) {
      const MovingFile::Name& name = file.names[i];
      wire::InstallStep install{copy.copy, name.dir->id(), i, file.names.size() == 1 ? copy.info.flags : 0};
      journal.add(2, target_, wire::Step::kInstall, wire::bytes_of(install), name.name);
      if (i == 1) {  // an immutable file takes no further path, so its flags wait until it has them all
        install.flags = copy.info.flags;
        journal.add(3, target_, wire::Step::kInstall, wire::bytes_of(install), name.name);
      }
      plan_old_name(name, link, journal);
    }
  }

  Result<void> hold_and_commit() {
    const Coordinator::Keys held = keys();
    if (held.empty()) return {};
    const auto has_copied = run_.coordinator.hold(held).and_then([&] { return check_names(); }).and_then([&] {
      return copier_.copy_rest();
    });
    if (!has_copied) return fail(has_copied.error());
    if (auto synced = *has_copied ? run_.coordinator.sync() : Result<void>(); !synced) return synced;

    MoverJournal journal;
    for (size_t i = 0; i < files_.size(); ++i)
      if (copies_[i].result) plan_switch(files_[i], copies_[i], journal);
    return run_.coordinator.commit(std::move(journal));
  }

  TaskRun& run_;
  const SubvolumeId target_;
  const std::span<const MovingFile> files_;
  std::set<SubvolumeId> bricks_{run_.own, target_};  // and the authorities of the names
  std::vector<FileCopy> copies_;
  FileCopies copier_;
};

}  // namespace

Result<std::vector<Result<void>>> move_files(TaskRun& run, SubvolumeId target, std::span<const MovingFile> files) {
  Move move(run, target, files);
  return move.carry_out().map([&] { return move.results(); });
}

}  // namespace voldfs::dht
