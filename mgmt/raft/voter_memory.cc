#include "mgmt/raft/voter_memory.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <optional>
#include <string_view>

#include "brick/base/unique_fd.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/files.h"

namespace voldfs::mgmt {

namespace {

// One block of the file; nothing: it is damaged, or was never written.
struct Block {
  VoterMemory::Promise promise;
  uint64_t count = 0;
};

std::optional<Block> parse_block(std::string_view text) try {
  const auto document = parse_document(text);
  if (!document) return std::nullopt;
  const auto cluster = Id::parse(document->at("cluster").get<std::string>());
  if (!cluster) return std::nullopt;
  return Block{{*cluster, document->at("voter").get<uint64_t>(), document->at("term").get<uint64_t>(),
                document->at("vote").get<uint64_t>(), document->at("last_index").get<uint64_t>()},
               document->at("count").get<uint64_t>()};
} catch (const std::exception&) {
  return std::nullopt;
}

std::string block_text(const Block& block) {
  const nlohmann::json document = {{"cluster", block.promise.cluster.uuid()},
                                   {"voter", block.promise.voter},
                                   {"term", block.promise.term},
                                   {"vote", block.promise.vote},
                                   {"last_index", block.promise.last_index},
                                   {"count", block.count}};
  std::string text = document_text_of(document.dump());
  text.insert(text.size() - 1, VoterMemory::kBlockSize - text.size(), ' ');
  return text;
}

}  // namespace

Result<VoterMemory::Promise> VoterMemory::load() const {
  const auto text = read_file(path_);
  if (!text) return fail(text.error());
  std::optional<Block> newest;
  for (size_t at = 0; at < text->size() && at < 2 * kBlockSize; at += kBlockSize) {
    const auto block = parse_block(std::string_view(*text).substr(at, kBlockSize));
    if (block && (!newest || block->count > newest->count)) newest = block;
  }
  if (!newest) return fail(EBADMSG);
  return newest->promise;
}

Explained<void> VoterMemory::write(const Promise& promise) {
  const std::string text = block_text({promise, ++count_});
  struct stat st {};
  const unique_fd fd(::open(path_.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW));
  if (fd && file_ != 0 && ::fstat(fd.get(), &st) == 0 && st.st_ino == file_ && st.st_size == 2 * kBlockSize) {
    const off_t at = static_cast<off_t>(count_ % 2 * kBlockSize);
    const ssize_t written = ::pwrite(fd.get(), text.data(), text.size(), at);
    fault_point_of_file(path_, "written");
    if (written == static_cast<ssize_t>(text.size()) && ::fdatasync(fd.get()) == 0) return {};
  }
  // Not there yet, or not any more, or another's, or the disk would not take it.
  file_ = 0;
  if (auto made = write_file(path_, text + text, 0600); !made) return made;
  if (::stat(path_.c_str(), &st) == 0) file_ = st.st_ino;
  return {};
}

void VoterMemory::save(const Promise& promise) {
  if (promise != saved_) save_now(promise);
}

void VoterMemory::save_now(const Promise& promise) {
  const auto written = write(promise);
  if (written) {
    saved_ = promise;
    warned_ = false;
  } else if (!warned_) {
    warned_ = true;
    spdlog::warn("voter_memory_not_written path={} reason={}", path_, written.error());
  }
}

void VoterMemory::keep() {
  struct stat st {};
  if (file_ != 0 && (::stat(path_.c_str(), &st) != 0 || st.st_ino != file_)) save_now(saved_);
}

bool VoterMemory::forgotten(const Promise& promised, const Promise& log) {
  if (promised.cluster != log.cluster || promised.voter != log.voter) return false;  // of a former life
  if (log.term != promised.term) return log.term < promised.term || log.last_index < promised.last_index;
  return log.last_index < promised.last_index || (promised.vote != 0 && log.vote != promised.vote);
}

}  // namespace voldfs::mgmt
