#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "brick/base/result.h"

namespace httplib {
class Server;
struct Request;
struct Response;
}  // namespace httplib

namespace voldfs::ctl {

// Serves the dashboard's files and status.json on 127.0.0.1. Every path begins with a random token, which keeps out the
// machine's other users and the other pages in a browser.
class PageServer {
 public:
  // Returns the text of status.json; `volume` is its query parameter. Called on several threads at once.
  using StatusSource = std::function<std::string(const std::string& volume)>;

  PageServer();
  ~PageServer();

  // Listens on `port`, or on a free one if it is 0. Returns the page's URL.
  Explained<std::string> bind(uint16_t port);
  // Answers requests. Returns only if accepting connections fails.
  void run(const StatusSource& status);

 private:
  void answer(const httplib::Request& request, const StatusSource& status, httplib::Response& response) const;

  const std::string root_;  // "/TOKEN"
  const std::unique_ptr<httplib::Server> server_;
};

}  // namespace voldfs::ctl
