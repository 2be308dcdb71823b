#include <algorithm>
#include <tuple>

#include "brick/wire/statx.h"
#include "dht/names/adoption.h"
#include "dht/util/by_id.h"
#include "dht/route/volume_impl.h"

// A directory's attributes: home's, with the latest times and the sum of the subdirectories of all bricks that it is
// on. What bricks have told is kept in its node while their word holds, so that usually nobody is asked.
namespace voldfs::dht {
namespace {

// What must be the same on all bricks: who may do what.
auto look_of(const wire::Attr& attr) { return std::tuple(attr.mode, attr.uid, attr.gid); }

class Merged {
 public:
  // `times_change`: home's.
  explicit Merged(const wire::Attr& home, uint32_t subdirectories, uint32_t times_change)
      : attr_(home), subdirectories_(subdirectories), times_change_(times_change), is_ahead_(is_set_ahead(home)) {}

  void add(const Node::BrickAttr& member) {
    subdirectories_ += member.subdirectories;
    if (has_missed_times(member)) return;
    later(attr_.atime, attr_.atime_ns, member.attr.atime, member.attr.atime_ns);
    merge_mtime(member.attr);
    // Not its ctime, which voldfs changes too, behind answers and without a recall. What a user changes of a directory
    // is a name, which sets mtime, or something at home.
    if (!is_set_ahead(member.attr)) later(attr_.ctime, attr_.ctime_ns, member.attr.mtime, member.attr.mtime_ns);
  }
  // Home is down, its backup has answered, and this is what home has told last. A backup's own times are of no account.
  void add_home(const Node::BrickAttr& home) {
    if (home.attr.mode == 0) return;  // it has told nothing (Node::forget_attr)
    if (!has_missed_times(home)) {
      attr_.atime = attr_.mtime = INT64_MIN, is_ahead_ = true;
      attr_.ctime = home.attr.ctime, attr_.ctime_ns = home.attr.ctime_ns;
    }
    add(home);
  }
  wire::Attr attr() const {
    wire::Attr out = attr_;
    out.nlink = 2 + subdirectories_;
    return out;
  }

 private:
  // A user has set the times since: its own say nothing.
  bool has_missed_times(const Node::BrickAttr& member) const { return member.times_change < times_change_; }
  // Where it is not ahead any more the directory has been changed since, and that counts, though it is the earlier
  // one.
  void merge_mtime(const wire::Attr& member) {
    const bool is_ahead = is_set_ahead(member);
    if (is_ahead && !is_ahead_) return;
    if (is_ahead != is_ahead_) attr_.mtime = INT64_MIN;
    is_ahead_ = is_ahead;
    later(attr_.mtime, attr_.mtime_ns, member.mtime, member.mtime_ns);
  }
  static void later(int64_t& s, uint32_t& ns, int64_t other_s, uint32_t other_ns) {
    if (std::tie(s, ns) < std::tie(other_s, other_ns)) s = other_s, ns = other_ns;
  }

