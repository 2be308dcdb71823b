#pragma once

#include <openssl/ssl.h>

#include <cstddef>
#include <list>
#include <mutex>

namespace voldfs::mgmt {

// The peers that are connected to a server and have not shown a credential yet. Each can keep a thread busy for as long
// as it likes, so their number is limited: beyond that the oldest connection is closed, so that a new one finds a free
// thread. A peer with a credential shows it within a few milliseconds. Outlives the connections of its contexts. Any
// thread.
class Strangers {
 public:
  explicit Strangers(size_t max) : max_(max) {}
  Strangers(const Strangers&) = delete;
  Strangers& operator=(const Strangers&) = delete;

  // Called when a handshake begins. It is none any more when its SSL is freed, which is before its socket is closed.
  void met(SSL* ssl);
  // It has shown a credential: it may take its time.
  void known(const SSL* ssl);
  // It has sent a record of so many bytes. A stranger that sends more than a request's head may have is hung up on, for
  // the server keeps whatever it sends until that head ends.
  static void received(SSL* ssl, size_t size);
  // The server ends: nobody is waited for any more.
  void send_away();

 private:
  struct Stranger {
    Strangers* among;
    int fd;
    size_t received = 0;
  };
  void leave(Stranger* stranger);
  void make_room();  // REQUIRES: mutex_ is held
  static int index();

  static constexpr size_t kReceivedMax = 128u << 10;  // with the first records of a body that follows at once

  std::mutex mutex_;
  size_t max_;                 // guarded by mutex_
  std::list<Stranger*> here_;  // guarded by mutex_; who came first stands first
};

}  // namespace voldfs::mgmt
