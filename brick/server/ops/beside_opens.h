#pragma once

#include <optional>

#include "brick/server/state/server_state.h"
#include "brick/store/tables/open_files.h"

// A descriptor that was handed out for reading may outlast the volume's first snapshot, and the kernel cannot give it
// back. It also maps every further open of that mount by way of the descriptor. Such an open is *beside* it. Its reads
// and writes come to the brick, but its stores into a shared mapping do not.
namespace voldfs::server {

// Lives while a request runs. It does nothing unless the request opens a file beside a descriptor, in a way that allows
// a writable mapping. Then it pins the file, which holds off further snapshots. The request's thread.
class MappableOpen {
 public:
  MappableOpen(ServerState& server, const wire::RequestView& request);
  ~MappableOpen();
  MappableOpen(const MappableOpen&) = delete;
  MappableOpen& operator=(const MappableOpen&) = delete;

  // Copies all data of the file that the snapshots still share with it. Call it before the request takes its locks.
  // Returns 0, or the status to refuse the request with. ENOSPC comes before the first copy.
  int keep_file(const Session& session);

 private:
  ServerState& server_;
  std::optional<wire::ObjectRef> file_;
};

// Counts an open that has got no descriptor among the pins, if it may be beside one. It then keeps that descriptor in
// the kernel. Returns whether it pins the file.
bool count_if_beside(ServerState& server, const wire::ObjectRef& file, store::OpenFile& open);
// Undoes that, and closes the brick's descriptor of the open. Does nothing for an open that was not counted.
void uncount_beside(ServerState& server, std::shared_ptr<store::OpenFile> closed);

}  // namespace voldfs::server
