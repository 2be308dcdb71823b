#include "dht/snapshot/reader.h"

#include <algorithm>
#include <set>
#include <utility>

#include "brick/base/disk/xattr_names.h"
#include "brick/wire/steps.h"
#include "dht/cache/merged_attr.h"

namespace voldfs::dht {
namespace {

// Makes requests wait for a brick during a restart or a failover, but fail during a longer outage.
Caller with_outage_timeout(const Caller& caller) { return caller.only_if_up ? caller : unless_down(caller); }

wire::SnapshotReadBody query_about(wire::SnapshotQuery query, const SnapshotObject& object, uint64_t offset = 0) {
  return {.query = query, .offset = offset, .dir = object.is_directory() ? Id{} : object.dir, .object = object.ref};
}

std::string_view name_in_query(const SnapshotObject& object) {
  return object.is_directory() ? std::string_view() : object.name;
}

// Use this for an object that is known to exist in the snapshot, where ENOENT means that its data has been lost.
Error eio_if_absent(Error error) { return error.code == ENOENT ? Error(EIO) : error; }

Result<wire::SnapshotEntry> stat_in_reply(const wire::Reply& reply) {
  auto entry = reply.body<wire::SnapshotEntry>();
  if (entry && entry->status != 0) return fail(static_cast<int>(entry->status));
  return entry;
}

// Returns the brick whose copy is the most recent home of the directory, or 0 if no copy is a home.
SubvolumeId home_among_copies(const auto& copies) {
  std::pair<uint32_t, SubvolumeId> best{};
  for (const auto& [brick, copy] : copies)
    if (copy && (copy->dir.role & wire::kRoleHome)) best = std::max(best, {copy->dir.home_generation, brick});
  return best.second;
}

Result<Layout> layout_at_snapshot(Topology& topology, const SnapshotObject& dir) {
  if (!dir.is_directory()) return fail(ENOTDIR);
  if (!topology.map()->layout(dir.record.epoch))
    if (const auto newer = topology.fetch_map(dir.brick); !newer) return fail(newer.error());
  const auto map = topology.map();
  const Layout* const layout = map->layout(dir.record.epoch);
  if (!layout) return fail(EIO);
  return *layout;
}

}  // namespace

Result<SnapshotList> SnapshotReader::list_snapshots(Topology& topology, Rpc& rpc, const Caller& caller) {
  const auto make = [](SubvolumeId) {
    return wire::Request(wire::Op::kSnapshotRead, wire::SnapshotReadBody{.query = wire::SnapshotQuery::kList});
  };
  const std::vector<Answer> answers = rpc.ask(topology.all_ordinals(), make, with_outage_timeout(caller));
  // The lists are usually identical, so each distinct text is parsed only once.
  std::set<std::string_view> texts;
  for (const Answer& answer : answers)
    if (answer.status) texts.emplace(reinterpret_cast<const char*>(answer.reply.data.data()), answer.reply.data.size());
  if (texts.empty()) return fail(EIO);
  SnapshotList merged;
  for (const std::string_view text : texts) {
    const auto list = SnapshotList::parse(text);
    if (!list) return fail(EIO);
    merged.merge(*list);
  }
  return merged;
}

SnapshotReader::SnapshotReader(Topology& topology, Rpc& rpc, const SnapshotList& list, Snapshot snapshot,
                               QueryChannel* channel)
    : topology_(topology),
      rpc_(rpc),
      snapshot_(std::move(snapshot)),
      is_broken_(list.is_broken(snapshot_.number)),
      channel_(channel) {}

Result<void> SnapshotReader::for_all(size_t count, const LoopBody& body) const {
  if (channel_ != nullptr) return channel_->for_all(count, body);
  for (size_t index = 0; index < count; ++index)
    if (auto done = body(index); !done) return done;
  return {};
}

std::vector<SubvolumeId> SnapshotReader::bricks() const {
  // The snapshot may include bricks that this client's volume map does not have yet.
  topology_.discover(snapshot_.last_ordinal);
  std::vector<SubvolumeId> ordinals = topology_.all_ordinals();
  std::erase_if(ordinals, [this](SubvolumeId ordinal) { return ordinal > snapshot_.last_ordinal; });
  return ordinals;
}

Error SnapshotReader::translate_error(Error error, const Caller& caller) const {
  // A brick that has not learned of the snapshot yet also returns ESTALE.
  if (error.code == ESTALE) {
    const auto all = list_snapshots(topology_, rpc_, caller);
    return all && all->is_deleted(snapshot_.number) ? error : Error(EIO);
  }
  return error.is_errno() && error.code != EHOSTDOWN ? error : Error(EIO);
}

Result<wire::Reply> SnapshotReader::ask(SubvolumeId brick, wire::SnapshotReadBody body, std::string_view name,
                                        const Caller& caller, std::span<const std::byte> data,
                                        std::span<std::byte> data_into) const {
  if (is_broken_) return fail(EIO);
  body.snapshot = snapshot_.number;
  auto reply = channel_ != nullptr ? channel_->ask(brick, body, name, data)
                                   : rpc_.call(brick, wire::Request(wire::Op::kSnapshotRead, body, name, {}, data),
                                               with_outage_timeout(caller), nullptr, data_into);
  if (!reply) return fail(translate_error(reply.error(), caller));
  if (channel_ != nullptr && reply->data.size() <= data_into.size()) std::ranges::copy(reply->data, data_into.begin());
  return reply;
}

std::vector<Answer> SnapshotReader::ask_each(const std::vector<SubvolumeId>& ordinals, wire::SnapshotReadBody body,
                                             std::string_view name, const Caller& caller) const {
  if (channel_ != nullptr) {
    std::vector<Answer> answers(ordinals.size());
    // The loop cannot fail, because each answer has its own status.
    static_cast<void>(for_all(ordinals.size(), [&](size_t index) {
      auto reply = ask(ordinals[index], body, name, caller);
      answers[index] =
          reply ? Answer{ordinals[index], {}, std::move(*reply)} : Answer{ordinals[index], fail(reply.error()), {}};
      return Result<void>();
    }));
    return answers;
  }
  body.snapshot = snapshot_.number;
  const auto make = [&](SubvolumeId) { return wire::Request(wire::Op::kSnapshotRead, body, name); };
  std::vector<Answer> answers = rpc_.ask(ordinals, make, with_outage_timeout(caller));
  for (Answer& answer : answers) {
    if (is_broken_) answer.status = fail(EIO);
    else if (!answer.status) answer.status = fail(translate_error(answer.status.error(), caller));
  }
  return answers;
}

// A brick is added to the directory's member set before it stores its first entry.
bool SnapshotReader::is_member(const wire::DirRecord& record, SubvolumeId brick) const {
  return brick <= snapshot_.last_ordinal && (record.epoch == 0 || brick == record.home || record.set.has(brick));
}

void SnapshotReader::fetch_copies(const Id& id, std::vector<SubvolumeId> ordinals, Copies& copies,
                                  const Caller& caller) const {
  std::erase_if(ordinals, [&](SubvolumeId ordinal) { return copies.contains(ordinal); });
  if (ordinals.empty()) return;
  for (const Answer& answer : ask_each(ordinals, {.query = wire::SnapshotQuery::kStat, .object = {id, {}}}, {}, caller))
    copies.emplace(answer.ordinal, answer.status ? stat_in_reply(answer.reply) : fail(answer.status.error()));
}

// All bricks are asked only if `copies` does not contain the home yet.
Result<SnapshotObject> SnapshotReader::merge_directory(const Id& id, Copies copies, bool has_name,
                                                       const Caller& caller) const {
  if (home_among_copies(copies) == 0) fetch_copies(id, bricks(), copies, caller);
  SubvolumeId home = 0;
  std::vector<SubvolumeId> members;
  // Repeat until the home is stable, because a member may turn out to be a more recent home.
  while (home != home_among_copies(copies)) {
    home = home_among_copies(copies);
    members = bricks();
    std::erase_if(members, [&](SubvolumeId brick) { return brick == home || !copies.at(home)->dir.set.has(brick); });
    fetch_copies(id, members, copies, caller);
  }
  if (home == 0) {
    // A stale copy can outlive both its directory and the brick that was its home. A missing home therefore means data
    // loss only if an entry refers to the directory.
    for (const auto& [brick, copy] : copies) {
      if (!copy && copy.error().code != ENOENT) return fail(copy.error());
      if (copy && has_name && topology_.is_gone(copy->dir.home)) return fail(EIO);
    }
    return fail(ENOENT);
  }

  const wire::SnapshotEntry& at_home = *copies.at(home);
  SnapshotObject dir{.type = wire::ObjectType::kDirectory,
                     .ref = {id, {}},
                     .brick = home,
                     .dir = at_home.dir.parent,
                     .record = at_home.dir};
  MergedAttr merged(at_home.attr, at_home.dir.subdirectories, at_home.dir.times_change);
  for (const SubvolumeId member : members) {
    const auto& copy = copies.at(member);
    if (copy) merged.add({{}, copy->attr, copy->dir.subdirectories, copy->dir.times_change});
    else if (copy.error().code != ENOENT) dir.is_partial = true;
  }
  dir.attr = merged.attr();
  return dir;
}

Result<SnapshotObject> SnapshotReader::directory(const Id& id, const Caller& caller) const {
  return merge_directory(id, {}, /*has_name=*/id == kRootId, caller);
}

Result<void> SnapshotReader::look_up_at(SubvolumeId brick, const Id& dir, std::span<SnapshotName* const> names,
                                        const Caller& caller) const {
  const size_t batches = (names.size() + wire::kSnapshotLookupsMax - 1) / wire::kSnapshotLookupsMax;
  return for_all(batches, [&](size_t index) -> Result<void> {
    const auto rest = names.subspan(index * wire::kSnapshotLookupsMax);
    const auto batch = rest.first(std::min<size_t>(rest.size(), wire::kSnapshotLookupsMax));
    std::vector<std::byte> texts;
    for (const SnapshotName* each : batch) wire::append_text(texts, each->name);
    const auto reply = ask(brick, {.query = wire::SnapshotQuery::kLookup, .dir = dir}, {}, caller, texts);
    if (!reply) return reply.error().code == ENOENT ? Result<void>() : fail(reply.error());
    const auto entries = wire::parse_array<wire::SnapshotEntry>(reply->data);
    if (!entries || entries->size() != batch.size()) return fail(EPROTO);
    for (size_t i = 0; i < batch.size(); ++i) {
      if ((*entries)[i].status == ENOENT) continue;
      batch[i]->authority = brick;
      batch[i]->entry = (*entries)[i];
    }
    return {};
  });
}

Result<std::vector<SnapshotName>> SnapshotReader::resolve(const SnapshotObject& dir, std::span<const std::string> names,
                                                          const Caller& caller) const {
  const auto layout = layout_at_snapshot(topology_, dir);
  if (!layout) return fail(layout.error());
  std::vector<SnapshotName> found;
  found.reserve(names.size());
  for (const std::string& name : names) found.push_back({name, layout->place(dir.id(), name), {.status = ENOENT}});
  std::map<SubvolumeId, std::vector<SnapshotName*>> by_authority;
  for (SnapshotName& each : found)
    if (is_member(dir.record, each.authority)) by_authority[each.authority].push_back(&each);
  const auto all_asked = for_all(by_authority.size(), [&](size_t index) {
    const auto& [brick, its_names] = *std::next(by_authority.begin(), static_cast<ptrdiff_t>(index));
    return look_up_at(brick, dir.id(), its_names, caller);
  });
  if (!all_asked) return fail(all_asked.error());
  if (dir.record.epoch != 0) return found;

  // In a directory that was adopted from existing data (epoch 0), a name may be on any brick.
  for (const SubvolumeId brick : bricks()) {
    std::vector<SnapshotName*> missing;
    for (SnapshotName& each : found)
      if (each.entry.status == ENOENT && each.authority != brick) missing.push_back(&each);
    if (const auto asked = look_up_at(brick, dir.id(), missing, caller); !asked) return fail(asked.error());
  }
  return found;
}

Result<SnapshotObject> SnapshotReader::follow(const SnapshotObject& dir, const SnapshotName& name,
                                              const Caller& caller) const {
  const wire::SnapshotEntry& entry = name.entry;
  if (entry.status != 0) return fail(static_cast<int>(entry.status));
  const bool is_stub = entry.kind == wire::EntryKind::kStub;
  topology_.discover(snapshot_.last_ordinal);
  const SubvolumeId brick = is_stub ? topology_.ordinal_of(entry.brick) : name.authority;
  if (entry.type == wire::ObjectType::kDirectory) {
    Copies copies;
    if (!is_stub) copies.emplace(brick, entry);
    else if (brick != 0) fetch_copies(entry.object.id, {brick}, copies, caller);
    auto found = merge_directory(entry.object.id, std::move(copies), /*has_name=*/true, caller);
    if (found) found->dir = dir.id(), found->name = name.name;
    return found;
  }
  SnapshotObject file{entry.type, entry.object, brick, dir.id(), name.name, entry.attr};
  if (!is_stub) return file;
  const auto behind =
      ask(brick, query_about(wire::SnapshotQuery::kStat, file), file.name, caller).and_then(stat_in_reply);
  if (!behind) return fail(behind.error());
  file.attr = behind->attr;
  return file;
}

Result<SnapshotObject> SnapshotReader::lookup(const SnapshotObject& dir, std::string_view name,
                                              const Caller& caller) const {
  if (const auto good = wire::check_name(name); !good) return fail(good.error());
  const std::string wanted(name);
  const auto found = resolve(dir, {&wanted, 1}, caller);
  if (!found) return fail(found.error());
  return follow(dir, found->front(), caller);
}

Result<SnapshotCandidates> SnapshotReader::candidates(const SnapshotObject& dir, std::string_view after,
                                                      const Caller& caller) const {
  const auto layout = layout_at_snapshot(topology_, dir);
  if (!layout) return fail(layout.error());
  // A brick never leaves a directory's member set. The layout distinguishes a brick that was removed before the
  // snapshot, which has no names, from one whose names are needed.
  std::vector<SubvolumeId> authorities = dir.record.epoch == 0 ? bricks() : std::vector<SubvolumeId>();
  for (const Target& target : layout->targets())
    if (target.weight != 0 && is_member(dir.record, target.ordinal)) authorities.push_back(target.ordinal);

  SnapshotCandidates page;
  std::set<std::string> all;
  for (const Answer& answer :
       ask_each(authorities, {.query = wire::SnapshotQuery::kNames, .dir = dir.id()}, after, caller)) {
    if (!answer.status && answer.status.error().code == ENOENT && answer.ordinal != dir.brick) continue;
    if (!answer.status) return fail(eio_if_absent(answer.status.error()));
    const auto part = answer.reply.body<wire::SnapshotPage>();
    const std::vector<std::string_view> names = wire::split_texts(answer.reply.data);
    if (!part || (part->has_more && (names.empty() || names.back() <= after))) return fail(EPROTO);
    // The merged page can extend only as far as every brick has listed its names.
    if (part->has_more && (page.next.empty() || names.back() < page.next)) page.next = names.back();
    for (const std::string_view name : names) {
      if (name <= after) return fail(EPROTO);
      all.emplace(name);
    }
  }
  page.names.assign(all.begin(), page.next.empty() ? all.end() : all.upper_bound(page.next));
  return page;
}

Result<SnapshotListing> SnapshotReader::list(const SnapshotObject& dir, std::string_view after,
                                             const Caller& caller) const {
  const auto page = candidates(dir, after, caller);
  auto found = page ? resolve(dir, page->names, caller) : fail(page.error());
  if (!found) return fail(found.error());
  std::erase_if(*found, [](const SnapshotName& each) { return each.entry.status == ENOENT; });
  return SnapshotListing{std::move(*found), page->next};
}

Result<SnapshotXattrs> SnapshotReader::xattrs(const SnapshotObject& object, const Caller& caller) const {
  SnapshotXattrs all;
  if (object.attr.flags & wire::kAttrNoXattrs) return all;
  const auto reply = ask(object.brick, query_about(wire::SnapshotQuery::kStat, object), name_in_query(object), caller);
  if (!reply) return fail(eio_if_absent(reply.error()));
  const auto parsed = wire::parse_xattrs(reply->data);
  if (!parsed) return fail(parsed.error());
  for (const wire::XattrView& each : *parsed)
    if (!store::is_internal_xattr(each.name)) all[std::string(each.name)].assign(each.value.begin(), each.value.end());
  return all;
}

Result<std::string> SnapshotReader::readlink(const SnapshotObject& link, const Caller& caller) const {
  if (link.type != wire::ObjectType::kSymlink) return fail(EINVAL);
  const auto reply = ask(link.brick, query_about(wire::SnapshotQuery::kStat, link), link.name, caller);
  if (!reply) return fail(eio_if_absent(reply.error()));
  return reply->name2;
}

Result<size_t> SnapshotReader::read(const SnapshotObject& file, uint64_t offset, std::span<std::byte> into,
                                    const Caller& caller) const {
  const size_t size = offset < file.attr.size ? std::min<uint64_t>(into.size(), file.attr.size - offset) : 0;
  for (size_t done = 0; done < size;) {
    wire::SnapshotReadBody body = query_about(wire::SnapshotQuery::kRead, file, offset + done);
    body.size = static_cast<uint32_t>(std::min<size_t>(size - done, wire::kDataMax));
    const auto reply = ask(file.brick, body, file.name, caller, {}, into.subspan(done, body.size));
    if (!reply) return fail(eio_if_absent(reply.error()));
    if (reply->data.size() != body.size) return fail(EIO);
    done += body.size;
  }
  return size;
}

Result<uint64_t> SnapshotReader::next_data(const SnapshotObject& file, uint64_t offset, const Caller& caller) const {
  if (offset >= file.attr.size) return file.attr.size;
  const auto reply = ask(file.brick, query_about(wire::SnapshotQuery::kNextData, file, offset), file.name, caller);
  if (!reply) return fail(eio_if_absent(reply.error()));
  const auto next = reply->body<wire::OffsetReply>();
  if (!next) return fail(next.error());
  return std::clamp(next->offset, offset, file.attr.size);
}

}  // namespace voldfs::dht
