#include "dht/route/router.h"

#include <utility>

#include "dht/node/refs.h"

namespace voldfs::dht {

// Home lets no brick join a directory that is being removed. Whether it is removed shows when that has ended.
template <class Join>
auto Router::join_if_it_lives(const Join& join, const NodePtr& dir, Patience& patience, const Caller& caller)
    -> decltype(join()) {
  for (;;) {
    auto joined = join();
    if (joined || joined.error().code != wire::kDirRemoved) return joined;
    if (auto lives = directories_.revive(dir, dir->record().home, patience, caller); !lives) return fail(lives.error());
  }
}

Result<wire::Reply> Router::call_name(const NodePtr& dir, std::string_view name, IfAbsent absent,
                                      const MakeDirRequest& make, const Caller& caller, SubvolumeId* asked,
                                      wire::Reply* refusal) {
  wire::Reply own_refusal;
  if (!refusal) refusal = &own_refusal;
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    const wire::DirRecord record = dir->record();
    const SubvolumeId ordinal = topology_.hashed(record, name);
    if (ordinal == 0) {  // an epoch that this map does not know
      if (auto newer = topology_.fetch_map(record.home); !newer) return fail(newer.error());
      continue;
    }
    if (asked) *asked = ordinal;
    auto reply = call_dir(ordinal, dir, absent, make, caller, refusal, record.epoch);
    if (!reply && reply.error().code == wire::kEpochOld) continue;
    // A brick that is not a member does not hear of a flip.
    const wire::ReplyHeader& header = (reply ? *reply : *refusal).header;
    const bool has_only_looked =
        reply ? header.op == static_cast<uint16_t>(wire::Op::kLookup) : reply.error().code == ENOENT;
    if (!has_only_looked || (record.set.has(ordinal) && header.status != wire::kDirAbsent)) return reply;
    const auto flipped = has_flipped(dir, record.epoch, header.map_version, caller);
    if (!flipped) return fail(flipped.error());
    if (!*flipped) return reply;
  }
  return fail(EIO);
}

// `map_version`: of the brick that has answered. Home recalls its grant before any name changes in a new layout.
Result<bool> Router::has_flipped(const NodePtr& dir, uint32_t epoch, uint64_t map_version, const Caller& caller) {
  const auto map = topology_.map();
  const bool may_have = map_version > map->version || (map->task && epoch < map->newest_layout().epoch());
  if (may_have && !directories_.is_record_current(dir))
    if (auto record = directories_.fetch_record(dir, caller); !record) return fail(record.error());
  return dir->record().epoch > std::max(epoch, uint32_t{1});
}

Result<wire::Reply> Router::call_dir(SubvolumeId ordinal, const NodePtr& dir, IfAbsent absent,
                                     const MakeDirRequest& make, const Caller& caller, wire::Reply* refusal,
                                     uint32_t epoch) {
  const auto answer_for_gone = [&]() -> Result<wire::Reply> {
    if (epoch == wire::kAnyEpoch) return fail(absent == IfAbsent::kNoEntry ? ENOENT : int{wire::kStaleHandle});
    const auto record = directories_.fetch_record(dir, caller);  // The directory has flipped.
    return fail(record ? Error(wire::kEpochOld) : record.error());
  };
  if (topology_.is_gone(ordinal)) return answer_for_gone();
  // The mount may learn of the brick's removal only while it brings the directory there.
  const auto not_brought = [&](Error error) { return topology_.is_gone(ordinal) ? answer_for_gone() : fail(error); };
  wire::Reply own_refusal;
  if (!refusal) refusal = &own_refusal;
  const auto join = [&] { return directories_.join(dir, ordinal, caller); };
  const auto materialize = [&] { return directories_.materialize(dir, ordinal, caller); };
  Patience patience;
  std::vector<std::byte> brought;  // the directory, which travels with the request if the brick does not have it yet
  for (int tries = 0; tries < kRetriesMax;) {
    // A brick may hold a directory without being in its set: as its backup, or on the path to something below. It must
    // join the set first, or nobody would ask it for the name.
    if (absent == IfAbsent::kMaterialize && !dir->record().set.has(ordinal)) {
      auto joined = join_if_it_lives(join, dir, patience, caller);
      if (!joined) return not_brought(joined.error());
      brought = std::move(*joined);
      ++tries;
    }
    wire::DirRef ref = dir_ref(dir);
    ref.epoch = epoch;
    if (absent == IfAbsent::kNoEntry) ref.change = 0;  // it does not depend on the copy's attributes
    wire::Request request = make(ref);
    if (!brought.empty()) request.bring(brought);
    auto reply = rpc_.call(ordinal, std::move(request), caller, refusal);
    if (reply && !brought.empty()) directories_.note_joined(dir, ordinal, *reply);
    if (reply) return reply;

    int code = reply.error().code;
    // The obstacle may be a directory further up, or the brick cannot take directories along. Then go step by step.
    if (!std::exchange(brought, {}).empty() && (code == wire::kDirRemoved || code == EOPNOTSUPP))
      code = wire::kDirAbsent;
    switch (code) {
      case wire::kDirAbsent: {
        if (absent == IfAbsent::kNoEntry) return fail(ENOENT);
        if (topology_.is_gone(ordinal)) return answer_for_gone();
        // Home has removed the directory, or has lost it and gets it back.
        auto made = ordinal == dir->record().home
                        ? directories_.home_record(dir, caller).map([](const wire::DirRecord&) {})
                        : join_if_it_lives(materialize, dir, patience, caller);
        if (!made) return not_brought(made.error());
        ++tries;
        break;
      }
      case wire::kDirBehind:
        if (auto done = directories_.refresh(dir, {ordinal}, caller); !done) return fail(done.error());
        ++tries;
        break;
      case wire::kDirRemoved:
        if (auto lives = directories_.revive(dir, ordinal, patience, caller); !lives) return fail(lives.error());
        break;
      case wire::kEpochOld:
        if (auto learned = directories_.learn_epoch(dir, ordinal, *refusal, caller); !learned)
          return fail(learned.error());
        return reply;
      default: return reply;
    }
  }
  return fail(EIO);
}

}  // namespace voldfs::dht
