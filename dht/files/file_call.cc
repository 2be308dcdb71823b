#include "dht/files/file_call.h"

#include <chrono>
#include <thread>

#include "dht/names/object_call.h"

namespace voldfs::dht {
namespace {

// The brick takes no new state while others reclaim theirs. Longer than its grace period can be.
constexpr int kGraceTriesMax = 2'000;
constexpr auto kGraceDelay = std::chrono::milliseconds(50);

Result<void> wait_grace(int& tries, const Caller& caller) {
  if (++tries > kGraceTriesMax) return fail(EIO);
  if (caller.gives_up()) return fail(EINTR);
  std::this_thread::sleep_for(kGraceDelay);
  return {};
}

}  // namespace

Result<wire::Reply> call_open(Rpc& rpc, OpenFile& file, const MakeFileRequest& make, const Caller& caller,
                              std::span<std::byte> data_into, wire::Reply* refusal) {
  wire::Reply own_refusal;
  if (!refusal) refusal = &own_refusal;
  for (;;) {
    const OpenFile::Address at = file.address();
    wire::Request request = make(at.object, at.open);
    const auto op = static_cast<wire::Op>(request.header().op);
    auto reply = rpc.call(at.brick, std::move(request), caller, refusal, data_into);
    const int code = reply ? 0 : reply.error().code;
    if (code == wire::kMoved) {
      if (auto followed = file.follow(*refusal, caller); !followed) return fail(followed.error());
      if (file.is_closed()) return fail(EBADF);
      if (file.brick() == at.brick && op == wire::Op::kCopyRange) return fail(EXDEV);  // the other file has moved
      continue;
    }
    const bool is_of_locks = op == wire::Op::kLock || op == wire::Op::kLockCancel || op == wire::Op::kLockDrop;
    if (file.brick() == at.brick || !(is_of_locks || code == wire::kOpenUnknown || code == wire::kDirAbsent))
      return reply;
  }
}

Result<wire::Reply> call_file(Rpc& rpc, const OpenFilePtr& file, bool wrote, const MakeFileRequest& make,
                              const Caller& caller, std::span<std::byte> data_into, wire::Reply* refusal) {
  bool reopened = false;
  for (int grace = 0;;) {
    auto reply = call_open(rpc, *file, make, caller, data_into, refusal);
    if (reply) {
      // A late reply of the brick that the file has left says nothing: the move has synced it.
      if (reply->asked_brick == file->brick()) file->note_reply(reply->header.verifier, wrote);
      return reply;
    }
    if (reply.error().code == wire::kGrace) {
      if (const auto again = wait_grace(grace, caller); !again) return fail(again.error());
    } else if ((reply.error().code == wire::kOpenUnknown || reply.error().code == wire::kDirAbsent) && !reopened) {
      if (file->is_closed()) return fail(EBADF);  // nobody would end the new open
      reopened = true;
      auto open = file->reopen(caller);
      if (!open && !open.error().is_errno()) open = file->find_again(caller);
      if (!open) return fail(open.error().is_errno() ? open.error() : Error(ESTALE));
    } else if (!reply.error().is_errno()) {
      return fail(reply.error().code == wire::kStaleHandle ? ESTALE : EIO);
    } else {
      return reply;
    }
  }
}

Result<Entry> entry_of_node(const Namespace& ns, const NodePtr& node, const Result<wire::Reply>& reply,
                            uint16_t brick) {
  if (!reply) return fail(reply.error());
  const auto body = reply->body<wire::EntryBody>();
  if (!body) return fail(body.error());
  if (!node->is_directory()) brick = reply->asked_brick;  // whose handle it is, also if the file has just moved
  auto entry = ns.cache.entry_from(*body, nullptr, {}, brick, grant_of(*reply));
  if (entry && entry->node != node) return fail(ESTALE);
  if (entry && node->is_directory()) entry->attr_grants.clear();  // home's alone, not merged over the set
  return entry;
}

namespace {

// `make` gets 0 for home, home's counter for the others.
Result<wire::Reply> change_directory(const Namespace& ns, const NodePtr& dir,
                                     const std::function<wire::Request(uint64_t change)>& make, const Caller& caller) {
  auto reply = call_object(
      ns, dir, [&](const wire::ObjectRef&) { return make(0); }, caller);
  if (!reply) return reply;
  const auto body = reply->body<wire::EntryBody>();
  if (!body) return fail(body.error());
  dir->update_record(body->dir);

  const wire::DirRecord record = dir->record();
  const Caller quick = unless_down(caller);
  std::vector<uint16_t> others = ns.directories.holders_of(record, quick);
  const bool xattrs = static_cast<wire::Op>(make(0).header().op) != wire::Op::kSetattr;
  const bool is_to_be_made =
      ns.backups.update(*body, xattrs ? BackupCopies::Xattrs::kMayDiffer : BackupCopies::Xattrs::kAsBefore);
  if (record.backup != 0 && !is_to_be_made) others.push_back(record.backup);
  std::erase(others, record.home);
  if (others.empty()) return reply;
  std::vector<uint16_t> behind;
  bool has_backup_heard = true;
  for (const Answer& answer : ns.rpc.ask(
           others, [&](uint16_t) { return make(body->dir.change); }, quick)) {
    const int code = answer.status ? 0 : answer.status.error().code;
    const bool is_backup = answer.ordinal == record.backup;
    if (code == wire::kDirBehind || (code == wire::kDirAbsent && is_backup)) behind.push_back(answer.ordinal);
    else if (code != 0 && is_backup) has_backup_heard = false;
  }
  if (!behind.empty() && !ns.directories.refresh(dir, behind, quick)) has_backup_heard = false;
  // A member that cannot be had now is brought up to date when it is asked for a name next. The backup may not be asked
  // for one before it stands in for home.
  if (!has_backup_heard) ns.backups.renew_later(*body);
  return reply;
}

}  // namespace

Result<wire::Reply> change_object(
    const Namespace& ns, const NodePtr& node,
    const std::function<wire::Request(const wire::ObjectRef& object, uint64_t change)>& make, const Caller& caller,
    uint16_t* asked) {
  if (!node->is_directory())
    return call_object(
        ns, node, [&](const wire::ObjectRef& object) { return make(object, 0); }, caller, nullptr, {}, asked);
  wire::ObjectRef ref{};
  ref.id = node->id();
  *asked = node->record().home;
  return change_directory(
      ns, node, [&](uint64_t change) { return make(ref, change); }, caller);
}

}  // namespace voldfs::dht
