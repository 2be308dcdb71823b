#pragma once

#include <optional>

#include "brick/server/state/server_state.h"
#include "brick/store/tables/open_files.h"

// Protects snapshots from writes through shared mappings, which the brick cannot see.
//
// With passthrough, a brick passes a descriptor of a file to a mount on the same server, and the kernel then accesses
// the file directly. A descriptor that was passed for reading may still be in use after the volume's first snapshot,
// because the kernel cannot give it back. The kernel also uses that descriptor to map every further open of the file on
// that mount. Such an open is said to be *beside* the descriptor. Its reads and writes reach the brick as requests, but
// its stores into a shared mapping do not.
namespace voldfs::server {

// Exists while a request runs, on the request's thread. It does nothing unless the request opens a file beside a passed
// descriptor, in a mode that allows a writable mapping. In that case it pins the file, which prevents further
// snapshots.
class MappableOpen {
 public:
  MappableOpen(ServerState& server, const wire::RequestView& request);
  ~MappableOpen();
  MappableOpen(const MappableOpen&) = delete;
  MappableOpen& operator=(const MappableOpen&) = delete;

  // Saves all data of the file that the snapshots still share with it. Call it before the request takes its locks.
  // Returns 0, or the status with which to refuse the request. If the data does not fit, it returns ENOSPC before it
  // copies anything.
  int keep_file(const Session& session);

 private:
  ServerState& server_;
  std::optional<wire::ObjectRef> file_;
};

// Call for an open that was not passed a descriptor. If the open may be beside one, the function adds it to the
// server's pins, because the open keeps that descriptor alive in the kernel. Returns whether the open pins the file.
bool count_if_beside(ServerState& server, const wire::ObjectRef& file, store::OpenFile& open);
// Undoes count_if_beside(), and closes the brick's descriptor of the open. Does nothing for an open that was not
// counted.
void uncount_beside(ServerState& server, std::shared_ptr<store::OpenFile> closed);

}  // namespace voldfs::server
