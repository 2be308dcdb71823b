#include "mgmt/member/node.h"

namespace voldfs::mgmt {

namespace {

constexpr auto kReadyTimeout = std::chrono::seconds(10);

}  // namespace

Explained<std::unique_ptr<Node>> Node::start(NodeOptions options) {
  std::unique_ptr<Node> node(new Node(std::move(options)));
  if (auto loaded = node->local_.load(); !loaded) return explain(loaded.error());
  node->intent_.load();
  if (auto opened = node->lifecycle_.open(); !opened) return explain(opened.error());
  node->driver_.start();
  if (node->log_.status().members.size() == 1) {
    node->local_.await(kReadyTimeout, [&](const ClusterState& state) {
      return node->local_.is_current() && !state.cluster.is_none();
    });
  }
  return node;
}

Node::~Node() {
  on_change(nullptr);
  on_event(nullptr);
}

}  // namespace voldfs::mgmt
