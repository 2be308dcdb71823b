#include "tools/ctl/dashboard/page_server.h"

#include <httplib.h>
#include <sys/socket.h>

#include <algorithm>

#include "mgmt/util/secret.h"
#include "tools/ctl/dashboard/page_files.h"

namespace voldfs::ctl {
namespace {

constexpr const char* kPageAddress = "127.0.0.1";
constexpr size_t kPageTokenSize = 16;
constexpr size_t kPageThreads = 16;  // a browser opens six connections; further ones wait for a thread

// The library compresses text/* and the bare application types with Brotli's slowest setting. The large files avoid it.
const char* media_type_of(std::string_view name) {
  if (name.ends_with(".html")) return "text/html; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  if (name.ends_with(".svg")) return "image/svg+xml";
  if (name.ends_with(".json")) return "application/json; charset=utf-8";
  return "application/javascript; charset=utf-8";
}

void refuse_request(int status, const std::string& sentence, httplib::Response& response) {
  response.status = status;
  response.set_content(sentence + "\n", "text/plain");
}

}  // namespace

PageServer::PageServer()
    : root_("/" + mgmt::to_hex(mgmt::random_bytes(kPageTokenSize))), server_(std::make_unique<httplib::Server>()) {
  server_->new_task_queue = [] { return new httplib::ThreadPool(kPageThreads); };
  server_->set_keep_alive_max_count(1);  // an idle connection would hold a thread
  // The library's default is SO_REUSEPORT, with which two dashboards would share a port.
  server_->set_socket_options([](int fd) {
    const int yes = 1;
    ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
  });
  // With trusted types the browser refuses to turn any string into markup.
  server_->set_default_headers({{"Content-Security-Policy",
                                 "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
                                 "require-trusted-types-for 'script'"},
                                {"X-Content-Type-Options", "nosniff"},
                                {"Referrer-Policy", "no-referrer"},
                                {"Cache-Control", "no-store"}});
}

PageServer::~PageServer() = default;

Explained<std::string> PageServer::bind(uint16_t port) {
  const int bound = port == 0 ? server_->bind_to_any_port(kPageAddress) : port;
  if (bound < 0) return explain("Cannot listen on any port of 127.0.0.1. Is the loopback interface up?");
  if (port != 0 && !server_->bind_to_port(kPageAddress, port))
    return explain("Port " + std::to_string(port) +
                   " is in use or not permitted. Specify another port, or omit --port.");
  return std::string("http://") + kPageAddress + ":" + std::to_string(bound) + root_ + "/";
}

void PageServer::run(const StatusSource& status) {
  // Before routing, so that the body of a request is never read.
  server_->set_pre_routing_handler([this, status](const httplib::Request& request, httplib::Response& response) {
    answer(request, status, response);
    return httplib::Server::HandlerResponse::Handled;
  });
  server_->listen_after_bind();
}

void PageServer::answer(const httplib::Request& request, const StatusSource& status,
                        httplib::Response& response) const {
  const std::string_view path = request.path;
  if (!mgmt::same(path.substr(0, path.find('/', 1)), root_))
    return refuse_request(
        403, "Open the complete URL that voldctl dashboard printed. The URL changes each time the dashboard starts.",
        response);
  if (request.method != "GET" && request.method != "HEAD") {
    response.set_header("Allow", "GET, HEAD");
    return refuse_request(405, "The dashboard is read-only.", response);
  }
  if (path == root_) return response.set_redirect(root_ + "/");
  const std::string_view name = path.substr(root_.size() + 1);
  if (name == "status.json")
    return response.set_content(status(request.get_param_value("volume")), media_type_of(name));
  const auto files = page_files();
  const auto file = std::ranges::find(files, name.empty() ? "index.html" : name, &PageFile::name);
  if (file == files.end()) return refuse_request(404, "The dashboard has no such file.", response);
  response.set_content(file->content.data(), file->content.size(), media_type_of(file->name));
}

}  // namespace voldfs::ctl
