// io::Conn and io::Listener on simulated sockets. Receive buffers and descriptors are unlimited.
#include "lib/common/base/check.h"
#include "lib/common/io/file_range.h"
#include "test/sim/io/socket.h"

namespace cantle::io {

struct Conn::Core {
  std::shared_ptr<sim::Socket> socket;
  Credentials credentials = {};
};

void ConnHandler::on_eof(Conn& conn) { conn.finish(); }

// Simulated connections have no TLS.
void Loop::set_tls_for(std::string_view, std::shared_ptr<Tls>) {}
const std::shared_ptr<Tls>& Loop::tls_for(std::string_view) const { return tls(); }
char* Loop::decrypt_buffer() { return nullptr; }
std::unique_ptr<Conn> Conn::connect(Loop& loop, const Address& address, ConnHandler& handler,
                                    const std::shared_ptr<Tls>&) {
  return connect(loop, address, handler);
}

std::unique_ptr<Conn> Conn::connect(Loop& loop, const Address& address, ConnHandler& handler) {
  auto context = sim::context_of(loop);
  if (context.tool != nullptr) context = context.tool->route(address.port);
  const auto socket = std::make_shared<sim::ClientSocket>(loop, context, context.network->name_at(address.port));
  std::unique_ptr<Conn> conn(new Conn(std::make_shared<Core>(Core{socket})));
  conn->start(handler);
  socket->connect();
  return conn;
}

Conn::Conn(std::shared_ptr<Core> core) : core_(std::move(core)) {}
Conn::Conn(Loop& loop, Address::Kind, int)
    : Conn(std::make_shared<Core>(Core{sim::context_of(loop).acceptor->take_accepted()})) {}
Conn::~Conn() { core_->socket->detach(); }

void Conn::write(std::string_view bytes) {
  output() += bytes;
  wrote();
}

void Conn::start(ConnHandler& handler) { core_->socket->attach(*this, handler); }
void Conn::write_shared(std::shared_ptr<const std::string> bytes) { write(*bytes); }
bool Conn::sends_files() const { return false; }
void Conn::write_file(FileRange) { CHECK(sends_files()); }
std::string& Conn::output() { return core_->socket->output(); }
void Conn::wrote() { core_->socket->wrote(); }
void Conn::send_now() { core_->socket->flush(); }
void Conn::finish() { core_->socket->finish(); }
bool Conn::finishing() const { return core_->socket->finishing(); }
Address::Kind Conn::kind() const { return core_->socket->local() ? Address::Kind::local : Address::Kind::tcp; }
const std::string& Conn::peer() const { return core_->socket->peer(); }
const Credentials& Conn::credentials() const { return core_->credentials; }
uint64_t Conn::bytes_in() const { return core_->socket->bytes_in(); }
uint64_t Conn::bytes_out() const { return core_->socket->bytes_out(); }
size_t Conn::unsent() const { return core_->socket->unsent(); }
size_t Conn::undelivered() const { return core_->socket->undelivered(); }
size_t Conn::held() const { return 0; }
void Conn::trim() {}
void Conn::limit_kernel_backlog() {}
void Conn::allow_slow_reader() {}
int64_t Conn::bytes_delivered() const { return static_cast<int64_t>(core_->socket->bytes_delivered()); }
bool Conn::all_delivered() const { return core_->socket->undelivered() == 0; }
void Conn::request_drained() { core_->socket->request_drained(); }
void Conn::reset_unless_finished() {}
// An rpc::Session buffers what arrives while it is paused.
void Conn::pause() {}
void Conn::resume() {}
bool Conn::paused() const { return false; }

struct Listener::Core {
  std::shared_ptr<sim::Acceptor> acceptor;
  Address address;
};

Listener::Listener(Loop& loop, Accept accept) : core_(std::make_unique<Core>()) {
  auto& acceptor = sim::context_of(loop).acceptor;
  if (!acceptor) acceptor = std::make_shared<sim::Acceptor>(loop, std::move(accept));
  core_->acceptor = acceptor;
}
Listener::~Listener() { close(); }

base::Status Listener::listen(const Address& address) {
  core_->address = address;
  return base::ok();
}

base::Status Listener::listen_fd(int) { return base::fail(base::Code::invalid, "the simulator has no descriptors"); }
void Listener::close() { core_->acceptor->stop(); }
void Listener::set_tls(std::shared_ptr<Tls>) {}
void Listener::set_may_accept(std::function<bool()>) {}
void Listener::set_room(std::function<bool()>) {}
Address Listener::address() const { return core_->address; }
uint64_t Listener::refused() const { return 0; }
uint64_t Listener::starved() const { return 0; }

}  // namespace cantle::io
