#include "brick/store/disk/keyring_files.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <system_error>
#include <utility>

#include "brick/base/config/secret_text.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/credentials.h"
#include "brick/store/disk/small_file.h"

namespace voldfs::store {
namespace {

constexpr char kKeyringCopy[] = "keyring";
constexpr size_t kKeyringFileMax = 1024;

}  // namespace

KeyringFiles::KeyringFiles(int dot, const Secret& secret, std::string given_path)
    : dot_(dot), given_path_(std::move(given_path)), keyring_{secret} {
  const RootScope root;
  const auto text = read_small_file(dot_, kKeyringCopy);
  const auto copy = Keyring::parse(text.value_or(""));
  // `secret` is written last, and may have been replaced by hand.
  if (copy && copy->current == secret) keyring_ = *copy;
  else if (text || text.error().code != ENOENT) spdlog::warn("keyring_copy_ignored file=.voldfs/{}", kKeyringCopy);
  saved_ = keyring_;
}

const Keyring& KeyringFiles::refresh(int64_t now_s) {
  const RootScope root;
  const auto read = read_given();
  keyring_ = keyring_.at(now_s);
  const auto saved = save();
  const std::string problem = !read ? read.error() : !saved ? saved.error() : "";
  if (problem != problem_ && !problem.empty()) spdlog::warn("keyring_problem reason=\"{}\"", problem);
  problem_ = problem;
  return keyring_;
}

Explained<void> KeyringFiles::read_given() {
  if (given_path_.empty()) return {};
  const auto refuse = [this](const std::string& why) { return explain(given_path_ + " is ignored: " + why); };
  const unique_fd file(::open(given_path_.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY | O_NONBLOCK));
  if (!file && errno == ENOENT) return {};
  struct stat found {};
  if (!file || ::fstat(file.get(), &found) != 0) return refuse(std::generic_category().message(errno) + ".");
  // The map may lie in a directory where others can make files.
  if (!S_ISREG(found.st_mode) || found.st_uid != 0 || (found.st_mode & 077) != 0)
    return refuse("It must be a regular file of root with mode 0600.");
  std::array<char, kKeyringFileMax> text{};
  const ssize_t size = ::read(file.get(), text.data(), text.size());
  if (size < 0) return refuse(std::generic_category().message(errno) + ".");
  auto given = Keyring::parse({text.data(), static_cast<size_t>(size)});
  if (!given) return refuse(given.error());
  keyring_ = std::move(*given);
  return {};
}

Explained<void> KeyringFiles::save() {
  if (keyring_ == saved_) return {};
  Result<void> done;
  if (!keyring_.previous.empty()) done = write_small_file(dot_, kKeyringCopy, keyring_.text(), 0600);
  else if (::unlinkat(dot_, kKeyringCopy, 0) != 0 && errno != ENOENT) done = fail_errno();
  if (done) done = write_small_file(dot_, "secret", secret_digits(keyring_.current) + '\n', 0600);
  if (!done)
    return explain("It cannot be saved in .voldfs: " + std::generic_category().message(done.error().code) + ".");
  saved_ = keyring_;
  return {};
}

}  // namespace voldfs::store
