#include "dht/rebalance/shadows.h"

#include "dht/names/volume_lookup.h"
#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

constexpr size_t kComparedTogether = 512, kPutOffMax = 16'384;

bool is_stub_entry(const wire::EntryBody& entry) { return entry.kind == wire::EntryKind::kStub; }
bool is_directory_entry(const wire::EntryBody& entry) { return entry.type == wire::ObjectType::kDirectory; }

// What the name leads to by its authority's entry. No object: the entry is only a copy of a directory.
wire::Link link_of_entry(const Topology& topology, const wire::EntryBody& entry, SubvolumeId authority) {
  if (is_stub_entry(entry)) return entry.link;
  wire::Link link{};
  if (is_directory_entry(entry) && entry.dir.home != authority) return link;
  link.brick = topology.brick_id(authority);
  link.object = entry.object.id;
  link.txn = entry.link.txn;
  link.state = wire::LinkState::kCommitted;
  link.type = entry.type;
  link.handle = entry.object.handle;
  return link;
}

// Whether the entry at the new authority would become a name that does not exist, and no shadow can take its place.
bool is_obstacle(const wire::EntryBody& entry, SubvolumeId brick, const wire::Link& wanted, bool is_here) {
  const bool is_wanted = entry.object.id == wanted.object;
  if (!is_directory_entry(entry)) return !is_stub_entry(entry) && !(is_wanted && is_here);
  return !is_wanted && (is_stub_entry(entry) || entry.dir.home == brick);
}

}  // namespace

bool Shadows::is_moving(std::string_view name) const {
  return old_.place(dir_->id(), name) != run_.layout.place(dir_->id(), name);
}

bool Shadows::involves(SubvolumeId brick, std::string_view name) const {
  return (old_.place(dir_->id(), name) == brick) != (run_.layout.place(dir_->id(), name) == brick);
}

Result<void> Shadows::compare(std::span<const std::string> names) {
  if (auto compared = compare_some(names, false); !compared) return compared;
  return put_off_.size() > kComparedTogether ? compare_put_off(false) : Result<void>();
}

Result<void> Shadows::compare_put_off(bool is_held) {
  const std::vector<std::string> names(put_off_.begin(), put_off_.end());
  put_off_.clear();
  if (auto compared = compare_some(names, is_held); !compared) return compared;
  return put_off_.size() > kPutOffMax ? fail(EBUSY) : Result<void>();
}

Result<void> Shadows::compare_some(std::span<const std::string> names, bool is_held) {
  for (size_t first = 0; first < names.size(); first += kComparedTogether) {
    std::vector<Pair> pairs;
    for (const std::string& name : names.subspan(first, std::min(kComparedTogether, names.size() - first)))
      if (is_moving(name)) pairs.push_back({name, old_.place(dir_->id(), name), run_.layout.place(dir_->id(), name)});
    StepPlan lookups, changes;
    for (Pair& pair : pairs) {
      lookups.add(pair.from, wire::Step::kNameGet, {wire::bytes_of(dir_->id()), pair.name}, store_in(pair.at_old));
      lookups.add(pair.to, wire::Step::kNameGet, {wire::bytes_of(dir_->id()), pair.name}, store_in(pair.at_new));
    }
    if (auto looked = run_.coordinator.run(lookups); !looked) return looked;
    for (const Pair& pair : pairs)
      if (auto planned = reconcile(pair, is_held, changes); !planned) return planned;
    if (auto changed = run_.coordinator.run(changes).and_then([&] { return put_error_; }); !changed) return changed;
  }
  return {};
}

Result<void> Shadows::reconcile(const Pair& pair, bool is_held, StepPlan& plan) {
  for (const auto* entry : {&pair.at_old, &pair.at_new})
    if (!*entry && !is_gone(entry->error())) return fail(entry->error());
  const std::string name(pair.name);
  subdirectories_.erase(name);
  if (const auto& old = pair.at_old;
      old && (old->leaving || old->link.state == wire::LinkState::kPending || (old->dir.role & wire::kRoleFound))) {
    put_off_.insert(name);
    // A lookup ends the transaction, or unites the directory.
    const auto found = is_held ? resolve(run_.ns, dir_, name, run_.caller).map([](const Resolved&) {}) : Result<void>();
    return found || found.error().code == ENOENT ? Result<void>() : found;
  }
  const wire::Link wanted = pair.at_old ? link_of_entry(run_.ns.topology, *pair.at_old, pair.from) : wire::Link{};
  const bool is_here = wanted.brick == run_.ns.topology.brick_id(pair.to);
  if (pair.at_new && is_obstacle(*pair.at_new, pair.to, wanted, is_here)) {
    put_off_.insert(name);
    return is_held ? run_.ns.directories.park(pair.to, dir_, name, *pair.at_new, run_.caller) : Result<void>();
  }
  if (!wanted.object.is_none())
    if (auto joined = join(pair.to); !joined) return joined;
  const bool has_file_entry = pair.at_new && !is_directory_entry(*pair.at_new);
  if (wanted.type == wire::ObjectType::kDirectory)
    subdirectories_[name] = {wanted.object, wanted.brick, pair.from, pair.to};
  if (wanted.object.is_none() || wanted.type == wire::ObjectType::kDirectory) {
    if (has_file_entry) put(pair, {}, plan);
  } else if (!has_file_entry ||
             (is_stub_entry(*pair.at_new) && std::memcmp(&pair.at_new->link, &wanted, sizeof wanted) != 0)) {
    put(pair, wanted, plan);
  }
  return {};
}

Result<void> Shadows::join(SubvolumeId brick) {
  if (members_.contains(brick)) return {};
  auto made = brick == run_.own ? Result<void>() : run_.ns.directories.materialize(dir_, brick, run_.caller);
  if (made) members_.insert(brick);
  return made;
}

void Shadows::put(const Pair& pair, const wire::Link& link, StepPlan& plan) {
  plan.add(pair.to, wire::Step::kShadowPut, {wire::bytes_of(wire::LinkStep{dir_->id(), link}), pair.name},
           [this, name = pair.name](const StepPlan::Outcome& outcome) {
             if (outcome) return;
             if (outcome.error().code == EEXIST) put_off_.emplace(name);
             else put_error_ = fail(outcome.error());
           });
}

}  // namespace voldfs::dht
