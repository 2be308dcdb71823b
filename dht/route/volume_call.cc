#include <algorithm>
#include <bit>
#include <cstring>
#include <deque>
#include <thread>
#include <utility>

#include "dht/route/backup_copies.h"
#include "dht/lease/own_changes.h"
#include "dht/route/volume_impl.h"

// How a request of the volume reaches bricks, and which of their refusals are resolved on the way.
namespace voldfs::dht {

Result<void> Volume::Impl::stamp(uint16_t ordinal, wire::Request& request) {
  if (auto go = before_request(ordinal, request); !go) return go;
  request.header().map_version = map()->version;
  return {};
}

client::BrickClient* Volume::Impl::meet_brick(uint16_t ordinal) {
  client::BrickClient* known = brick(ordinal);
  if (known || ordinal == 0) return known;
  for (const uint16_t other : all_ordinals())
    if (fetch_map(other) && (known = brick(ordinal))) return known;
  return nullptr;
}

Result<wire::Reply> Volume::Impl::call(uint16_t ordinal, wire::Request request, const Caller& caller,
                                       wire::Reply* refusal, std::span<std::byte> data_into) {
  client::BrickClient* brick = meet_brick(ordinal);
  if (!brick) return fail(EIO);
  wire::Reply own_refusal;
  if (!refusal) refusal = &own_refusal;
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    if (auto go = stamp(ordinal, request); !go) return fail(go.error());
    const Grants::Asking asking = grants.ask(ordinal);
    ++rounds_waited;
    auto reply = brick->call(request, caller, refusal, data_into);
    wire::Reply& answer = reply ? *reply : *refusal;
    asking.note(answer);
    note_answer(ordinal, answer, caller.pid);
    note_own_changes(request, answer, caller.pid);
    pass_on_map(ordinal, answer);
    if (reply || reply.error().code != wire::kMapOld) return reply;
    if (auto newer = fetch_map(ordinal); !newer) return fail(newer.error());
  }
  return fail(EIO);
}

std::vector<Answer> Volume::Impl::ask(std::vector<uint16_t> ordinals, const MakeBrickRequest& make,
                                      const Caller& caller) {
  std::sort(ordinals.begin(), ordinals.end());
  ordinals.erase(std::unique(ordinals.begin(), ordinals.end()), ordinals.end());
  for (const uint16_t ordinal : ordinals) meet_brick(ordinal);  // before any request is in flight
  std::vector<Answer> answers(ordinals.size());
  std::vector<std::unique_ptr<client::PendingCall>> calls(ordinals.size());
  std::vector<Grants::Asking> askings(ordinals.size());
  for (size_t i = 0; i < ordinals.size(); ++i) {
    Answer& answer = answers[i];
    answer.ordinal = ordinals[i];
    client::BrickClient* brick = this->brick(ordinals[i]);
    wire::Request request = make(ordinals[i]);
    if (auto go = stamp(ordinals[i], request); !brick || !go) {
      answer.status = fail(brick ? go.error() : Error(EIO));
      continue;
    }
    askings[i] = grants.ask(ordinals[i]);
    calls[i] = std::make_unique<client::PendingCall>(*brick, std::move(request), caller);
    calls[i]->send();
  }
  ++rounds_waited;
  for (size_t i = 0; i < ordinals.size(); ++i) {
    if (!calls[i]) continue;
    answers[i].status = calls[i]->wait();
    answers[i].reply = std::move(calls[i]->reply());
    askings[i].note(answers[i].reply);
    note_answer(ordinals[i], answers[i].reply, caller.pid);
    calls[i].reset();  // its connection is somebody else's now
  }
  for (const Answer& answer : answers) pass_on_map(answer.ordinal, answer.reply);
  for (Answer& answer : answers) {  // one by one, and rare
    if (answer.status || answer.status.error().code != wire::kMapOld) continue;
    auto again = call(answer.ordinal, make(answer.ordinal), caller, &answer.reply);
    if (again) answer.reply = std::move(*again);
    answer.status = again ? Result<void>{} : fail(again.error());
  }
  return answers;
}

void Volume::Impl::note_answer(uint16_t ordinal, const wire::Reply& reply, uint32_t thread) {
  if (reply.header.magic != wire::kReplyMagic) return;  // nobody has answered
  const bool unclean = reply.header.flags & wire::kReplyFlagUnclean;
  if (is_unclean(ordinal) != unclean) unclean_[ordinal].store(unclean, std::memory_order_relaxed);
  note_directories(reply, thread);
}

