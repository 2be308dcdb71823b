#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "brick/base/background_thread.h"

namespace voldfs::ctl {

// One line on the terminal's stderr while a verb waits, rewritten in place and removed at the end; only after the first
// second, so that quick verbs show nothing. Nothing at all without a terminal, or if `quiet`: with --json or
// --mode=script.
class Progress {
 public:
  // Called again and again, on a thread of its own. Says what is being waited for: the verb and a few words.
  using Describe = std::function<std::string()>;
  Progress(bool quiet, Describe describe);

 private:
  void run();

  const Describe describe_;
  const int64_t begun_ms_;
  BackgroundThread thread_;
};

}  // namespace voldfs::ctl
