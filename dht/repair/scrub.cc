#include <functional>
#include <tuple>

#include <spdlog/spdlog.h>

#include "dht/names/adoption.h"
#include "dht/names/ancestry.h"
#include "dht/util/by_id.h"
#include "dht/repair/housework.h"
#include "dht/route/lost_home.h"
#include "dht/names/name_wait.h"
#include "dht/names/object_path.h"

// A host that loses its power loses the last seconds of what its brick has done, while the other bricks keep theirs. So
// what was done on several bricks is half undone, and is restored here from what the others have. Every step may be
// done twice, for a scrub that is cut begins anew.
namespace voldfs::dht {

namespace {

constexpr size_t kNamelessMax = 65'536;  // looked at twice in one scrub; the rest by the next one

bool is_file(const wire::EntryBody& entry) {
  return entry.kind == wire::EntryKind::kObject && entry.type != wire::ObjectType::kDirectory;
}

bool is_older(const wire::Attr& one, const wire::Attr& other) {
  return std::tie(one.ctime, one.ctime_ns) < std::tie(other.ctime, other.ctime_ns);
}

// The name as it is when nobody is changing it.
Result<Resolved> resolve_at_rest(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller) {
  Patience patience;
  for (;;) {
    auto found = resolve(ns, dir, name, caller);
    if (!found || (!found->marked && found->pending.is_none())) return found;
    if (auto waited = wait_for_name(ns, dir, name, patience, caller); !waited) return fail(waited.error());
  }
}

Result<bool> leads_to(const Namespace& ns, const NodePtr& dir, std::string_view name, const Id& object,
                      const Caller& caller) {
  const auto found = resolve(ns, dir, name, caller);
  if (!found && found.error().code != ENOENT) return fail(found.error());
  return found && found->object.id == object;
}

// Where a directory's home believes that it is.
struct Place {
  NodePtr parent;  // null: it is gone
  std::string name;
  bool is_name = false;  // it leads to the directory
};

Result<Place> place_at_home(const Namespace& ns, const Resolved& found, const Caller& caller) {
  const wire::DirRef ref = by_id(found.object.id);
  auto told = ns.rpc.call(found.brick, wire::Request(wire::Op::kDirExport, ref), caller);
  const auto home = told ? told->body<wire::EntryBody>() : fail(told.error());
  if (!home) return fail(home.error());
  auto parent = ns.directories.find(home->dir.parent, caller);
  if (!parent && parent.error().code != ENOENT) return fail(parent.error());
  Place place{parent ? *parent : nullptr, told->name, false};
  if (!place.parent || place.name.empty()) return place;
  auto leads = leads_to(ns, place.parent, place.name, found.object.id, caller);
  if (!leads) return fail(leads.error());
  place.is_name = *leads;
  return place;
}

// A directory has one name: it leaves the one that its home has come back to, as at a rename's end.
Result<void> move_again(const Namespace& ns, const Place& from, const NodePtr& dir, std::string_view name,
                        const Resolved& found, const Caller& caller) {
  const Id txn = Id::random();
  if (from.is_name && ns.topology.hashed(from.parent, from.name) == found.brick) {
    const wire::MarkBody mark{by_id(from.parent->id()), txn, ns.topology.brick_id(found.authority), found.object.id};
    auto marked = ns.rpc.call(found.brick, wire::Request(wire::Op::kTxnMark, mark, from.name), caller);
    if (!marked) return fail(marked.error());
  }
  auto moved = ns.directories.move_directory(found.object.id, dir, name, txn, caller);
  spdlog::info("directory_moved_again dir={} parent={} name=\"{}\" error={}", found.object.id.hex(), dir->id().hex(),
               name, moved ? 0 : moved.error().code);
  return moved;
}

// What no disk will ever read, say, is passed over for good; this is not.
bool may_pass(int code) {
  switch (code) {
    case ENOSPC:
    case EDQUOT:
    case EROFS:
    case ENOMEM:
    case ENFILE:
    case EMFILE:
    case EAGAIN:
    case EBUSY:
    case ETIMEDOUT:
    case wire::kUnsettled: return true;
    default: return false;
  }
}

// Of a directory whose own name is another's by now, or not known.
std::string name_beside(std::string_view name, const Id& id) {
  const std::string lost = "lost-" + id.hex().substr(0, 8);
  return name.empty() ? lost : std::string(name.substr(0, wire::kNameMax - lost.size() - 1)) + '.' + lost;
}

}  // namespace

// --- Directories --------------------------------------------------------------------------------------------

// This brick is its home, and has forgotten it. Somebody may have made another directory of the name since, before he
// could see this one: then it gets a name beside that, for what is in it is led to by nothing else.
Result<void> Housework::make_home_again(const NodePtr& dir, bool has_names) {
  auto lost = find_lost_home(ns_.directories, own_, dir->id(), caller_);
  if (!lost) return fail(lost.error());
  auto made = lost->name.empty() ? fail(EEXIST) : dht::make_home_again(ns_.directories, own_, *lost, caller_);
  if (!made && made.error().code == EEXIST && !lost->name.empty()) {
    // A lookup has an empty directory give way that was made there by hand.
    const auto parent = ns_.directories.find(lost->body.dir.parent, caller_);
    const auto is_back = parent ? leads_to(ns_, *parent, lost->name, dir->id(), caller_) : fail(parent.error());
    if (!is_back) return fail(is_back.error());
    if (*is_back) return {};
  }
  const bool is_taken = !made && (made.error().code == EEXIST || made.error().code == wire::kLeaving);
  if (!is_taken || !has_names) return is_taken ? fail(ENOENT) : made;
  lost->name = name_beside(lost->name, dir->id());
  return dht::make_home_again(ns_.directories, own_, *lost, caller_);
}

// The set at home may lack who joined it last, and its counter be behind what copies of the directory have. Of another
// brick's directory it is the copy here that may be missing.
Result<void> Housework::mend_home(uint16_t ordinal, const NodePtr& dir, const wire::EntryBody& copy) {
  if ((copy.dir.role & wire::kRoleHome) && copy.dir.backup == own_) return complete_backup(dir, copy);
  if (copy.dir.home != own_) return {};
  const bool is_member = copy.dir.role & wire::kRoleMember;
  const wire::SetGrowBody grow{dir->id(), is_member ? ordinal : own_, 0, 0, copy.dir.change};
  const auto send = [&] {
    const auto make = [&](const wire::DirRef&) { return wire::Request(wire::Op::kSetGrow, grow); };
    return ns_.router.call_dir(own_, dir, IfAbsent::kNoEntry, make, caller_);
  };
  auto grown = send();
  if (!grown && is_gone(grown.error()) && copy.dir.role != wire::kRoleSkeleton) {
    auto made = make_home_again(dir, is_member);
    if (!made && !is_gone(made.error())) return made;
    if (made) grown = send();
  }
  if (!grown) return is_gone(grown.error()) ? Result<void>{} : fail(grown.error());
  const auto home = grown->body<wire::EntryBody>();
  if (!home) return fail(home.error());
  dir->update_record(home->dir);
  const auto behind =
      home->dir.change > copy.dir.change ? ns_.directories.refresh(dir, {ordinal}, caller_) : Result<void>{};
  return behind || is_gone(behind.error()) ? Result<void>{} : behind;
}

// --- Names --------------------------------------------------------------------------------------------------

// A name of this brick for which another one has a file. Where it is missing here, a lookup leads to that file again
// (SearchFor::kLost). Where it leads to another one, that may be what the file had replaced, come back: then it is the
// older one, and nobody has touched it since. The transaction says that the file did get the name, and not long ago.
// Where both hosts went down it is forgotten: then it is enough that the file has no other name, or it would be led to
// by none. One that was there before voldfs may have been hidden by the other all along.
Result<void> Housework::lead_to_again(uint16_t ordinal, const NodePtr& dir, const wire::DirentHeader& entry,
                                      std::string_view name) {
  if (entry.kind != wire::EntryKind::kObject || ns_.topology.hashed(dir, name) != own_) return {};
  auto found = resolve(ns_, dir, name, caller_);
  if (!found) return found.error().code == ENOENT ? Result<void>{} : fail(found.error());
  const bool is_another = found->object.id != entry.id && !found->is_directory() && !found->marked;
  if (!is_another || entry.type == wire::ObjectType::kDirectory || !found->pending.is_none()) return {};
  const auto claims = entry_at(ns_, ordinal, dir->id(), name, caller_);
  if (!claims) return is_gone(claims.error()) ? Result<void>{} : fail(claims.error());
  if (!is_file(*claims) || claims->leaving) return {};
  const bool would_be_lost = !claims->object.id.is_adopted() && claims->attr.nlink == 1;
  if (claims->link.txn.is_none() && !would_be_lost) return {};
  const auto have = found->stub ? object_behind(ns_, dir, name, *found, caller_) : found->body;
  if (!have && have.error().code != ESTALE) return fail(have.error());
  if (have && !is_older(have->attr, claims->attr)) return {};
  if (auto parked = park_here(own_, dir, name, found->object.id, "what has replaced it is on another brick"); !parked)
    return parked;
  found = resolve(ns_, dir, name, caller_);
  return found || found.error().code == ENOENT ? Result<void>{} : fail(found.error());
}

// The stub leads to a file. If that is here, and has lost the name, it gets it as a link: where it was renamed it has
// its old name again, and that may have been used since. Another brick has forgotten nothing: if the file does not have
// the name there, it is the stub that has come back.
Result<void> Housework::mend_file_stub(const NodePtr& dir, std::string_view name, const Resolved& found) {
  auto there = entry_at(ns_, found.brick, dir->id(), name, caller_);
  if (!there && !is_gone(there.error())) return fail(there.error());
  if (there && is_file(*there) && there->object.id == found.object.id) return {};
  const IfAbsent absent = found.brick == own_ ? IfAbsent::kMaterialize : IfAbsent::kNoEntry;
  wire::SettleBody settle{};
  settle.object = found.object, settle.to_dir = dir->id();
  const auto send = [&](wire::Reply& refusal) {
    const auto make = [&](const wire::DirRef&) { return wire::Request(wire::Op::kSettle, settle, "", name); };
    return ns_.router.call_dir(found.brick, dir, absent, make, caller_, &refusal);
  };
  wire::Reply refusal;
  auto named = send(refusal);
  if (!named && named.error().code == wire::kOtherId) {
    const auto met = refusal.body<wire::EntryBody>();
    if (!met) return fail(met.error());
    const auto still = leads_to(ns_, dir, name, found.object.id, caller_);  // so that nothing leads to that one
    if (!still || !*still) return still ? Result<void>{} : fail(still.error());
    if (auto parked = ns_.directories.park(found.brick, dir, name, *met, caller_); !parked) return parked;
    named = send(refusal);
  }
  const int code = named ? 0 : named.error().code;
  spdlog::info("name_given_again brick={} dir={} name=\"{}\" object={} error={}", found.brick, dir->id().hex(), name,
               found.object.id.hex(), code);
  const bool is_lost = !named && (is_gone(named.error()) || code == wire::kStaleHandle || code == ESTALE);
  if (is_lost && keeps_lost_names_ && found.brick == own_ && !(there && is_file(*there))) return {};
  if (is_lost && ns_.topology.map()->task) {  // or a mover has just taken it elsewhere
    const auto now = resolve(ns_, dir, name, caller_);
    if (!now) return now.error().code == ENOENT ? Result<void>{} : fail(now.error());
    if (now->brick != found.brick || now->authority != found.authority) return {};
  }
  if (is_lost) return park_here(found.authority, dir, name, found.object.id, "no file of that name is where it leads");
  if (!named || found.brick != own_) return named ? Result<void>{} : fail(named.error());
  const auto still = leads_to(ns_, dir, name, found.object.id, caller_);
  if (!still || *still) return still ? Result<void>{} : fail(still.error());
  return remove_object(ns_, own_, dir, name, found.object, {}, caller_);  // removed meanwhile
}

Result<void> Housework::mend_directory_stub(const NodePtr& dir, std::string_view name, const Resolved& found) {
  if (keeps_lost_names_ && found.brick == own_) {  // a mere backup has no name, and home is made again under this one
    const auto home = object_behind(ns_, dir, name, found, caller_);
    if (!home && home.error().code != ESTALE) return fail(home.error());
  }
  auto place = place_at_home(ns_, found, caller_);
  // Home may have forgotten it, or that it was renamed: then its own scrub comes here.
  const bool may_have_forgotten = found.brick != own_ && ns_.topology.is_unclean(found.brick);
  if (!place && place.error().code == wire::kDirAbsent && may_have_forgotten) return {};
  if (!place && is_gone(place.error()))
    return park_here(found.authority, dir, name, found.object.id, "a stub that leads to nothing");
  if (!place) return fail(place.error());
  if (place->parent == dir && place->name == name) return {};
  if (found.brick != own_) {
    if (!place->is_name || may_have_forgotten) return {};  // otherwise home knows better
    return park_here(own_, dir, name, found.object.id, "the directory has been renamed");
  }
  if (place->parent == dir) return move_again(ns_, *place, dir, name, found, caller_);
  TreeLock lock(ns_, caller_);
  if (auto held = lock.acquire(); !held) return held;
  auto apart = check_not_below(ns_, found.object.id, dir, caller_);
  if (!apart && apart.error().code == EINVAL)  // somebody has moved its new parent into it
    return park_here(found.authority, dir, name, found.object.id, "the directory would lie below itself");
  if (apart) apart = lock.check_fresh();
  return apart ? move_again(ns_, *place, dir, name, found, caller_) : apart;
}

// A stub that has to do with this brick, for it lies here or leads here.
Result<void> Housework::mend_stub(uint16_t ordinal, const NodePtr& dir, const wire::DirentHeader& entry,
                                  std::string_view name) {
  if (entry.kind != wire::EntryKind::kStub || ns_.topology.hashed(dir, name) != ordinal) return {};
  auto found = resolve_at_rest(ns_, dir, name, caller_);
  if (!found) return found.error().code == ENOENT ? Result<void>{} : fail(found.error());
  if (!found->stub || (ordinal != own_ && found->brick != own_)) return {};
  return found->is_directory() ? mend_directory_stub(dir, name, *found) : mend_file_stub(dir, name, *found);
}

// What lies here under a name of another brick's is led to from there. If it is not, that brick has taken the name away
// for a rename whose other half is lost here: the new name would be this brick's, or its stub would have been met by
// now. (Or for a removal, which is lost like this on a local file system too.) So it has its former name again.
// ENOENT: there is nothing of the kind.
Result<wire::EntryBody> Housework::nameless_at(const NodePtr& dir, std::string_view name) {
  const auto found = resolve(ns_, dir, name, caller_);
  if (found || found.error().code != ENOENT) return found ? fail(ENOENT) : fail(found.error());
  const auto here = entry_at(ns_, own_, dir->id(), name, caller_);
  if (!here) return is_gone(here.error()) ? fail(ENOENT) : fail(here.error());
  const bool is_home = (here->dir.role & wire::kRoleHome) && here->dir.state == wire::DirState::kLive;
  const bool has_no_name = is_file(*here) ? here->attr.nlink == 1 : is_home;
  if (!has_no_name || here->kind != wire::EntryKind::kObject || here->leaving) return fail(ENOENT);
  return *here;
}

// Called later than any client lives that was removing or renaming it when it was found: he takes the name away first,
// and the object some time after that.
Result<void> Housework::name_again(const Orphan& nameless) {
  const auto dir = ns_.directories.find(nameless.dir, caller_);
  if (!dir) return is_gone(dir.error()) ? Result<void>{} : fail(dir.error());
  const auto here = nameless_at(*dir, nameless.name);
  if (!here) return here.error().code == ENOENT ? Result<void>{} : fail(here.error());
  if (here->object.id != nameless.object) return {};
  const auto spoken_for = is_spoken_for(nameless);
  if (!spoken_for || *spoken_for) return spoken_for ? Result<void>{} : fail(spoken_for.error());
  spdlog::info("named_again dir={} name=\"{}\" object={}", nameless.dir.hex(), nameless.name, nameless.object.hex());
  const auto led = leave_stub(ns_, *dir, nameless.name, own_, *here, caller_);
  if (!led && led.error().code != ENOENT) return led;
  if (!led || is_file(*here)) return {};
  // It may have gone, or say that it is in another directory.
  const auto found = resolve_at_rest(ns_, *dir, nameless.name, caller_);
  if (!found) return found.error().code == ENOENT ? Result<void>{} : fail(found.error());
  const bool is_led_to = found->stub && found->object.id == nameless.object;
  return is_led_to ? mend_directory_stub(*dir, nameless.name, *found) : Result<void>{};
}

Result<void> Housework::park_here(uint16_t ordinal, const NodePtr& dir, std::string_view name, const Id& object,
                                  std::string_view why) {
  // What it leads to may be in what this scrub could not make again: the next one sees.
  if (!unfinished_) return fail(EAGAIN);
  spdlog::warn("parked brick={} dir={} name=\"{}\" object={} reason=\"{}\"", ordinal, dir->id().hex(), name,
               object.hex(), why);
  const wire::UnlinkBody body{by_id(dir->id()), object, 0, 0, {}};
  auto parked = ns_.rpc.call(ordinal, wire::Request(wire::Op::kPark, body, name), caller_);
  if (parked || is_gone(parked.error())) return {};
  const int code = parked.error().code;  // or somebody has changed the name since
  return code == wire::kOtherId || code == wire::kLeaving ? Result<void>{} : fail(code);
}

// Directories come first, for names are looked up in them. Then files that others have for names of this brick: while
// their times tell which one is newer, for a link changes that; and before a stub of a former name goes. What no stub
// leads to shows at the end, and twice, so far apart that whoever had a hand in it has ended his work or is dead. A
// name that cannot be put right, for the disk does not read it any more, say, keeps nobody from the others. If it may
// be another time, the scrub has failed in the end, and begins anew.
Result<bool> Housework::scrub(std::optional<std::vector<Id>>* unnamed) {
  std::vector<uint16_t> bricks = ns_.topology.all_ordinals();
  const bool is_whole = std::erase_if(bricks, [this](uint16_t ordinal) { return ns_.topology.is_away(ordinal); }) == 0;
  unfinished_ = {};
  const auto as_it_can = [is_whole, this](Result<void> mended, const Id& dir, std::string_view name = {}) {
    const int code = mended ? 0 : mended.error().code;
    if (code == EINTR || (code == EHOSTDOWN && is_whole)) return mended;
    if (code != 0 && code != EHOSTDOWN) spdlog::warn("not_mended dir={} name=\"{}\" error={}", dir.hex(), name, code);
    if (may_pass(code)) unfinished_ = mended;
    return Result<void>{};
  };
  const auto mend_copy = [&](uint16_t ordinal) {
    return each_directory(ordinal, [&](const NodePtr& dir, const wire::EntryBody& copy) {
      return as_it_can(mend_home(ordinal, dir, copy), dir->id());
    });
  };
  const auto each = [&](uint16_t ordinal, auto mend) {
    return each_name(ordinal, [&](const NodePtr& dir, const wire::DirentHeader& entry, std::string_view name) {
      return as_it_can(mend(dir, entry, name), dir->id(), name);
    });
  };
  for (const uint16_t ordinal : bricks)
    if (ordinal != own_)
      if (auto done = mend_copy(ordinal); !done) return fail(done.error());
  for (const uint16_t ordinal : bricks)
    if (ordinal != own_)
      if (auto done = each(ordinal, std::bind_front(&Housework::lead_to_again, this, ordinal)); !done)
        return fail(done.error());
  std::vector<Id> not_led_to;
  for (const uint16_t ordinal : bricks) {
    const auto mend = [&](const NodePtr& dir, const wire::DirentHeader& entry, std::string_view name) {
      auto mended = mend_stub(ordinal, dir, entry, name);
      const bool may_lack_it = !mended && may_pass(mended.error().code) && entry.type != wire::ObjectType::kDirectory;
      if (may_lack_it && not_led_to.size() <= kNamelessMax) not_led_to.push_back(entry.id);
      return mended;
    };
    if (auto done = each(ordinal, mend); !done) return fail(done.error());
  }
  std::vector<Orphan> nameless;
  const auto find_nameless = [&](const NodePtr& dir, const wire::DirentHeader& entry, std::string_view name) {
    const bool may_be = entry.kind == wire::EntryKind::kObject && dir->record().epoch != 0;
    if (!may_be || ns_.topology.hashed(dir, name) == own_) return Result<void>{};
    const auto found = nameless_at(dir, name);
    if (!found) return found.error().code == ENOENT ? Result<void>{} : fail(found.error());
    if (nameless.size() < kNamelessMax) nameless.push_back({dir->id(), std::string(name), found->object.id});
    else unfinished_ = fail(EAGAIN);
    return Result<void>{};
  };
  if (auto done = each(own_, find_nameless); !done) return fail(done.error());
  if (!nameless.empty())
    if (auto done = rest(std::chrono::milliseconds(2 * ns_.settle_after_ms)); !done) return fail(done.error());
  for (const Orphan& found : nameless)
    if (auto done = as_it_can(name_again(found), found.dir, found.name); !done) return fail(done.error());
  if (!unfinished_ && unnamed && not_led_to.size() <= kNamelessMax) *unnamed = std::move(not_led_to);
  if (!unfinished_) return fail(unfinished_.error());
  return is_whole;
}

}  // namespace voldfs::dht
