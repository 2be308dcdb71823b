#include "tools/csi/call/serve.h"

#include <spdlog/spdlog.h>

#include "brick/base/text/user_text.h"

namespace voldfs::csi {
namespace {

Deadline deadline_of(const grpc::ServerContext& context) {
  const auto now = std::chrono::system_clock::now();
  const auto end = std::clamp(context.deadline(), now, now + std::chrono::milliseconds(kCallMsMax));
  const int64_t left_ms = std::chrono::floor<std::chrono::milliseconds>(end - now).count();
  return Deadline::in_ms(left_ms - std::min(kAnswerMs, left_ms / 4));
}

}  // namespace

grpc::Status serve(const char* call, const std::string& subject, const grpc::ServerContext& context,
                   const std::function<Answer<void>(const Deadline&)>& work) {
  Answer<void> done;
  try {
    done = work(deadline_of(context));
  } catch (const std::exception& error) {  // no memory, or no thread
    done = refuse(Code::UNAVAILABLE, std::string("Internal error in the driver: ") + error.what() + ".");
  }
  if (done) return grpc::Status::OK;
  const std::string message = escape_invalid_utf8(done.error().message.substr(0, kMessageSizeMax));
  spdlog::warn("call_refused call={} claim={} code={} reason=\"{}\"", call, quote_for_message(subject),
               static_cast<int>(done.error().code), message);
  return {done.error().code, message};
}

}  // namespace voldfs::csi
