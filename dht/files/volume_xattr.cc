#include <sys/xattr.h>

#include "brick/base/disk/xattr_names.h"
#include "dht/files/file_call.h"
#include "dht/files/file_ops.h"
#include "dht/names/object_call.h"

// Extended attributes, ACLs among them. Of a directory they are home's, and copied to the bricks that hold it: a
// default ACL works on each brick as on a local file system.
namespace voldfs::dht {
namespace {

constexpr uint32_t kValueMax = 64 * 1024;  // XATTR_SIZE_MAX and XATTR_LIST_MAX of Linux

constexpr std::string_view kCapability = "security.capability";
// The kernel asks for a directory's whenever somebody else than its owner changes names in it.
constexpr std::string_view kAccessAcl = "system.posix_acl_access";

bool holds(const Namespace& ns, const Node& node, const Grant& grant) {
  return Grants::Delivery(ns.coherence.grants()).seconds(node.id(), {&grant, 1}) > 0;
}

// `name`: that is asked for; empty: all.
bool has_none(const Namespace& ns, const NodePtr& node, std::string_view name = {}) {
  if (node->is_directory() && name != kAccessAcl) return false;
  return holds(ns, *node, node->state().no_xattrs());
}

// Of which ENODATA is what an absent one is; the brick knows what else there is.
bool is_usual(std::string_view name) {
  if (name == kAccessAcl) return true;
  if (store::is_internal_xattr(name)) return false;
  const auto is_in = [name](std::string_view space) { return name.starts_with(space) && name.size() > space.size(); };
  return is_in("user.") || is_in("security.") || is_in("trusted.");
}

// `grant`, if not null, gets the answer's, also with an error.
Result<std::vector<std::byte>> ask_value(const Namespace& ns, wire::Op op, const NodePtr& node, std::string_view name,
                                         const Caller& caller, Grant* grant = nullptr) {
  wire::XattrBody body{};
  body.size_max = kValueMax;
  const auto make = [&](const wire::ObjectRef& object) {
    body.object = object;
    return wire::Request(op, body, name);
  };
  // A directory's backup answers while home is down.
  const uint16_t backup = node->is_directory() ? node->record().backup : uint16_t{0};
  const Caller quick = backup != 0 ? unless_down(caller) : caller;
  wire::Reply refusal;
  auto reply = call_object(ns, node, make, quick, &refusal);
  if (grant) *grant = grant_of(reply ? *reply : refusal);
  if (!reply && reply.error().code == EHOSTDOWN && backup != 0) {
    reply = ns.rpc.call(backup, make(object_ref(node)), quick);
    if (!reply && reply.error().code == EHOSTDOWN) reply = call_object(ns, node, make, caller);
  }
  if (!reply) return fail(reply.error());
  return std::vector<std::byte>(reply->data.begin(), reply->data.end());
}

// What has lost its last name has taken its attributes along.
bool is_of_removed(const Node& node, const Result<std::vector<std::byte>>& value) {
  return !value && value.error().code == ESTALE && node.removed();
}

}  // namespace

Result<std::vector<std::byte>> get_xattr(const Namespace& ns, const NodePtr& node, std::string_view name,
                                         const Caller& caller, bool* is_granted) {
  const bool is_directory = node->is_directory();
  if (is_granted) *is_granted = true;
  if (is_usual(name) && has_none(ns, node, name)) return fail(ENODATA);
  if (name == kCapability && !is_directory && holds(ns, *node, node->state().no_capability())) return fail(ENODATA);
  Grant grant;
  auto value = ask_value(ns, wire::Op::kGetxattr, node, name, caller, &grant);
  if (!value && value.error().code == ENODATA) {
    if (name == kCapability && !is_directory) node->state().note_no_capability(grant);
    if (name == kAccessAcl && is_directory) node->state().note_no_xattrs(grant);
  }
  if (is_granted) *is_granted = holds(ns, *node, grant);
  // The kernel asks for the ACL of a removed directory before it says that nothing is in it.
  return is_of_removed(*node, value) ? fail(ENODATA) : value;
}

Result<std::vector<std::byte>> list_xattrs(const Namespace& ns, const NodePtr& node, const Caller& caller) {
  if (has_none(ns, node)) return std::vector<std::byte>();
  auto names = ask_value(ns, wire::Op::kListxattr, node, {}, caller);
  return is_of_removed(*node, names) ? std::vector<std::byte>() : names;
}

Result<void> set_xattr(const Namespace& ns, const NodePtr& node, std::string_view name,
                       std::span<const std::byte> value, uint32_t flags, const Caller& caller) {
  // A backup of a brick has these, and restoring it into a mount tries to set them. They say nothing of the new object.
  if (store::is_internal_xattr(name)) return flags & XATTR_REPLACE ? fail(ENODATA) : Result<void>();
  wire::XattrBody body{};
  body.flags = flags;
  constexpr uint32_t kCreateOrReplace = 3;
  uint16_t brick = 0;
  const auto reply = change_object(
      ns, node,
      [&](const wire::ObjectRef& object, uint64_t change) {
        body.object = object, body.change = change;
        if (change != 0) body.flags &= ~kCreateOrReplace;  // home has decided whether there is one
        return wire::Request(wire::Op::kSetxattr, body, name, {}, value);
      },
      caller, &brick);
  if (reply || is_unknown(reply.error())) ns.coherence.xattr_changed(node, name, reply ? &*reply : nullptr);
  if (!reply) return fail(reply.error());
  return {};
}

Result<void> remove_xattr(const Namespace& ns, const NodePtr& node, std::string_view name, const Caller& caller) {
  if (store::is_internal_xattr(name)) return fail(ENODATA);
  wire::XattrBody body{};
  uint16_t brick = 0;
  const auto reply = change_object(
      ns, node,
      [&](const wire::ObjectRef& object, uint64_t change) {
        body.object = object, body.change = change;
        return wire::Request(wire::Op::kRemovexattr, body, name);
      },
      caller, &brick);
  if (!reply) return fail(reply.error());
  return {};
}

}  // namespace voldfs::dht
