#include "mgmt/net/strangers.h"

#include <sys/socket.h>

#include <algorithm>
#include <memory>

namespace voldfs::mgmt {

// Where an SSL keeps its Stranger, which ends with it.
int Strangers::index() {
  static const int made =
      ::SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, [](void*, void* kept, CRYPTO_EX_DATA*, int, long, void*) {
        const std::unique_ptr<Stranger> stranger(static_cast<Stranger*>(kept));
        if (stranger) stranger->among->leave(stranger.get());
      });
  return made;
}

void Strangers::met(SSL* ssl) {
  if (::SSL_get_ex_data(ssl, index())) return;  // a later handshake of the same connection
  auto stranger = std::make_unique<Stranger>(Stranger{this, ::SSL_get_fd(ssl)});
  if (::SSL_set_ex_data(ssl, index(), stranger.get()) != 1) return;  // out of memory
  const std::lock_guard lock(mutex_);
  here_.push_back(stranger.release());
  make_room();
}

void Strangers::make_room() {
  for (; here_.size() > max_; here_.pop_front()) ::shutdown(here_.front()->fd, SHUT_RDWR);  // its thread closes it
}

void Strangers::send_away() {
  const std::lock_guard lock(mutex_);
  max_ = 0;
  make_room();
}

void Strangers::known(const SSL* ssl) {
  if (auto* const stranger = static_cast<Stranger*>(::SSL_get_ex_data(ssl, index()))) leave(stranger);
}

void Strangers::received(SSL* ssl, size_t size) {
  auto* const stranger = static_cast<Stranger*>(::SSL_get_ex_data(ssl, index()));
  if (!stranger) return;
  const std::lock_guard lock(stranger->among->mutex_);
  const auto& here = stranger->among->here_;
  if (std::find(here.begin(), here.end(), stranger) == here.end()) return;  // it is known by now
  stranger->received += size;
  if (stranger->received <= kReceivedMax) return;
  ::SSL_set_shutdown(ssl, SSL_RECEIVED_SHUTDOWN);  // what it goes on sending is not read: tcp(7) would still deliver it
  ::shutdown(stranger->fd, SHUT_RDWR);
}

void Strangers::leave(Stranger* stranger) {
  const std::lock_guard lock(mutex_);
  here_.remove(stranger);
}

}  // namespace voldfs::mgmt
