#include "dht/names/retrace.h"

#include "dht/names/ancestry.h"
#include "dht/names/name_ops.h"

namespace voldfs::dht {
namespace {

// A directory that is known by its id alone is asked for at all bricks. One that is down rarely matters for that.
auto without_bricks_that_are_down(const Caller& caller, const auto& ask) {
  Caller quick = caller;
  quick.only_if_up = true;
  auto answer = ask(quick);
  return !answer && answer.error().code == EHOSTDOWN && !caller.only_if_up ? ask(caller) : answer;
}

// Gives the directory the name that its home has for it, if it has one, and returns its parent.
Result<NodePtr> learn_place(const Namespace& ns, const NodePtr& dir, const Caller& caller) {
  const auto place =
      without_bricks_that_are_down(caller, [&](const Caller& who) { return place_of_home(ns, dir, who); });
  if (!place) return fail(place.error());
  if (!place->name.empty()) dir->set_name(place->parent, place->name);
  return place->parent;
}

// An fsync goes by the names above its file, and so does the search for what has moved.
Result<NodePtr> find_with_path(const Namespace& ns, const Id& id, const Caller& caller) {
  auto dir = without_bricks_that_are_down(caller, [&](const Caller& who) { return ns.directories.find(id, who); });
  if (!dir) return fail(dir.error().code == ENOENT ? Error(ESTALE) : dir.error());
  NodePtr at = *dir;
  for (size_t depth = 0; depth < kAncestorsMax && at != ns.root && !at->name().parent; ++depth) {
    auto parent = learn_place(ns, at, caller);
    if (!parent) return parent;
    at = std::move(*parent);
  }
  return dir;
}

}  // namespace

Result<NodePtr> retrace(const Namespace& ns, const Trace& trace, const Caller& caller) {
  if (trace.type == wire::ObjectType::kDirectory) return find_with_path(ns, trace.id, caller);
  auto parent = trace.parent.is_none() ? fail(ESTALE) : find_with_path(ns, trace.parent, caller);
  // Another mount may have taken the file out of a directory before it removed that.
  if (!parent && parent.error().code != ESTALE) return parent;
  NodePtr node = ns.nodes.get(trace.id, trace.type);
  if (node->location().brick == 0) node->set_location(trace.location);
  if (parent && !node->name().parent) node->set_name(*parent, trace.name);
  return node;
}

Result<NodePtr> current_parent(const Namespace& ns, const NodePtr& dir, const Caller& caller) {
  if (dir == ns.root || dir->removed()) return fail(ESTALE);
  if (const Node::Name known = dir->name(); known.parent) {
    const auto found = lookup(ns, known.parent, known.name, caller, nullptr);
    if (found && found->node == dir) return known.parent;
    if (!found && found.error().code != ENOENT && found.error().code != ESTALE) return fail(found.error());
  }
  return learn_place(ns, dir, caller).and_then([&](const NodePtr& parent) {
    return find_with_path(ns, parent->id(), caller);
  });
}

}  // namespace voldfs::dht
