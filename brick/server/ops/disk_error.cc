#include "brick/server/ops/disk_error.h"

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/listing.h"
#include "brick/base/text/user_text.h"
#include "brick/server/ops/footprint.h"
#include "brick/server/state/replica_set.h"
#include "brick/server/state/server_state.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/open_files.h"

namespace voldfs::server {
namespace {

// An empty name stands for the listing. Returns whether it is unreadable.
bool examine_entry(ServerState& server, const Footprint::Name& entry) {
  store::Directories& directories = server.store.directories();
  const store::DirectoryPtr dir = directories.cached(entry.dir);
  if (!dir || entry.name == ".." || entry.name.find('/') != std::string_view::npos) return false;
  const auto read = entry.name.empty()
                        ? each_entry(dir->fd(), ".", [](const dirent&) { return true; })
                        : store::xattr_kinds_at(dir->fd(), std::string(entry.name).c_str()).map([](auto) {});
  if (read || !is_damage(read.error(), server.store.dot())) return false;
  if (server.set != nullptr) server.set->met_unreadable(dir->fd(), entry.name);
  else directories.unreadable().note(dir->fd(), entry.name);
  return true;
}

// A primary's disk has told its set already.
void note_unreadable_data(ServerState& server, uint64_t session, const wire::RequestView& read) {
  const auto body = read.as<wire::IoBody>();
  const auto file = body ? server.store.open_files().find(session, body->open) : nullptr;
  if (file && !file->failed) server.store.directories().unreadable().note(file->fd.get(), "");
}

}  // namespace

void examine_disk_error(ServerState& server, uint64_t session, const wire::RequestView& request, int status) {
  if (status == 0 || (!is_unreadable(Error(status)) && status != EROFS && status != ESHUTDOWN)) return;
  const store::RootScope root;
  const Footprint footprint = Footprint::of(request);
  bool is_found = false;
  for (const Footprint::Name& entry : {footprint.names[0], footprint.names[1], {footprint.read.id, request.name}})
    is_found = is_found || examine_entry(server, entry);
  if (server.set != nullptr)
    server.set->check_disk(!is_found && (status == EUCLEAN || status == EBADMSG), request.name);
  else if (request.op() == wire::Op::kRead) note_unreadable_data(server, session, request);
}

int status_of(const wire::RequestView& request, Error error) {
  // A file system that takes only UTF-8 says that of other names.
  const auto is_utf8 = [](std::string_view name) { return escape_invalid_utf8(name) == name; };
  if (error.code == EILSEQ && !(is_utf8(request.name) && is_utf8(request.name2))) return EILSEQ;
  return is_disk_error(error) && !is_unreadable(error) ? EIO : error.code;
}

}  // namespace voldfs::server
