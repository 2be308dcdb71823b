#include "tests/lib/embedded_replicas.h"

#include <cstdio>
#include <cstdlib>
#include <utility>

namespace voldfs::test {

EmbeddedReplicas::EmbeddedReplicas(const dht::BrickEntry& brick, Replicas replicas, replica::ReplicaOptions options)
    : ReplicaSet(brick, replicas), options_(std::move(options)) {}

void EmbeddedReplicas::launch(size_t index, bool is_first) {
  const ReplicaEntry& entry = entries().at(index);
  replica::ReplicaOptions options = options_;
  options.is_first = is_first;
  options.server.port = entry.port;
  options.server.store.init = true;
  options.server.store.path = entry.path;
  options.server.store.replica = entry.id;
  options.server.store.boot = boots_.at(index);
  auto started = replica::Replica::start(std::move(options));
  if (!started) {
    std::fprintf(stderr, "the replica %s does not start: %s\n", entry.path.c_str(), started.error().c_str());
    std::abort();
  }
  replicas_.at(index) = std::move(*started);
}

void EmbeddedReplicas::stop(size_t index) {
  if (is_running(index)) at(index).stop();
  replicas_.at(index).reset();
}

void EmbeddedReplicas::kill(size_t index) {
  if (is_running(index)) at(index).kill();
  replicas_.at(index).reset();
}

void EmbeddedReplicas::crash_host(size_t index) {
  kill(index);
  boots_.at(index) = Id::random();
}

nlohmann::json EmbeddedReplicas::brick_status(size_t index) {
  return is_running(index) ? nlohmann::json::parse(at(index).status()) : nlohmann::json::object();
}

}  // namespace voldfs::test