  wire::Attr attr_;
  uint32_t subdirectories_;
  const uint32_t times_change_;
  bool is_ahead_;  // attr_'s time of modification
};

}  // namespace

std::optional<Node::BrickAttr> Volume::Impl::known_attr(const NodePtr& dir, uint16_t brick) const {
  auto known = dir->attr_of(brick);
  if (!known || boottime_ms() - known->told_ms > kAttrAgeMaxMs) return std::nullopt;
  if (Grants::Delivery(grants).seconds(dir->id(), {&known->grant, 1}) == 0) return std::nullopt;
  return known;
}

// While home's word holds, the record that came with it is taken for current, set and all. This comes without one, and
// so only carries on what has held until now: after a recall another mount may have let the set grow.
void Volume::Impl::note_after(const NodePtr& dir, const wire::DirAfter& after, Grant told) const {
  if (told.brick == dir->record().home && !known_attr(dir, told.brick)) told.may_be_kept = false;
  dir->note_attr({told, after.attr, after.subdirectories, after.times_change});
}

std::optional<Entry> Volume::Impl::known_directory(const NodePtr& dir) const {
  std::optional<Merged> merged;
  Entry entry;
  for (const uint16_t brick : set_of(dir)) {  // home first
    const auto known = known_attr(dir, brick);
    if (!known) return std::nullopt;
    if (merged) merged->add(*known);
    else merged.emplace(known->attr, known->subdirectories, known->times_change);
    entry.attr_grants.push_back(known->grant);
  }
  if (!merged) return std::nullopt;
  entry.node = dir;
  entry.attr = merged->attr();
  return entry;
}

Result<wire::Attr> Volume::Impl::merge_directory(const NodePtr& dir, const wire::EntryBody& home, const Caller& caller,
                                                 std::vector<Grant>& grants_of_all) {
  const bool is_home = home.dir.role & wire::kRoleHome;
  Merged merged(home.attr, is_home ? home.dir.subdirectories : 0, home.dir.times_change);
  std::vector<uint16_t> members = set_of(dir);
  std::erase(members, dir->record().home);
  if (!is_home) {  // it is down: its backup has answered, and nobody vouches for what home will say
    grants_of_all.push_back(Grant{});
    if (const auto known = dir->attr_of(dir->record().home)) merged.add_home(*known);
  }
  std::erase_if(members, [&](uint16_t brick) {
    const auto known = known_attr(dir, brick);
    if (!known) return false;
    merged.add(*known);
    grants_of_all.push_back(known->grant);
    return true;
  });
  if (members.empty()) return merged.attr();
  const wire::DirBody body{by_id(dir->id())};
  const auto make = [&](uint16_t) { return wire::Request(wire::Op::kDirGet, body); };
  std::vector<uint16_t> unmet;  // bricks whose root has the mode, owner and ACLs that their directory was made with
  for (const Answer& answer : ask(members, make, unless_down(caller))) {
    grants_of_all.push_back(answer.status ? grant_of(answer.reply) : Grant{});
    if (!answer.status) {
      const int code = answer.status.error().code;
      // In the set, and not made there yet: whoever was to do that may have died. As long as it is missing nobody can
      // keep what the directory looks like.
      if (code == wire::kDirAbsent) static_cast<void>(materialize(dir, answer.ordinal, unless_down(caller)));
      if (code == wire::kDirAbsent || code == wire::kDirRemoved) continue;
      if (const auto known = dir->attr_of(answer.ordinal)) merged.add(*known);  // it is down
      continue;
    }
    const auto told = answer.reply.body<wire::EntryBody>();
    if (!told) return fail(told.error());
    if (dir == root && (told->dir.role & wire::kRoleFound))
      if (auto united = unite_root(*this, answer.ordinal, caller); !united) return fail(united.error());
    const Node::BrickAttr member{age_of(answer.reply), told->attr, told->dir.subdirectories, told->dir.times_change};
    merged.add(member);
    // After another change than home's last one it is merely behind.
    const bool is_unlike =
        told->dir.change == 0 || (told->dir.change == home.dir.change && look_of(told->attr) != look_of(home.attr));
    if (dir == root && is_home && is_unlike) unmet.push_back(answer.ordinal);
    else dir->note_attr(member);
  }
  if (!unmet.empty()) static_cast<void>(refresh(dir, unmet, unless_down(caller)));  // or by the next stat
  return merged.attr();
}

Result<Entry> Volume::Impl::stat_directory(const NodePtr& dir, const Caller& caller) {
  if (auto known = known_directory(dir)) return *known;
  const wire::DirBody body{by_id(dir->id())};
  const auto make = [&](const wire::ObjectRef&) { return wire::Request(wire::Op::kDirGet, body); };
  const uint16_t backup = dir->record().backup;
  const Caller quick = backup != 0 ? unless_down(caller) : caller;
  uint16_t asked = 0;
  auto reply = call_object(dir, make, quick, nullptr, {}, &asked);
  if (!reply && reply.error().code == EHOSTDOWN && backup != 0) {
    reply = call(backup, make({}), quick);
    if (!reply) reply = call_object(dir, make, caller, nullptr, {}, &asked);
  }
  if (!reply) return fail(reply.error());
  auto answered = reply->body<wire::EntryBody>();
  if (!answered) return fail(answered.error());
  auto entry = entry_from(*answered, nullptr, {}, asked, grant_of(*reply));
  if (!entry) return entry;
  if (entry->node != dir) return fail(EIO);
  auto attr = merge_directory(dir, *answered, caller, entry->attr_grants);
  if (!attr) return fail(attr.error());
  entry->attr = *attr;
  return entry;
}

}  // namespace voldfs::dht
