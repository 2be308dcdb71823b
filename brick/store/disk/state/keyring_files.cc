#include "brick/store/disk/state/keyring_files.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <system_error>
#include <utility>

#include "brick/base/config/secret_text.h"
#include "brick/base/config/servers_key.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::store {
namespace {

constexpr char kKeyringCopy[] = "keyring";
constexpr size_t kKeyringFileMax = 1024;

// Leaves `value` as it is if the file is missing or refused.
template <class T>
Explained<void> read_roots_file(const std::string& path, Explained<T> (*parse)(std::string_view), T& value) {
  if (path.empty()) return {};
  const auto refuse = [&](const std::string& why) { return explain(path + " is ignored: " + why); };
  const unique_fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY | O_NONBLOCK));
  if (!file && errno == ENOENT) return {};
  struct stat found {};
  if (!file || ::fstat(file.get(), &found) != 0) return refuse(std::generic_category().message(errno) + ".");
  // The map may lie in a directory where others can make files.
  if (!S_ISREG(found.st_mode) || found.st_uid != 0 || (found.st_mode & 077) != 0)
    return refuse("It must be a regular file owned by root, with mode 0600.");
  std::array<char, kKeyringFileMax> text{};
  const ssize_t size = ::read(file.get(), text.data(), text.size());
  if (size < 0) return refuse(std::generic_category().message(errno) + ".");
  auto given = parse({text.data(), static_cast<size_t>(size)});
  if (!given) return refuse(given.error());
  value = std::move(*given);
  return {};
}

Explained<Secret> parse_servers_key(std::string_view text) { return parse_secret_text(text, "The servers' key"); }

void note_keyring_problem(const Explained<void>& read, const Explained<void>& saved, std::string& last) {
  const std::string problem = !read ? read.error() : !saved ? saved.error() : "";
  if (problem != last && !problem.empty()) spdlog::warn("keyring_problem reason=\"{}\"", problem);
  last = problem;
}

}  // namespace

KeyringFiles::KeyringFiles(int dot, const Secret& secret, std::string given_path, std::string given_key_path)
    : dot_(dot), given_path_(std::move(given_path)), given_key_path_(std::move(given_key_path)), keyring_{secret} {
  const RootScope root;
  const auto text = read_small_file(dot_, kKeyringCopy);
  const auto copy = Keyring::parse(text.value_or(""));
  // `secret` is written last, and may have been replaced by hand.
  if (copy && copy->current == secret) keyring_ = *copy;
  else if (text || text.error().code != ENOENT) spdlog::warn("keyring_copy_ignored file=.voldfs/{}", kKeyringCopy);
  saved_ = keyring_;
  // save_key() mends a copy that cannot be read, or else reports that there is no key.
  servers_key_ = saved_key_ = parse_servers_key(read_small_file(dot_, kServersKeyFile).value_or("")).value_or(Secret());
}

const Keyring& KeyringFiles::refresh(int64_t now_s) {
  const RootScope root;
  const auto read = read_given();
  keyring_ = keyring_.at(now_s);
  note_keyring_problem(read, save(), problem_);
  return keyring_;
}

const Secret& KeyringFiles::refresh_servers_key(bool keeps_copy) {
  const RootScope root;
  const auto read = read_given_key();
  note_keyring_problem(read, keeps_copy ? save_key() : Explained<void>(), key_problem_);
  return servers_key_;
}

Explained<void> KeyringFiles::read_given() { return read_roots_file(given_path_, Keyring::parse, keyring_); }

Explained<void> KeyringFiles::read_given_key() {
  return read_roots_file(given_key_path_, parse_servers_key, servers_key_);
}

Explained<void> KeyringFiles::save_key() {
  if (servers_key_.empty())
    return explain(
        "The volume has snapshots or named keys, but this brick does not have the servers' key, which both need.");
  if (servers_key_ == saved_key_) return {};
  if (const auto done = write_small_file(dot_, kServersKeyFile, secret_digits(servers_key_) + '\n', 0600); !done)
    return explain("The servers' key cannot be saved: " + std::generic_category().message(done.error().code) + ".");
  saved_key_ = servers_key_;
  return {};
}

Explained<void> KeyringFiles::save() {
  if (keyring_ == saved_) return {};
  Result<void> done;
  if (!keyring_.previous.empty()) done = write_small_file(dot_, kKeyringCopy, keyring_.text(), 0600);
  else if (::unlinkat(dot_, kKeyringCopy, 0) != 0 && errno != ENOENT) done = fail_errno();
  if (done) done = write_small_file(dot_, "secret", secret_digits(keyring_.current) + '\n', 0600);
  if (!done)
    return explain(
        "The volume's secret cannot be saved in .voldfs: " + std::generic_category().message(done.error().code) + ".");
  saved_ = keyring_;
  return {};
}

}  // namespace voldfs::store
