#include "brick/base/text/input_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <string_view>
#include <system_error>

#include "brick/base/unique_fd.h"

namespace voldfs {
namespace {

// By its byte order mark, or by the zero bytes that ASCII characters have in UTF-16.
bool looks_like_utf16(std::string_view text) {
  if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff")) return true;
  if (text.size() < 4) return false;
  const auto is_zero = [&](size_t index) { return text[index] == '\0'; };
  return is_zero(0) == is_zero(2) && is_zero(1) == is_zero(3) && is_zero(0) != is_zero(1);
}

}  // namespace

Result<std::string> read_at_most(const std::string& path, size_t size_max) {
  return read_at_most(AT_FDCWD, path, size_max);
}

Result<std::string> read_at_most(int directory, const std::string& path, size_t size_max, int flags) {
  const unique_fd fd(::openat(directory, path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY | flags));
  if (!fd) return fail_errno();
  std::string content;
  struct stat st {};
  if (::fstat(fd.get(), &st) == 0 && S_ISREG(st.st_mode)) {
    if (static_cast<size_t>(st.st_size) > size_max) return fail(EFBIG);
    content.reserve(static_cast<size_t>(st.st_size));
  }
  std::array<char, 65536> buffer;
  for (;;) {
    const ssize_t size = ::read(fd.get(), buffer.data(), buffer.size());
    if (size < 0 && errno == EINTR) continue;
    if (size < 0) return fail_errno();
    if (size == 0) return content;
    if (static_cast<size_t>(size) > size_max - content.size()) return fail(EFBIG);
    content.append(buffer.data(), static_cast<size_t>(size));
  }
}

Explained<std::string> read_text_file(const std::string& path, size_t size_max) {
  auto text = read_at_most(path, size_max);
  if (!text && text.error().code == EFBIG) return explain(path + " is larger than " + size_limit_text(size_max) + ".");
  if (!text) return explain(path + " cannot be read: " + std::generic_category().message(text.error().code) + ".");
  if (looks_like_utf16(*text)) return explain(path + " is encoded in UTF-16. Save it as UTF-8.");
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  if (text->starts_with(kByteOrderMark)) text->erase(0, kByteOrderMark.size());
  return std::move(*text);
}

std::string size_limit_text(size_t bytes) {
  if (bytes % (size_t{1} << 20) == 0) return std::to_string(bytes >> 20) + " MiB";
  if (bytes % (size_t{1} << 10) == 0) return std::to_string(bytes >> 10) + " KiB";
  return std::to_string(bytes) + " bytes";
}

}  // namespace voldfs
