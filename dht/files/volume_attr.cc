#include <algorithm>
#include <ctime>

#include "brick/wire/file_state.h"
#include "dht/files/file_call.h"
#include "dht/files/file_ops.h"
#include "dht/names/directory_attr.h"
#include "dht/names/lost_object.h"
#include "dht/names/object_call.h"

// Attributes and inode flags of files and directories.
namespace voldfs::dht {
namespace {

Entry removed_entry(const NodePtr& node, const wire::Attr& last) {
  Entry entry;
  entry.node = node;
  entry.attr = last;
  return entry;
}

// A descriptor of what is no more, and not open: nobody else can see what is changed.
Entry change_removed(const NodePtr& node, wire::Attr last, const wire::Attr& attr, uint32_t valid) {
  if (valid & wire::kSetMode) last.mode = (last.mode & ~07777u) | (attr.mode & 07777u);
  if ((valid & wire::kSetUid) && attr.uid != UINT32_MAX) last.uid = attr.uid;
  if ((valid & wire::kSetGid) && attr.gid != UINT32_MAX) last.gid = attr.gid;
  if (valid & wire::kSetSize) last.size = attr.size;
  timespec now{};
  ::clock_gettime(CLOCK_REALTIME, &now);
  last.ctime = now.tv_sec, last.ctime_ns = static_cast<uint32_t>(now.tv_nsec);
  if (valid & wire::kSetAtime) last.atime = attr.atime, last.atime_ns = attr.atime_ns;
  if (valid & wire::kSetMtime) last.mtime = attr.mtime, last.mtime_ns = attr.mtime_ns;
  if (valid & wire::kSetAtimeNow) last.atime = last.ctime, last.atime_ns = last.ctime_ns;
  if (valid & wire::kSetMtimeNow) last.mtime = last.ctime, last.mtime_ns = last.ctime_ns;
  node->set_removed(last);
  return removed_entry(node, last);
}

// A removed file that was still open at its brick, if only for a close that is on its way there: what was seen of it
// last is what there is to show when it has gone there too.
Result<Entry> note_removed(const NodePtr& node, Result<Entry> entry) {
  if (entry && node->removed()) node->set_removed(entry->attr);
  return entry;
}

}  // namespace

Result<Entry> get_attr(const Namespace& ns, const NodePtr& node, const OpenFilePtr& file, const Caller& caller) {
  const auto last = node->removed();
  if (node->is_directory()) return last ? removed_entry(node, *last) : stat_directory(ns, node, caller);
  if (!last)
    if (auto known = ns.cache.entries.attr(node)) return std::move(*known);
  if (file) {
    const auto reply = call_file(
        ns.rpc, file, false,
        [](const wire::ObjectRef& object, uint32_t open) {
          return wire::Request(wire::Op::kGetattr, wire::ObjectBody{object, open, 0});
        },
        caller);
    return note_removed(node, entry_of_node(ns, node, reply, file->brick()));
  }
  uint16_t brick = 0;
  wire::Reply refusal;
  const auto reply = call_object(
      ns, node,
      [](const wire::ObjectRef& object) {
        return wire::Request(wire::Op::kGetattr, wire::ObjectBody{object, 0, 0});
      },
      caller, &refusal, {}, &brick);
  if (!reply)
    if (auto lost = placeholder_of(ns, node, reply.error(), refusal, caller)) return std::move(*lost);
  if (last && !reply && reply.error().code == ESTALE) return removed_entry(node, *last);  // nobody has it open
  auto found = entry_of_node(ns, node, reply, brick);
  if (found) ns.cache.entries.note_attr(*found);
  return note_removed(node, std::move(found));
}

namespace {

// A cache may take the result of a change for the newest, whatever has been recalled meanwhile (as fs/fuse/dir.c does
// for SETATTR and LINK). So it comes without a grant. The mount's own cache checks grants on use, and gets a file's new
// attributes from Coherence.
Result<Entry> not_to_be_kept(Result<Entry> entry) {
  if (entry) entry->attr_grants.clear();
  return entry;
}

wire::Request setattr_request(const Node& node, const wire::SetattrBody& body) {
  wire::Request request(wire::Op::kSetattr, body);
  if (!node.is_directory()) request.header().flags |= wire::kRequestFlagFileState;
  return request;
}

// A member that is behind when times are set catches up with both of home's. If the time of access alone is set, its
// time of modification is still to count: so it catches up before.
void prepare_for_times(const Namespace& ns, const NodePtr& dir, uint32_t valid, const Caller& caller) {
  if (!(valid & (wire::kSetAtime | wire::kSetAtimeNow)) || (valid & (wire::kSetMtime | wire::kSetMtimeNow))) return;
  std::vector<uint16_t> members = set_of(dir);
  std::erase(members, dir->record().home);
  if (!members.empty())
    static_cast<void>(ns.directories.refresh(dir, members, unless_down(caller)));  // or when it is back
}

}  // namespace

Result<Entry> set_attr(const Namespace& ns, const NodePtr& node, const OpenFilePtr& file, const wire::Attr& attr,
                       uint32_t valid, const Caller& caller) {
  const auto last = node->removed();
  if (last && node->is_directory()) return change_removed(node, *last, attr, valid);
  wire::SetattrBody body{};
  body.valid = valid;
  body.attr = attr;
  if (file) {
    const bool truncates = (valid & wire::kSetSize) != 0;
    const auto reply = call_file(
        ns.rpc, file, truncates,
        [&](const wire::ObjectRef& object, uint32_t open) {
          body.object = object, body.open = open;
          return setattr_request(*node, body);
        },
        truncates ? file->while_locked(caller) : caller);
    return note_removed(node, not_to_be_kept(entry_of_node(ns, node, reply, file->brick())));
  }
  if (node->is_directory()) prepare_for_times(ns, node, valid, caller);
  uint16_t brick = 0;
  const wire::DirRecord before = node->is_directory() ? node->record() : wire::DirRecord{};
  const auto reply = change_object(
      ns, node,
      [&](const wire::ObjectRef& object, uint64_t change) {
        body.object = object, body.change = change;
        body.grown = change == before.change + 1 ? before.grown : 0;
        return setattr_request(*node, body);
      },
      caller, &brick);
  if (reply && node->is_directory()) return not_to_be_kept(stat_directory(ns, node, caller));
  if (last && !reply && reply.error().code == ESTALE) return change_removed(node, *last, attr, valid);
  return note_removed(node, not_to_be_kept(entry_of_node(ns, node, reply, brick)));
}

Result<std::string> read_link(const Namespace& ns, const NodePtr& node, const Caller& caller) {
  const auto reply = call_object(
      ns, node,
      [](const wire::ObjectRef& object) {
        return wire::Request(wire::Op::kReadlink, wire::ObjectBody{object, 0, 0});
      },
      caller);
  if (!reply) return fail(reply.error());
  return std::string(reinterpret_cast<const char*>(reply->data.data()), reply->data.size());
}

Result<uint32_t> get_inode_flags(const Namespace& ns, const NodePtr& node, const Caller& caller) {
  const auto reply = call_object(
      ns, node,
      [](const wire::ObjectRef& object) {
        return wire::Request(wire::Op::kFlagsGet, wire::ObjectBody{object, 0, 0});
      },
      caller);
  if (!reply) return fail(reply.error());
  const auto flags = reply->body<wire::OffsetReply>();
  if (!flags) return fail(flags.error());
  return static_cast<uint32_t>(flags->offset);
}

Result<void> set_inode_flags(const Namespace& ns, const NodePtr& node, uint32_t flags, const Caller& caller) {
  wire::SetattrBody body{};
  body.attr_flags = flags;
  uint16_t brick = 0;
  const auto reply = change_object(
      ns, node,
      [&body](const wire::ObjectRef& object, uint64_t change) {
        body.object = object, body.change = change;
        return wire::Request(wire::Op::kFlagsSet, body);
      },
      caller, &brick);
  if (!reply) return fail(reply.error());
  return {};
}

namespace {

// Bricks that share a file system count once; its reserve is kept back from what users have.
class Sum {
 public:
  void add(const wire::StatfsReply& brick) {
    if (std::find(seen_.begin(), seen_.end(), brick.file_system) != seen_.end()) return;
    seen_.push_back(brick.file_system);
    if (brick.block_size == 0) return;
    if (sum_.block_size == 0) sum_.block_size = brick.block_size, sum_.name_max = brick.name_max;
    // In the first one's blocks.
    const auto scaled = [&](uint64_t blocks) {
      return static_cast<uint64_t>(static_cast<unsigned __int128>(blocks) * brick.block_size / sum_.block_size);
    };
    const auto less = [&](uint64_t blocks) {
      return blocks > brick.reserve_blocks ? blocks - brick.reserve_blocks : 0;
    };
    sum_.blocks += scaled(brick.blocks);
    sum_.blocks_free += scaled(brick.blocks_free);
    sum_.blocks_available += scaled(less(brick.blocks_available));
    sum_.files += brick.files;
    sum_.files_free += brick.files_free;
    sum_.name_max = std::min(sum_.name_max, brick.name_max);
  }
  const wire::StatfsReply& total() const { return sum_; }
  bool empty() const { return seen_.empty(); }

 private:
  std::vector<Id> seen_;
  wire::StatfsReply sum_{};
};

}  // namespace

// A brick that is down is left out rather than waited for: df(1) is asked when something is wrong.
Result<wire::StatfsReply> stat_volume(const Namespace& ns, const Caller& caller) {
  ns.releases.tell_all();  // files that were open when they were removed keep their blocks until then
  Caller quick = caller;
  quick.only_if_up = true;
  Sum sum;
  Error why{EIO};
  for (const Answer& answer : ns.rpc.ask(
           ns.topology.all_ordinals(), [](uint16_t) { return wire::Request(wire::Op::kStatfs); }, quick)) {
    const auto body = answer.status ? answer.reply.body<wire::StatfsReply>() : fail(answer.status.error());
    if (body) sum.add(*body);
    else why = body.error();
  }
  if (sum.empty()) return fail(why.code == EHOSTDOWN ? Error(EIO) : why);
  return sum.total();
}

}  // namespace voldfs::dht
