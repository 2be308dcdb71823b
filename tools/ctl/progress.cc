#include "tools/ctl/progress.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <chrono>

#include "brick/base/clock.h"

namespace voldfs::ctl {

namespace {

constexpr std::chrono::milliseconds kSilentFirst{1000}, kPeriod{300};

// One line of the terminal, so that it can be taken back.
std::string fitted(std::string text) {
  winsize size{};
  const size_t columns = ::ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 1 ? size.ws_col - 1u : 79;
  if (text.size() > columns) text = text.substr(0, columns > 3 ? columns - 3 : 0) + "...";
  return text;
}

// At once: a line that is half there looks like nothing.
void put(const std::string& text) { static_cast<void>(!::write(STDERR_FILENO, text.data(), text.size())); }

}  // namespace

Progress::Progress(bool quiet, Describe describe) : describe_(std::move(describe)), begun_ms_(boottime_ms()) {
  if (!quiet && ::isatty(STDERR_FILENO)) thread_.start("progress", [this] { run(); });
}

void Progress::run() {
  bool shown = false;
  for (auto wait = kSilentFirst; thread_.wait(wait.count()); wait = kPeriod) {
    const std::string text = describe_();
    if (text.empty()) continue;
    put("\r" + fitted(text + " (" + std::to_string((boottime_ms() - begun_ms_) / 1000) + " s)") + "\033[K");
    shown = true;
  }
  if (shown) put("\r\033[K");
}

}  // namespace voldfs::ctl
