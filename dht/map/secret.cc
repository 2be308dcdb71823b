#include "dht/map/secret.h"

#include <fcntl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cstring>

#include "brick/base/config/secret_text.h"
#include "brick/base/id.h"
#include "brick/base/unique_fd.h"
#include "dht/map/volume_map.h"

namespace voldfs::dht {
namespace {

std::string what_happened(const std::string& doing, const std::string& path) {
  return "Cannot " + doing + ' ' + path + ": " + std::strerror(errno) + '.';
}

}  // namespace

Explained<std::vector<uint8_t>> read_secret(const std::string& path) {
  unique_fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK));
  if (!fd) {
    if (errno != ENOENT) return explain(what_happened("open the secret", path));
    return explain(
        "The volume's secret " + path +
        " is missing. Check the name of the volume. If it is correct, create that file with mode 0600 from the output "
        "of `voldctl volume secret VOLUME` on one of the servers.");
  }
  struct stat st;
  if (::fstat(fd.get(), &st) != 0) return explain(what_happened("stat the secret", path));
  if (!S_ISREG(st.st_mode)) return explain("The secret " + path + " is not a regular file.");
  if ((st.st_mode & 077) != 0) {
    return explain(
        "The secret " + path +
        " is accessible to users other than its owner. Run chmod 600 on it, and replace the secret if someone "
        "else may have read it.");
  }
  auto secret = read_secret_text(path);
  if (!secret) return explain(secret.error() + " Copy it again from the server on which the volume was created.");
  return secret;
}

Explained<void> make_secret(const std::string& path) {
  std::array<uint8_t, kSecretSize> secret;
  if (::getrandom(secret.data(), secret.size(), 0) != static_cast<ssize_t>(secret.size())) {
    return explain(std::string("Cannot get random bytes from the kernel: ") + std::strerror(errno) + '.');
  }
  const std::string text = Id::from_bytes(secret.data()).hex() + Id::from_bytes(secret.data() + 16).hex() + '\n';
  unique_fd fd(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!fd) return explain(what_happened("create the secret", path));
  // One write of 65 bytes is whole or not at all, but for a full disk.
  if (::write(fd.get(), text.data(), text.size()) != static_cast<ssize_t>(text.size()) || ::fsync(fd.get()) != 0) {
    std::string sentence = what_happened("write the secret", path);
    ::unlink(path.c_str());
    return explain(std::move(sentence));
  }
  return {};
}

}  // namespace voldfs::dht
