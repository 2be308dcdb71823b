#include "mgmt/util/files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <memory>
#include <set>

#include "brick/base/clock.h"
#include "brick/base/id.h"
#include "brick/base/text/input_file.h"
#include "brick/base/text/json_input.h"
#include "brick/base/unique_fd.h"
#include "mgmt/util/fault_point.h"

namespace voldfs::mgmt {

namespace {

constexpr unsigned kBegin = SYNC_FILE_RANGE_WRITE;  // of sync_file_range(2)
constexpr unsigned kAwait = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER;

tl::unexpected<std::string> failed(const char* what, const std::string& path) {
  const int error = errno;
  return explain(std::string("Could not ") + what + " " + path + ": " + std::strerror(error) + ".");
}

Result<void> write_all(int fd, std::string_view content) {
  while (!content.empty()) {
    const ssize_t n = ::write(fd, content.data(), content.size());
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return fail_errno();
    content.remove_prefix(static_cast<size_t>(n));
  }
  return {};
}

std::string digits_of(uint64_t sum) {
  char digits[17];
  snprintf(digits, sizeof digits, "%016llx", static_cast<unsigned long long>(sum));
  return digits;
}

std::string checksum_of(std::string_view text) { return digits_of(XXH3_64bits(text.data(), text.size())); }

std::string checksum(const nlohmann::json& document) { return checksum_of(document.dump()); }

constexpr char kCompactHead[] = "{\"checksum\":\"";  // of what document_text_of() makes
constexpr size_t kCompactHeadSize = sizeof kCompactHead - 1 + 16 + 2;

// Whether the text is one of document_text_of() and whole. Of megabytes that is known much sooner than by writing the
// document again.
bool is_whole_compact(std::string_view text) {
  if (text.size() <= kCompactHeadSize || !text.starts_with(kCompactHead) || text.back() != '\n') return false;
  const std::unique_ptr<XXH3_state_t, decltype(&::XXH3_freeState)> sum(::XXH3_createState(), ::XXH3_freeState);
  const std::string_view rest = text.substr(kCompactHeadSize, text.size() - kCompactHeadSize - 1);
  ::XXH3_64bits_reset(sum.get());
  ::XXH3_64bits_update(sum.get(), "{", 1);
  ::XXH3_64bits_update(sum.get(), rest.data(), rest.size());
  return text.substr(sizeof kCompactHead - 1, 16) == digits_of(::XXH3_64bits_digest(sum.get()));
}

}  // namespace

FileBatch::~FileBatch() { drop(); }

void FileBatch::drop() {
  for (const Pending& file : pending_) ::unlink(file.temporary.c_str());
  pending_.clear();
}

Explained<void> FileBatch::add(const std::string& path, std::string_view content, mode_t mode) {
  if (pending_.size() >= kMax) {
    if (auto done = commit(); !done) return done;
  }
  // A name of its own: two writers of one file replace it one after the other.
  const std::string temporary = path + "." + Id::random().hex().substr(0, 8) + ".tmp";
  unique_fd fd(::open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
  if (!fd) return failed("create", temporary);
  pending_.push_back({path, temporary, std::move(fd)});
  fault_point_of_file(path, "created");
  const int file = pending_.back().fd.get();
  auto done = [&]() -> Explained<void> {
    if (::fchmod(file, mode) != 0) return failed("set the mode of", temporary);
    if (auto written = write_all(file, content); !written) {
      errno = written.error().code;
      return failed("write", temporary);
    }
    return {};
  }();
  if (!done) {
    ::unlink(temporary.c_str());
    pending_.pop_back();
  }
  return done;
}

Explained<void> FileBatch::commit() {
  auto done = put_in_place();
  if (!done) drop();
  return done;
}

Explained<void> FileBatch::put_in_place() {
  // All contents are on the disk before the first flush: so its commit of the journal is that of all.
  for (const unsigned how : {kBegin, kBegin | kAwait}) {
    for (const Pending& file : pending_) {
      if (::sync_file_range(file.fd.get(), 0, 0, how) != 0) return failed("write", file.temporary);
    }
  }
  for (const Pending& file : pending_) {
    if (::fsync(file.fd.get()) != 0) return failed("flush", file.temporary);
    fault_point_of_file(file.path, "written");
  }
  std::set<std::string> parents;
  while (!pending_.empty()) {
    const Pending& file = pending_.back();
    if (::rename(file.temporary.c_str(), file.path.c_str()) != 0) return failed("rename", file.temporary);
    fault_point_of_file(file.path, "renamed");
    const std::string parent = std::filesystem::path(file.path).parent_path();
    parents.insert(parent.empty() ? "." : parent);
    pending_.pop_back();
  }
  for (const std::string& parent : parents) {
    const unique_fd directory(::open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!directory || ::fsync(directory.get()) != 0) return failed("flush", parent);
  }
  return {};
}

Explained<void> write_file(const std::string& path, std::string_view content, mode_t mode) {
  FileBatch batch;
  if (auto added = batch.add(path, content, mode); !added) return added;
  return batch.commit();
}

Result<std::string> read_file(const std::string& path) { return read_at_most(path, kStateJson.size_max); }

Explained<bool> ensure_file(FileBatch& batch, const std::string& path, std::string_view content, mode_t mode) {
  struct stat st {};
  if (::lstat(path.c_str(), &st) == 0 && S_ISREG(st.st_mode) && (st.st_mode & 07777) == mode &&
      static_cast<size_t>(st.st_size) == content.size()) {
    if (const auto there = read_file(path); there && *there == content) return false;
  }
  if (auto made = make_directories(std::filesystem::path(path).parent_path(), 0755); !made)
    return explain(made.error());
  if (auto added = batch.add(path, content, mode); !added) return explain(added.error());
  return true;
}

Explained<bool> ensure_file(const std::string& path, std::string_view content, mode_t mode) {
  FileBatch batch;
  auto differs = ensure_file(batch, path, content, mode);
  if (!differs) return differs;
  if (auto done = batch.commit(); !done) return explain(done.error());
  return differs;
}

Explained<void> make_directories(const std::string& path, mode_t mode) {
  struct stat st {};
  if (path.empty() || (::stat(path.c_str(), &st) == 0 && S_ISDIR(st.st_mode))) return {};
  if (auto parent = make_directories(std::filesystem::path(path).parent_path(), 0755); !parent) return parent;
  if (::mkdir(path.c_str(), mode) != 0 && errno != EEXIST) return failed("create the directory", path);
  return {};
}

std::string document_text(nlohmann::json document) {
  document.erase("checksum");
  document["checksum"] = checksum(document);
  return document.dump(2) + "\n";
}

std::string document_text_of(std::string compact) {
  compact.replace(0, 1, kCompactHead + checksum_of(compact) + "\",");
  compact += '\n';
  return compact;
}

Explained<void> write_document(const std::string& path, nlohmann::json document, mode_t mode) {
  return write_file(path, document_text(std::move(document)), mode);
}

Result<nlohmann::json> read_document(const std::string& path) {
  const auto text = read_file(path);
  if (!text) return fail(text.error());
  return parse_document(*text);
}

Result<nlohmann::json> parse_document(std::string_view text) {
  auto document = parse_document(text, "");
  if (!document) return fail(EBADMSG);
  return std::move(*document);
}

Explained<nlohmann::json> parse_document(std::string_view text, const std::string& subject) {
  auto document = parse_json(text, kStateJson, subject);
  if (!document) return document;
  if (!document->is_object() || !document->contains("checksum"))
    return explain(subject + " has no checksum, so it was not written by voldfs.");
  const nlohmann::json said = std::move(document->at("checksum"));
  document->erase("checksum");
  if (!is_whole_compact(text) && said != checksum(*document))
    return explain(subject + " is damaged or was edited: its checksum does not match.");
  return document;
}

std::optional<int64_t> written_ms(const std::string& path) {
  struct stat st {};
  if (::stat(path.c_str(), &st) != 0) return std::nullopt;
  return boottime_ms() - std::max<int64_t>(::time(nullptr) - st.st_mtime, 0) * 1000;
}

}  // namespace voldfs::mgmt
