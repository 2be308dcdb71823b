#include "dht/cache/metadata_cache.h"

#include "dht/cache/merged_attr.h"
#include "dht/cache/speculation.h"

namespace voldfs::dht {

Result<Entry> MetadataCache::entry_from(const wire::EntryBody& body, const NodePtr& dir, std::string_view name,
                                        SubvolumeId ordinal, const Grant& grant) {
  if (body.kind != wire::EntryKind::kObject || body.object.id.is_none() || body.type == wire::ObjectType::kNone)
    return fail(EPROTO);
  Entry entry;
  entry.node = nodes_.get(body.object.id, body.type);
  entry.attr = body.attr;
  entry.pinned = (body.attr.flags & wire::kAttrPinned) != 0;
  // Only home's word on a directory is binding, and only the authority's on a name.
  const bool binding = body.type != wire::ObjectType::kDirectory || (body.dir.role & wire::kRoleHome);
  if (binding && !entry.pinned) entry.attr_grants.push_back(grant);
  if (entry.pinned) entry.owner_grant = grant;
  if (dir) entry.directory = dir->id();
  if (dir && grant.sequence != 0 && dir->record().epoch != 0 && grant.brick == topology_.hashed(dir, name))
    entry.name_grant = grant;
  if (entry.node->is_directory()) {
    entry.node->update_record(body.dir);
    if (binding && grant.sequence != 0)
      entry.node->directory().attrs.note({grant, body.attr, body.dir.subdirectories, body.dir.times_change});
    entry.node->set_location({entry.node->record().home, {}});
  } else {
    entry.node->set_location({ordinal, body.object.handle});
  }
  if (binding && !entry.pinned && (body.attr.flags & wire::kAttrNoXattrs)) entry.node->state().note_no_xattrs(grant);
  const bool keeps_name = SpeculationScope::is_active() && entry.node->name().parent;
  if (dir && !keeps_name && entry.node->id() != kRootId) entry.node->set_name(dir, name);
  return entry;
}

Result<void> MetadataCache::changed(const Change& change) {
  if (change.what & Change::kName) {
    entries.forget(change.node, change.name);
    recent_names.forget(change.node, change.name);
  }
  if (change.what & Change::kXattr)
    change.node->state().note_xattrs_changed(change.when, change.name == "security.capability");
  if (change.what & Change::kMoved) change.node->directory().attrs.forget_all();
  // Other changes of attributes come with the end of their grant.
  if ((change.what & Change::kAttributes) && change.origin == Change::Origin::kOwn && change.when.brick != 0)
    own_attributes_changed(change);
  return {};
}

void MetadataCache::own_attributes_changed(const Change& change) {
  Node& node = *change.node;
  if (change.after) {
    note_after(grants_, change.node, *change.after, change.when);
  } else if (node.is_directory()) {
    node.directory().attrs.forget(change.when);
  } else if (node.location().brick == change.when.brick) {
    // Another brick can change a name of the file, but its sequence does not order the replies of the file's brick.
    node.state().forget_attr(change.when);
    if (change.file_after && has_settled_blocks(*change.file_after))
      node.state().note_attr({*change.file_after, change.when});
  } else if (const auto known = node.state().attr(); known && known->grant.brick == change.when.brick) {
    // A late reply from before a move has set the location back, and the file's brick has granted what is cached.
    node.state().forget_attr(change.when);
  }
}

}  // namespace voldfs::dht
