#include <sys/xattr.h>

#include "dht/files/file_call.h"

// Extended attributes, ACLs among them. Of a directory they are home's, and copied to the bricks that hold it: a
// default ACL works on each brick as on a local file system.
namespace voldfs::dht {
namespace {

constexpr uint32_t kValueMax = 64 * 1024;  // XATTR_SIZE_MAX and XATTR_LIST_MAX of Linux

constexpr std::string_view kCapability = "security.capability";
// The kernel asks for a directory's whenever somebody else than its owner changes names in it.
constexpr std::string_view kAccessAcl = "system.posix_acl_access";

bool holds(const Volume::Impl& volume, const Node& node, const Grant& grant) {
  return Grants::Delivery(volume.grants).seconds(node.id(), {&grant, 1}) > 0;
}

// `name`: that is asked for; empty: all.
bool has_none(const Volume::Impl& volume, const NodePtr& node, std::string_view name = {}) {
  if (node->is_directory() && name != kAccessAcl) return false;
  return holds(volume, *node, node->no_xattrs());
}

bool is_bricks_own(std::string_view name) { return name.starts_with("trusted.voldfs."); }

// Of which ENODATA is what an absent one is; the brick knows what else there is.
bool is_usual(std::string_view name) {
  if (name == kAccessAcl) return true;
  if (is_bricks_own(name)) return false;
  const auto is_in = [name](std::string_view space) { return name.starts_with(space) && name.size() > space.size(); };
  return is_in("user.") || is_in("security.") || is_in("trusted.");
}

// `grant`, if not null, gets the answer's, also with an error.
Result<std::vector<std::byte>> ask_value(Volume::Impl& volume, wire::Op op, const NodePtr& node, std::string_view name,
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
  auto reply = volume.call_object(node, make, quick, &refusal);
  if (grant) *grant = grant_of(reply ? *reply : refusal);
  if (!reply && reply.error().code == EHOSTDOWN && backup != 0) {
    reply = volume.call(backup, make(volume.object_ref(node)), quick);
    if (!reply && reply.error().code == EHOSTDOWN) reply = volume.call_object(node, make, caller);
  }
  if (!reply) return fail(reply.error());
  return std::vector<std::byte>(reply->data.begin(), reply->data.end());
}

// What has lost its last name has taken its attributes along.
bool is_of_removed(const Node& node, const Result<std::vector<std::byte>>& value) {
  return !value && value.error().code == ESTALE && node.removed();
}

}  // namespace

Result<std::vector<std::byte>> Volume::getxattr(const NodePtr& node, std::string_view name, const Caller& caller) {
  const bool is_acl = name.starts_with("system.posix_acl_"), is_directory = node->is_directory();
  // Before the brick is asked: the kernel does not keep an ACL whose request an invalidation has overtaken.
  if (is_acl) node->note_acl_kept();
  if (is_usual(name) && has_none(*impl_, node, name)) return fail(ENODATA);
  if (name == kCapability && !is_directory && holds(*impl_, *node, node->no_capability())) return fail(ENODATA);
  Grant grant;
  auto value = ask_value(*impl_, wire::Op::kGetxattr, node, name, caller, &grant);
  if (!value && value.error().code == ENODATA) {
    if (name == kCapability && !is_directory) node->note_no_capability(grant);
    if (name == kAccessAcl && is_directory) node->note_no_xattrs(grant);
  }
  // Otherwise it does, and cannot be told not to; but without a grant no change would recall it.
  if (is_acl && !holds(*impl_, *node, grant)) impl_->drop_kept(node, true);
  // The kernel asks for the ACL of a removed directory before it says that nothing is in it.
  return is_of_removed(*node, value) ? fail(ENODATA) : value;
}

Result<std::vector<std::byte>> Volume::listxattr(const NodePtr& node, const Caller& caller) {
  if (has_none(*impl_, node)) return std::vector<std::byte>();
  auto names = ask_value(*impl_, wire::Op::kListxattr, node, {}, caller);
  return is_of_removed(*node, names) ? std::vector<std::byte>() : names;
}

Result<void> Volume::setxattr(const NodePtr& node, std::string_view name, std::span<const std::byte> value,
                              uint32_t flags, const Caller& caller) {
  // A backup of a brick has these, and restoring it into a mount tries to set them. They say nothing of the new object.
  if (is_bricks_own(name)) return flags & XATTR_REPLACE ? fail(ENODATA) : Result<void>();
  wire::XattrBody body{};
  body.flags = flags;
  constexpr uint32_t kCreateOrReplace = 3;
  uint16_t brick = 0;
  const auto reply = change_object(
      *impl_, node,
      [&](const wire::ObjectRef& object, uint64_t change) {
        body.object = object, body.change = change;
        if (change != 0) body.flags &= ~kCreateOrReplace;  // home has decided whether there is one
        return wire::Request(wire::Op::kSetxattr, body, name, {}, value);
      },
      caller, &brick);
  if (reply) node->note_xattrs_changed(impl_->age_of_change(*reply), name == kCapability);
  else if (is_unknown(reply.error()))
    node->note_xattrs_changed({UINT64_MAX, UINT32_MAX, 0, false}, name == kCapability);
  if (!reply) return fail(reply.error());
  return {};
}

Result<void> Volume::removexattr(const NodePtr& node, std::string_view name, const Caller& caller) {
  if (is_bricks_own(name)) return fail(ENODATA);
  wire::XattrBody body{};
  uint16_t brick = 0;
  const auto reply = change_object(
      *impl_, node,
      [&](const wire::ObjectRef& object, uint64_t change) {
        body.object = object, body.change = change;
        return wire::Request(wire::Op::kRemovexattr, body, name);
      },
      caller, &brick);
  if (!reply) return fail(reply.error());
  return {};
}

}  // namespace voldfs::dht