// Another thread may have been answered before the change, and have its kernel take that in behind it, for as long as
// the lease lasts. A change of names or of extended attributes does not prevent that (fs/fuse/dir.c, fuse_dir_changed,
// fuse_update_ctime); an invalidation does. It costs a GETATTR, and so it is left out for who works alone.
void Volume::Impl::outdate_answers(const NodePtr& changed, uint32_t thread) {
  Caches* const held = caches.load();
  if (!held || !changed->end_told_to_others(thread)) return;
  if (grants.between_deliveries([&] { return changed->may_be_kept(); }))
    static_cast<void>(held->drop_attributes(changed));
}

// Of files, which are changed by call() alone; directories follow. A request whose answer is lost needs nothing of
// this: it is given up only when all that the brick has granted is void (brick/client/pending_call.cc).
void Volume::Impl::note_own_changes(const wire::Request& request, const wire::Reply& reply, uint32_t thread) {
  if (reply.header.magic != wire::kReplyMagic) return;  // nobody has answered
  const Grant when = age_of_change(reply);
  const KernelsView view = kernels_view_after(request, reply);
  for (const Id& id : files_changed_by(request, reply)) {
    const NodePtr node = id.is_none() ? nullptr : nodes.find(id);
    if (!node || node->is_directory()) continue;
    // Another brick has changed a name of it, and its numbers do not order the answers of the file's.
    if (node->location().brick == when.brick) node->forget_file_attr(when);
    if (view == KernelsView::kAsksAgain) outdate_answers(node, thread);
    if (view == KernelsView::kUnchanged) drop_kept(node);
  }
}

// Sent before the brick restarted, it was carried out since; unless the answer was remembered, and then all that is
// older is void anyway.
Grant Volume::Impl::age_of_change(const wire::Reply& reply) const {
  Grant when = age_of(reply);
  if (!(reply.header.flags & wire::kReplyFlagReplayed)) when.generation = grants.ask(when.brick).generation;
  return when;
}

// What directories look like after a change that this client has made. A remembered answer does not tell: then all is
// asked again.
void Volume::Impl::note_directories(const wire::Reply& reply, uint32_t thread) {
  if (reply.header.flags & wire::kReplyFlagReplayed) grants.dropped(reply.asked_brick);
  if (!(reply.header.flags & wire::kReplyFlagDirectories)) return;
  const Grant grant = age_of(reply);
  // The brick has restarted meanwhile: what has been read since then may be from before the change.
  const bool is_late = grants.ask(grant.brick).generation != grant.generation;
  const auto changed = wire::parse_array<wire::DirAfter>(reply.data);
  if (!changed) return;
  for (const wire::DirAfter& after : *changed) {
    const NodePtr node = nodes.find(after.id);
    if (!node || !node->is_directory()) continue;
    node->note_change_at(reply.asked_brick);
    if (is_late || after.attr.mode == 0) node->forget_attr(age_of_change(reply));
    else note_after(node, after, grant);
    outdate_answers(node, thread);
  }
}

namespace {

// Home lets nobody join a directory that is being removed: whether it is, shows when that has ended. `join`:
// Impl::join() or Impl::materialize().
template <class Join>
auto join_if_it_lives(Volume::Impl& volume, Join join, const NodePtr& dir, uint16_t ordinal, Patience& patience,
                      const Caller& caller) -> decltype((volume.*join)(dir, ordinal, caller)) {
  for (;;) {
    auto joined = (volume.*join)(dir, ordinal, caller);
    if (joined || joined.error().code != wire::kDirRemoved) return joined;
    if (auto lives = volume.revive(dir, dir->record().home, patience, caller); !lives) return fail(lives.error());
  }
}

// The directory has come to the brick with the request that was answered, and lies there in all that is above it.
void note_joined(Volume::Impl& volume, const NodePtr& dir, uint16_t ordinal, const wire::Reply& reply) {
  NodePtr at = dir;  // by names that may be old, and then lead in a circle
  for (size_t depth = 0; at && at != volume.root && depth < kAncestorsMax; ++depth, at = at->name().parent)
    if (at->record().backup == ordinal) volume.backup_copies->note_there(at->id());
  // Nobody had a name there before the set grew: what is known of the directory's names goes for this brick too.
  if (reply.header.flags & wire::kReplyFlagNewHere)
    dir->use_known_names([&](KnownNames& names) { names.grow(grant_of(reply)); });
  else volume.drop_kept(dir);  // its listing, by home's word of before
}

}  // namespace

