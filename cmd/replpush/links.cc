#include "cmd/replpush/links.h"

#include <utility>

#include "lib/common/coord/layout.h"
#include "lib/common/io/address.h"
#include "lib/common/rpc/advertised_socket.h"

namespace cantle::replpush {

using base::Code;

namespace {
constexpr base::Duration kLookEvery = std::chrono::milliseconds(20);  // at most; the calls set the pace
constexpr size_t kOutputMax = size_t{96} << 20;  // over what the mover has under way at all
constexpr base::TransferLimits kTargetWindow{.window_max = kOutputMax};

// An old measurement says nothing about the link's present rate.
bool idle(const base::Transfer& transfer, base::Duration unused) {
  return transfer.messages() == 0 && unused > base::kStallTimeout;
}

void answer_later(io::Loop& loop, rpc::Peer::Done done, Code code, std::string text) {
  loop.defer([done = std::move(done), code, text = std::move(text)] { done(base::fail(code, text)); });
}
}  // namespace

// --- The own partd -----------------------------------------------------------------------------------

PartdLink::PartdLink(host::Host& host, Config config, std::function<void()> notified)
    : host_(host), loop_(host.loop()), config_(std::move(config)), notified_(std::move(notified)) {
  if (!config_.address.empty()) connect(config_.address);
}
PartdLink::~PartdLink() = default;

void PartdLink::connect(const std::string& text) {
  auto address = io::parse_address(text);
  if (!address) {
    trouble_ = "invalid partition server address '" + text + "': " + address.error().text;
    return;
  }
  address_ = text;
  if (peer_) return peer_->move_to(*address);
  rpc::PeerOptions options;
  options.identity = config_.identity;
  options.backoff_max = std::chrono::milliseconds(500);
  peer_ = std::make_unique<rpc::Peer>(loop_, *address, options);
  peer_->on_notify([this](std::string_view, std::string_view) { notified_(); });
}

void PartdLink::call(std::string_view method, std::string params, base::Duration timeout, rpc::Peer::Done done) {
  // A partd that started again may listen elsewhere.
  if (config_.address.empty() && (!peer_ || !peer_->connected())) look_up();
  if (!peer_) return answer_later(loop_, std::move(done), Code::unavailable, trouble_);
  peer_->call(method, params, timeout, std::move(done));
}

void PartdLink::look_up() {
  const auto now = loop_.now();
  if (looking_ || now - looked_at_ < kLookEvery) return;
  looked_at_ = now;
  if (config_.coord.empty()) {
    trouble_ = "cannot find the partition server; pass --partd or --coord";
    return;
  }
  if (!session_) {
    auto session = host_.open_coord({.url = config_.coord, .must_exist = true});
    if (!session) {
      trouble_ = session.error().text;
      return;
    }
    session_ = std::move(*session);
  }
  looking_ = true;
  session_->get(coord::Layout(config_.cluster).active(config_.id), nullptr,
                lifetime_.guard([this](base::Result<coord::Node> node) { looked_up(std::move(node)); }));
}

void PartdLink::looked_up(base::Result<coord::Node> node) {
  looking_ = false;
  if (!node) {
    trouble_ = node.error().code == Code::not_found ? "the partition server " + config_.id.name + " is not registered"
                                                    : "looking up the partition server: " + node.error().text;
    return;
  }
  auto active = coord::parse_active(node->value);
  if (!active) {
    trouble_ = "invalid registration of " + config_.id.name + ": " + active.error().text;
    return;
  }
  const std::string& text = active->unix_socket.empty() ? active->tcp : active->unix_socket;
  const bool moved = text != address_;
  if (moved) connect(text);
  if (const auto socket = rpc::advertised_socket(active->unix_socket, config_.id.name, active->tcp); socket && peer_)
    peer_->move_to(*socket);
  if (!moved && peer_) peer_->connect();
  // Not inside its own callback: pushing does without the coordination service until the next time.
  loop_.defer(lifetime_.guard([this] {
    if (!looking_) session_.reset();
  }));
}

// --- Targets -----------------------------------------------------------------------------------------

void TargetLinks::set(const std::vector<model::PeerView>& peers, const model::ClusterUuid& cluster) {
  identity_.cluster = cluster;
  std::map<model::ServerId, Link> next;
  for (const auto& p : peers) {
    Link link;
    if (auto it = links_.find(p.server); it != links_.end()) link = std::move(it->second);
    if (link.peer && link.address != p.tcp) {
      if (auto address = io::parse_address(p.tcp)) link.peer->move_to(*address);
    }
    if (link.peer && p.live && !link.live) link.peer->connect();
    link.address = p.tcp;
    link.live = p.live;
    next[p.server] = std::move(link);
  }
  links_ = std::move(next);
}

void TargetLinks::call(const model::ServerId& to, std::string_view method, std::string_view params,
                       base::Duration timeout, rpc::Peer::Done done, rpc::Peer::Tail tail) {
  auto it = links_.find(to);
  if (it == links_.end() || it->second.address.empty())
    return answer_later(loop_, std::move(done), Code::unavailable, "the address of " + to.name + " is not known");
  Link& link = it->second;
  if (!link.peer) {
    auto address = io::parse_address(link.address);
    if (!address) return answer_later(loop_, std::move(done), Code::unavailable, address.error().text);
    rpc::PeerOptions options;
    options.identity = identity_;
    options.output_max = kOutputMax;
    link.peer = std::make_unique<rpc::Peer>(loop_, *address, options);
  }
  if (!tail) return link.peer->transfer(method, params, timeout, std::move(done));
  // Only blocks are measured: other replies do not wait for the target's disk.
  if (!link.transfer || idle(*link.transfer, loop_.now() - link.used))
    link.transfer = std::make_shared<base::Transfer>(kTargetWindow);
  link.used = loop_.now();
  const auto ticket = link.transfer->sent(loop_.now(), tail->size());
  const auto answered = [this, transfer = link.transfer, ticket, done](const base::Result<std::string_view>& reply) {
    reply ? transfer->delivered(loop_.now(), ticket) : transfer->cancel(ticket);
    done(reply);
  };
  link.peer->transfer(method, params, timeout, answered, std::move(tail));
}

size_t TargetLinks::window(const model::ServerId& to) const {
  const auto it = links_.find(to);
  if (it == links_.end() || !it->second.transfer || idle(*it->second.transfer, loop_.now() - it->second.used))
    return kTargetWindow.window_first;
  return it->second.transfer->window();
}

}  // namespace cantle::replpush
