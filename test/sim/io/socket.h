// The two ends of a simulated connection. Each frame that lib/rpc writes travels as one Network message, so that it can
// be lost, delayed, duplicated or reordered. A broken Network link closes both ends.
#pragma once

#include "lib/io/conn.h"
#include "lib/io/listener.h"
#include "lib/wire/frame.h"
#include "test/sim/io/context.h"
#include "test/sim/rpc.h"

namespace cantle::sim {

class Socket : public io::Flushable, public std::enable_shared_from_this<Socket> {
 public:
  Socket(io::Loop& loop, std::string peer) : Socket(loop, context_of(loop), std::move(peer)) {}
  Socket(io::Loop& loop, const LoopContext& context, std::string peer);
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
  uint64_t bytes_in() const { return bytes_in_; }
  uint64_t bytes_out() const { return bytes_out_; }

 protected:
  virtual void send(const wire::Frame& frame) = 0;
  void established();
  void close_with_link(const std::string& from, const std::string& to);
  void close(const base::Error& why);

  Process& process_;
  Network& network_;

 private:
  io::Loop& loop_;
  io::Conn* conn_ = nullptr;
  io::ConnHandler* handler_ = nullptr;  // null once closed
  std::string peer_, output_;
  uint64_t bytes_in_ = 0, bytes_out_ = 0;
  bool broken_ = false, finishing_ = false;
};

class ClientSocket final : public Socket {
 public:
  using Socket::Socket;
  void connect();

 private:
  void send(const wire::Frame& frame) override;
};

class ServerSocket final : public Socket {
 public:
  using Socket::Socket;
  void accepted() { close_with_link(peer(), process_.name()); }
  void deliver(const Rpc& rpc, Network::Reply reply);

 private:
  void send(const wire::Frame& frame) override;

  std::map<uint32_t, Network::Reply> replies_;
  uint32_t last_msgid_ = 0;
  std::weak_ptr<Socket> origin_;
};

// Hands the messages for one process to its rpc::Server, on one connection per sending process.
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
  std::map<std::string, std::weak_ptr<ServerSocket>> sockets_;
  std::shared_ptr<Socket> accepted_;
};

}  // namespace cantle::sim