Result<wire::Reply> Volume::Impl::call_dir(uint16_t ordinal, const NodePtr& dir, IfAbsent absent,
                                           const MakeDirRequest& make, const Caller& caller, wire::Reply* refusal) {
  Patience patience;
  std::vector<std::byte> brought;  // with the request: the directory, where the brick does not have it yet
  for (int tries = 0; tries < kRetriesMax;) {
    // A brick may hold a directory without being in its set (as backup, as a way to something below): the set comes
    // first, or nobody would ask this brick for the name.
    if (absent == IfAbsent::kMaterialize && !dir->record().set.has(ordinal)) {
      auto joined = join_if_it_lives(*this, &Impl::join, dir, ordinal, patience, caller);
      if (!joined) return fail(joined.error());
      brought = std::move(*joined);
      ++tries;
    }
    wire::DirRef ref = dir_ref(dir);
    // What only asks for a name does not depend on the copy's attributes: an older copy will do.
    if (absent == IfAbsent::kNoEntry) ref.change = 0;
    wire::Request request = make(ref);
    if (!brought.empty()) request.bring(brought);
    auto reply = call(ordinal, std::move(request), caller, refusal);
    if (reply && !brought.empty()) note_joined(*this, dir, ordinal, *reply);
    if (reply) return reply;
    int code = reply.error().code;
    // What has been in the way may concern a directory above it, or the brick does not know this: step by step then.
    if (!std::exchange(brought, {}).empty() && (code == wire::kDirRemoved || code == EOPNOTSUPP))
      code = wire::kDirAbsent;
    switch (code) {
      case wire::kDirAbsent: {
        if (absent == IfAbsent::kNoEntry) return fail(ENOENT);
        // Home has removed it, or forgotten it and gets it back.
        auto made = ordinal == dir->record().home
                        ? home_record(dir, caller).map([](const wire::DirRecord&) {})
                        : join_if_it_lives(*this, &Impl::materialize, dir, ordinal, patience, caller);
        if (!made) return fail(made.error());
        ++tries;
        break;
      }
      case wire::kDirBehind:
        if (auto done = refresh(dir, {ordinal}, caller); !done) return fail(done.error());
        ++tries;
        break;
      case wire::kDirRemoved:
        if (auto lives = revive(dir, ordinal, patience, caller); !lives) return fail(lives.error());
        break;
      case wire::kEpochOld:
        if (auto record = fetch_record(dir, caller); !record) return fail(record.error());
        return reply;
      default: return reply;
    }
  }
  return fail(EIO);
}

Result<wire::Reply> Volume::Impl::call_name(const NodePtr& dir, std::string_view name, IfAbsent absent,
                                            const MakeDirRequest& make, const Caller& caller, uint16_t* asked,
                                            wire::Reply* refusal) {
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    const uint16_t ordinal = hashed(dir, name);
    if (ordinal == 0) {  // an epoch that this map does not know
      if (auto newer = fetch_map(dir->record().home); !newer) return fail(newer.error());
      continue;
    }
    if (asked) *asked = ordinal;
    auto reply = call_dir(ordinal, dir, absent, make, caller, refusal);
    if (reply || reply.error().code != wire::kEpochOld) return reply;
  }
  return fail(EIO);
}

Result<wire::Reply> Volume::Impl::call_object(const NodePtr& node, const MakeObjectRequest& make, const Caller& caller,
                                              wire::Reply* refusal, std::span<std::byte> data_into, uint16_t* asked) {
  wire::Reply own_refusal;
  if (!refusal) refusal = &own_refusal;
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    const uint16_t ordinal = node->location().brick;
    if (asked) *asked = ordinal;
    auto reply = call(ordinal, make(object_ref(node)), caller, refusal, data_into);
    if (reply) return reply;
    switch (reply.error().code) {
      case wire::kStaleHandle:
      case wire::kDirAbsent:
      case wire::kStub:
        if (auto found = relocate(node, caller); !found) return fail(found.error());
        break;
      case wire::kMoved: {
        auto stub = refusal->body<wire::EntryBody>();
        const uint16_t there = stub ? ordinal_of(stub->link.brick) : uint16_t{0};
        if (there == 0) return fail(EIO);
        node->set_location({there, stub->link.handle});
        break;
      }
      case wire::kDirRemoved: return fail(ESTALE);
      case wire::kDirBehind:
        if (auto done = refresh(node, {ordinal}, caller); !done) return fail(done.error());
        break;
      default: return reply;
    }
  }
  return fail(ESTALE);
}

