// The two ends of a simulated connection. Each frame that lib/common/rpc writes travels as one Network message, so that
// it can be lost, delayed, duplicated or reordered. A broken Network link closes both ends.
#pragma once

#include <unordered_map>

#include "lib/common/io/conn.h"
#include "lib/common/io/listener.h"
#include "lib/common/wire/frame.h"
#include "test/sim/io/context.h"
#include "test/sim/rpc.h"

namespace cantle::sim {

class Socket : public io::Flushable, public std::enable_shared_from_this<Socket> {
 public:
  enum class End { client, server };
  Socket(io::Loop& loop, const LoopContext& context, std::string peer, Network::Link& link, End end);
  virtual ~Socket() = default;

  void attach(io::Conn& conn, io::ConnHandler& handler);
  void detach();  // the Conn is being destroyed
  std::string& output() { return output_; }
  void wrote() { loop_.flush_soon(*this); }
  void flush() override;
  void finish();
  void receive(std::string_view bytes);
  void receive_later(std::string bytes);

  const std::string& peer() const { return peer_; }  // a process name
  bool local() const { return peer_.starts_with(process_.host() + "/"); }
  bool broken() const { return broken_; }
  bool finishing() const { return finishing_; }
  uint64_t bytes_in();  // includes the part of a frame that has arrived
  uint64_t bytes_out() const { return bytes_out_; }
  uint64_t bytes_delivered();
  size_t undelivered() const { return (end_ == End::client ? link_.forth : link_.back).backlog; }
  size_t unsent() const;
  void request_drained();

 protected:
  virtual void send(const wire::Frame& frame) = 0;
  void established();
  void close_with_link();
  void disconnect_soon();
  void close(const base::Error& why);

  Process& process_;
  Network& network_;
  Network::Link& link_;

 private:
  io::Loop& loop_;
  End end_;
  io::Conn* conn_ = nullptr;
  io::ConnHandler* handler_ = nullptr;  // null once closed
  std::string peer_, output_;
  uint64_t bytes_in_ = 0, bytes_out_ = 0, reported_in_ = 0, reported_delivered_ = 0;
  bool broken_ = false, finishing_ = false, draining_ = false;
};

class ClientSocket final : public Socket {
 public:
  ClientSocket(io::Loop& loop, const LoopContext& context, const std::string& to)
      : Socket(loop, context, to, context.network->open_link(*context.process, to), End::client) {}
  void connect();

 private:
  void send(const wire::Frame& frame) override;
};

class ServerSocket final : public Socket {
 public:
  ServerSocket(io::Loop& loop, const std::string& from, Network::Link& link)
      : Socket(loop, context_of(loop), from, link, End::server) {}
  // `late`: the connection has broken, and this end exists only to deliver a delayed message.
  void accepted(bool late);
  void deliver(const Rpc& rpc, Network::Reply reply);

 private:
  void send(const wire::Frame& frame) override;

  std::map<uint32_t, Network::Reply> replies_;
  uint32_t last_msgid_ = 0;
  std::weak_ptr<Socket> origin_;
};

// Hands the messages for one process to its rpc::Server.
class Acceptor {
 public:
  Acceptor(io::Loop& loop, io::Listener::Accept accept);
  void accept(std::shared_ptr<Socket> socket);
  void stop() { accept_ = nullptr; }
  std::shared_ptr<Socket> take_accepted() { return std::move(accepted_); }

 private:
  void deliver(const std::string& from, const Rpc& rpc, Network::Reply reply);

  io::Loop& loop_;
  io::Listener::Accept accept_;
  std::unordered_map<const Network::Link*, std::weak_ptr<ServerSocket>> sockets_;
  std::shared_ptr<Socket> accepted_;
};

}  // namespace cantle::sim
