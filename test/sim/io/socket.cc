#include "test/sim/io/socket.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::sim {
namespace {

constexpr Duration kHandshakeTimeout = 1s;
constexpr Duration kCloseDelay = 1ms;
constexpr Duration kLingerDelay = 5ms;  // lets the last answers arrive
constexpr Duration kDrainPoll = 5ms;
constexpr size_t kSendBufferBytes = 256 << 10;

}  // namespace

Socket::Socket(io::Loop& loop, const LoopContext& context, std::string peer, Network::Link& link, End end)
    : process_(*context.process),
      network_(*context.network),
      link_(link),
      loop_(loop),
      end_(end),
      peer_(std::move(peer)) {}

void Socket::attach(io::Conn& conn, io::ConnHandler& handler) {
  conn_ = &conn;
  handler_ = &handler;
}

void Socket::detach() {
  handler_ = nullptr;
  broken_ = true;
  if (end_ == End::client && link_.generation == 1) network_.close_link(link_, process_.name(), peer_);
  loop_.forget(*this);
}

void Socket::flush() {
  bytes_out_ += output_.size();
  wire::Frame frame;
  for (std::string_view rest = output_; !rest.empty() && !broken_; rest.remove_prefix(frame.size)) {
    CHECK(wire::FrameScanner().scan(rest, &frame) == wire::Scan::complete);
    send(frame);
  }
  output_.clear();
  if (unsent() >= io::kOutputHigh) request_drained();
}

uint64_t Socket::bytes_in() {
  return reported_in_ = std::max(reported_in_, bytes_in_ + (end_ == End::client ? link_.back : link_.forth).partial);
}

uint64_t Socket::bytes_delivered() {
  if (!link_.stalled) reported_delivered_ = bytes_out_ - std::min(bytes_out_, undelivered());
  return reported_delivered_;
}

size_t Socket::unsent() const { return undelivered() - std::min(undelivered(), kSendBufferBytes); }

void Socket::request_drained() {
  if (std::exchange(draining_, true)) return;
  process_.after(kDrainPoll, [this, self = shared_from_this()] {
    draining_ = false;
    if (broken_) return;
    if (unsent() > io::kOutputLow) return request_drained();
    handler_->on_drained(*conn_);
  });
}

// Only servers finish connections.
void Socket::finish() {
  if (!std::exchange(finishing_, true)) disconnect_soon();
}

void Socket::disconnect_soon() {
  process_.after(kLingerDelay + link_.back.delay(), [self = shared_from_this()] {
    if (!self->broken_) self->network_.break_link(self->link_);
  });
}

void Socket::receive(std::string_view bytes) {
  if (handler_ == nullptr || finishing_) return;
  bytes_in_ += bytes.size();
  handler_->on_bytes(*conn_, bytes);
}

void Socket::receive_later(std::string bytes) {
  process_.after(20us, [self = shared_from_this(), bytes = std::move(bytes)] { self->receive(bytes); });
}

void Socket::established() {
  if (!broken_) handler_->on_connected(*conn_);
}

void Socket::close_with_link() {
  link_.on_disconnect.emplace_back([weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->close({base::Code::unavailable, "connection reset"});
  });
}

void Socket::close(const base::Error& why) {
  if (std::exchange(broken_, true)) return;
  process_.after(kCloseDelay, [self = shared_from_this(), why] {
    if (auto* handler = std::exchange(self->handler_, nullptr)) handler->on_closed(*self->conn_, why);
  });
}

void ClientSocket::connect() {
  close_with_link();
  network_.call(
      process_, peer(), Rpc{std::string(kConnectMethod), "", false, {}, &link_}, kHandshakeTimeout,
      [this, self = shared_from_this()](const Network::Answer& answer) {
        if (!answer) return close({base::Code::unavailable, answer.error().text});
        established();
      },
      &link_);
}

void ClientSocket::send(const wire::Frame& frame) {
  Rpc rpc{std::string(frame.method), std::string(frame.params), frame.type == wire::Frame::Type::notification,
          weak_from_this(), &link_};
  if (rpc.notification) return network_.notify(process_, peer(), std::move(rpc), &link_);
  network_.call(
      process_, peer(), std::move(rpc), Network::kNoTimeout,
      [this, self = shared_from_this(), msgid = frame.msgid](const Network::Answer& answer) {
        std::string bytes;
        if (answer)
          wire::append_result(bytes, msgid, std::any_cast<const std::string&>(*answer));
        else if (answer.error().detail != kLinkError)
          wire::append_error(bytes, msgid, answer.error());
        else
          return close({base::Code::unavailable, answer.error().text});
        receive(bytes);
      },
      &link_);
}

void ServerSocket::accepted(bool late) {
  close_with_link();
  if (late) disconnect_soon();
}

void ServerSocket::deliver(const Rpc& rpc, Network::Reply reply) {
  origin_ = rpc.origin;
  std::string bytes;
  if (rpc.notification) {
    wire::append_notification(bytes, rpc.method, rpc.params);
  } else {
    replies_[++last_msgid_] = std::move(reply);
    wire::append_request(bytes, last_msgid_, rpc.method, rpc.params);
  }
  receive(bytes);
}

void ServerSocket::send(const wire::Frame& frame) {
  if (frame.type == wire::Frame::Type::notification) {
    CHECK(local());  // this path has no network faults
    std::string bytes;
    wire::append_notification(bytes, frame.method, frame.params);
    if (const auto client = origin_.lock(); client && process_.effect()) client->receive_later(std::move(bytes));
    return;
  }
  const auto reply = replies_.extract(frame.msgid);
  CHECK(!reply.empty());
  if (frame.error.empty())
    reply.mapped()(std::any(std::string(frame.result)));
  else
    reply.mapped()(base::fail(wire::decode_error(frame.error)));
}

Acceptor::Acceptor(io::Loop& loop, io::Listener::Accept accept) : loop_(loop), accept_(std::move(accept)) {
  const auto& context = context_of(loop);
  // A process that dies in a callback runs on to its end. Its next life must not inherit this handler.
  if (!context.process->alive()) return;
  context.network->listen(*context.process, [this](const std::string& from, const std::any& rpc, Network::Reply reply) {
    deliver(from, std::any_cast<const Rpc&>(rpc), std::move(reply));
  });
}

void Acceptor::accept(std::shared_ptr<Socket> socket) {
  accepted_ = std::move(socket);
  accept_(std::make_unique<io::Conn>(loop_, io::Address::Kind::tcp, -1));
}

void Acceptor::deliver(const std::string& from, const Rpc& rpc, Network::Reply reply) {
  const auto& context = context_of(loop_);
  auto& link = rpc.link != nullptr ? *rpc.link : context.network->shared_link(from, context.process->name());
  auto socket = sockets_[&link].lock();
  if (!socket || socket->broken()) {
    if (!accept_) return reply(base::fail(base::Code::unavailable, "connection refused"));
    sockets_[&link] = socket = std::make_shared<ServerSocket>(loop_, from, link);
    socket->accepted(rpc.link != nullptr && link.generation > 1);
    accept(socket);
  }
  if (rpc.method == kConnectMethod) return reply(std::any(std::string()));
  socket->deliver(rpc, std::move(reply));
}

}  // namespace cantle::sim