uint16_t Volume::Impl::hashed(const wire::DirRecord& dir, std::string_view name) const {
  const auto map = this->map();
  const Layout* layout = map->layout(dir.epoch);
  return layout ? layout->place(dir.id, name) : uint16_t{0};
}

uint16_t Volume::Impl::hashed(const NodePtr& dir, std::string_view name) const { return hashed(dir->record(), name); }

wire::DirRef Volume::Impl::dir_ref(const NodePtr& dir) const {
  const wire::DirRecord record = dir->record();
  return {record.id, record.change - record.grown, record.epoch, 0};
}

wire::ObjectRef Volume::Impl::object_ref(const NodePtr& node) const {
  wire::ObjectRef ref{};
  ref.id = node->id();
  if (!node->is_directory()) ref.handle = node->location().handle;
  return ref;
}

namespace {

std::vector<uint16_t> home_first(const wire::BrickSet& set, uint16_t home) {
  std::vector<uint16_t> ordinals{home};
  for (size_t at = 0; at < sizeof set.bits; at += sizeof(uint64_t)) {  // nearly all of them are zero
    uint64_t bits;
    std::memcpy(&bits, set.bits + at, sizeof bits);
    for (; bits != 0; bits &= bits - 1) {
      const auto ordinal = static_cast<uint16_t>(8 * at + static_cast<size_t>(std::countr_zero(bits)));
      if (ordinal != 0 && ordinal != home) ordinals.push_back(ordinal);
    }
  }
  return ordinals;
}

}  // namespace

std::vector<uint16_t> Volume::Impl::set_of(const NodePtr& dir) const {
  const wire::DirRecord record = dir->record();
  return home_first(record.set, record.home);
}

std::vector<uint16_t> Volume::Impl::holders_of(const wire::DirRecord& record, const Caller& caller) {
  wire::BrickSet holders = record.set;
  if (is_unclean(record.home))
    for (const uint16_t ordinal : present_ordinals(caller)) holders.add(ordinal);
  return home_first(holders, record.home);
}

Result<Entry> Volume::Impl::entry_from(const wire::EntryBody& body, const NodePtr& dir, std::string_view name,
                                       uint16_t ordinal, const Grant& grant) {
  if (body.kind != wire::EntryKind::kObject || body.object.id.is_none() || body.type == wire::ObjectType::kNone)
    return fail(EPROTO);
  Entry entry;
  entry.node = nodes.get(body.object.id, body.type);
  entry.attr = body.attr;
  entry.pinned = (body.attr.flags & wire::kAttrPinned) != 0;
  // A copy of a directory says nothing binding, and only its authority speaks of a name.
  const bool binding = body.type != wire::ObjectType::kDirectory || (body.dir.role & wire::kRoleHome);
  if (binding && !entry.pinned) entry.attr_grants.push_back(grant);
  if (entry.pinned) entry.owner_grant = grant;
  if (dir) entry.directory = dir->id();
  if (dir && grant.sequence != 0 && dir->record().epoch != 0 && grant.brick == hashed(dir, name))
    entry.name_grant = grant;
  if (entry.node->is_directory()) {
    entry.node->update_record(body.dir);
    if (body.dir.role & wire::kRoleHome && grant.sequence != 0)
      entry.node->note_attr({grant, body.attr, body.dir.subdirectories, body.dir.times_change});
    entry.node->set_location({entry.node->record().home, {}});
  } else {
    entry.node->set_location({ordinal, body.object.handle});
  }
  if (binding && !entry.pinned && (body.attr.flags & wire::kAttrNoXattrs)) entry.node->note_no_xattrs(grant);
  if (dir && entry.node != root) entry.node->set_name(dir, name);
  return entry;
}

Result<void> Volume::Impl::relocate(const NodePtr& node, const Caller& caller) {
  if (node == root) return fail(EIO);
  const Node::Name name = node->name();
  if (!name.parent) return fail(ESTALE);
  auto found = lookup(name.parent, name.name, caller);
  if (!found) return fail(found.error().code == ENOENT ? ESTALE : found.error().code);
  if (found->node != node) return fail(ESTALE);
  return found->lost ? fail(EIO) : Result<void>{};
}

}  // namespace voldfs::dht
