
#include <spdlog/spdlog.h>

#include "dht/names/name_mend.h"
#include "dht/names/settle.h"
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

constexpr size_t kNamelessMax = 65'536;  // files that an unfinished scrub tells of

Result<bool> leads_to(const Namespace& ns, const NodePtr& dir, std::string_view name, const Id& object,
                      const Caller& caller) {
  const auto found = resolve(ns, dir, name, caller);
  if (!found && found.error().code != ENOENT) return fail(found.error());
  return found && found->object.id == object;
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
  lost->name = lost_name(lost->name, dir->id());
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
  if (!grown && is_gone(grown.error())) {
    auto made = make_home_again(dir, is_member || (copy.dir.role & wire::kRoleSkeleton));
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

// Whether the entry is one of a stub and an object that agree, or has nothing to do with this brick. Most are, and
// need no question to all bricks.
bool Housework::is_in_order(uint16_t ordinal, const NodePtr& dir, const wire::DirentHeader& entry, std::string_view name) {
  const auto stub = entry_at(ns_, ns_.topology.hashed(dir, name), dir->id(), name, caller_);
  if (!stub || stub->leaving || stub->object.id != entry.id) return false;
  if (entry.kind == wire::EntryKind::kObject) return stub->kind == wire::EntryKind::kStub || stub->dir.home != ordinal;
  const uint16_t brick = ns_.topology.ordinal_of(stub->link.brick);
  if (ordinal != own_ && brick != own_) return true;
  const auto object = entry_at(ns_, brick, dir->id(), name, caller_);
  return object && object->kind == wire::EntryKind::kObject && object->object.id == entry.id;
}

Result<void> Housework::mend_entry(Pass pass, uint16_t ordinal, const NodePtr& dir, const wire::DirentHeader& entry,
                                   std::string_view name) {
  const uint16_t authority = ns_.topology.hashed(dir, name);
  const bool is_stub = entry.kind == wire::EntryKind::kStub;
  const bool is_off_hash = !is_stub && ordinal != authority && (ordinal == own_ || authority == own_);
  const bool is_due = pass == Pass::kStubs ? ordinal == authority && (is_stub || entry.leaving)
                                           : is_off_hash && (pass == Pass::kObjects || entry.type == wire::ObjectType::kDirectory);
  if (!is_due || is_in_order(ordinal, dir, entry, name)) return {};

  // What a stub leads to may be in what this scrub could not make again: the next one sees.
  const MendOptions options{own_, pass != Pass::kObjects, keeps_lost_names_, unfinished_.has_value(), pass == Pass::kHomes};
  for (Patience patience;;) {
    const auto found = resolve(ns_, dir, name, caller_, StandIn::kWillNotDo, nullptr, options);
    if (found || found.error().code == ENOENT) return {};
    if (found.error().code != EBUSY) return fail(found.error());
    if (auto waited = wait_for_name(ns_, dir, name, patience, caller_); !waited) return waited;
    if (auto waited = wait_busy(patience, caller_); !waited) return waited;
  }
}

// The transactions that a power cut may have met, at any brick. One that cannot end now is left to its names.
Result<void> Housework::end_transactions(uint16_t ordinal) {
  const auto txns = transactions_at(ns_, ordinal, caller_);
  if (!txns) return fail(txns.error());
  for (const Txn& txn : *txns) {
    Patience patience;
    auto ended = dht::settle(ns_, ordinal, txn.record.txn, caller_);
    while (!ended && ended.error().code == EBUSY && wait_busy(patience, caller_))
      ended = dht::settle(ns_, ordinal, txn.record.txn, caller_);
    if (!ended && ended.error().code != wire::kTxnUnknown)
      spdlog::info("cleanup_left txn={} name=\"{}\" error={}", txn.record.txn.hex(), txn.new_name, ended.error().code);
  }
  return {};
}

// Directories come first, for names are looked up in them. Then the objects that lie off their names' authorities,
// while their times tell which one is newer, for a link changes that. Then the stubs, and the homes that none leads to. A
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
  std::vector<Id> not_led_to;
  const auto walk = [&](Pass pass, uint16_t ordinal) {
    return each_name(ordinal, [&](const NodePtr& dir, const wire::DirentHeader& entry, std::string_view name) {
      const auto mended = mend_entry(pass, ordinal, dir, entry, name);
      const bool may_lack_it = !mended && may_pass(mended.error().code) && entry.type != wire::ObjectType::kDirectory;
      if (may_lack_it && not_led_to.size() <= kNamelessMax) not_led_to.push_back(entry.id);
      return as_it_can(mended, dir->id(), name);
    });
  };
  for (const uint16_t ordinal : bricks)
    if (ordinal != own_)
      if (auto done = mend_copy(ordinal); !done) return fail(done.error());
  for (const uint16_t ordinal : bricks)
    if (auto done = as_it_can(end_transactions(ordinal), kRootId); !done) return fail(done.error());
  if (ns_.topology.all_ordinals().size() > 1)
    for (const uint16_t ordinal : bricks)
      if (auto done = walk(Pass::kObjects, ordinal); !done) return fail(done.error());
  for (const uint16_t ordinal : bricks)
    if (auto done = walk(Pass::kStubs, ordinal); !done) return fail(done.error());
  if (auto done = walk(Pass::kHomes, own_); !done) return fail(done.error());

  if (!unfinished_ && unnamed && not_led_to.size() <= kNamelessMax) *unnamed = std::move(not_led_to);
  if (!unfinished_) return fail(unfinished_.error());
  return is_whole;
}

}  // namespace voldfs::dht
