#include "brick/store/disk/handles/handle_key.h"

#include <fcntl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <string>

#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/handles/id_folder.h"

namespace voldfs::store {

Result<void> renew_handle_key(int dot) {
  std::array<char, 32> key{};
  if (::getrandom(key.data(), key.size(), 0) != std::ssize(key)) return fail(EIO);
  return write_small_file(dot, "key", {key.data(), key.size()}, S_IRUSR | S_IWUSR);
}

bool is_copy_beside_original(int root, int dot) {
  const std::string entry = "index/" + IdFolder::path(kRootId);
  std::array<char, 256> text{};
  const ssize_t size = ::readlinkat(dot, entry.c_str(), text.data(), text.size());
  if (size < 0) return false;
  const std::array<uint8_t, 16> no_key{};
  const auto indexed = Handles(root, no_key).open_index_text({text.data(), static_cast<size_t>(size)}, O_PATH);
  struct stat original {};
  struct stat own {};
  return indexed && ::fstat(indexed->get(), &original) == 0 && ::fstat(root, &own) == 0 &&
         (original.st_ino != own.st_ino || original.st_dev != own.st_dev);
}

}  // namespace voldfs::store
