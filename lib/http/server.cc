#include "lib/http/server.h"

#include <algorithm>
#include <array>
#include <ctime>

#include "lib/base/log.h"
#include "lib/http/connection.h"
#include "lib/io/loop.h"

namespace cantle::http {

namespace {

constexpr base::Duration kTick = std::chrono::milliseconds(250);
constexpr size_t kRefusedMax = 64;  // connections over the limit that get a 503; further ones are just closed

std::string http_date(base::WallMs wall_ms) {
  const auto seconds = static_cast<std::time_t>(wall_ms / 1000);
  std::tm time{};
  std::array<char, 40> text{};
  ::gmtime_r(&seconds, &time);
  return {text.data(), std::strftime(text.data(), text.size(), "%a, %d %b %Y %H:%M:%S GMT", &time)};
}

}  // namespace

Server::Server(io::Loop& loop, Options options, Handler handler)
    : context_(std::make_unique<Context>(Context{loop, std::move(options), std::move(handler)})),
      timer_(loop, [this] { tick(); }),
      shed_timer_(loop, [this] { shed_output(); }) {
  // The delay lets the kernel take this iteration's output first.
  context_->output_over_limit = [this] {
    if (!shed_timer_.active()) shed_timer_.start(std::chrono::milliseconds(1));
  };
}
Server::~Server() = default;

base::Status Server::listen(const io::Address& address) { return listen(address, context_->loop.tls()); }

base::Status Server::listen(const io::Address& address, std::shared_ptr<io::Tls> tls) {
  auto listener = std::make_unique<io::Listener>(context_->loop, [this](auto conn) { accept(std::move(conn)); });
  listener->set_tls(std::move(tls));
  listener->set_room([this] { return connections_.size() < context_->options.connections_max + kRefusedMax; });
  TRY(listener->listen(address));
  listeners_.push_back(std::move(listener));
  return base::ok();
}

void Server::accept(std::unique_ptr<io::Conn> conn) {
  if (connections_.empty()) {
    tick();
    timer_.start(kTick, kTick);
  }
  const auto id = next_id_++;
  auto connection = std::make_shared<Connection>(*context_, std::move(conn), [this, id] { remove(id); });
  if (const auto limit = context_->options.connections_max; connections_.size() >= limit)
    connection->refuse({503, "too many connections (limit " + std::to_string(limit) + "); retry later"});
  connections_.emplace(id, std::move(connection));
}

void Server::remove(uint64_t id) {
  connections_.erase(id);
  if (!connections_.empty()) return;
  timer_.stop();
  if (drained_) context_->loop.defer(std::exchange(drained_, nullptr));
}

void Server::tick() {
  context_->date = http_date(context_->loop.wall_ms());
  for (auto next = connections_.begin(); next != connections_.end();) {
    const auto connection = (next++)->second;
    if (drained_) connection->drain();  // a request in progress may have become a stream
    connection->count_unsent();
    connection->check_deadlines();
  }
}

void Server::shed_output() {
  std::vector<std::shared_ptr<Connection>> holders;
  for (const auto& [id, connection] : connections_)
    if (connection->count_unsent() > 0) holders.push_back(connection);
  std::ranges::stable_sort(holders, std::greater(), &Connection::last_active);
  const auto limit = context_->options.unsent_bytes_max;
  for (; !holders.empty() && context_->unsent_bytes > limit; holders.pop_back()) {
    holders.back()->close();
    if (shed_log_.open(context_->loop.now()))
      base::log(base::Level::warn, "stalled_reader_closed",
                {{"unsent_bytes_max", limit}, {"missed", shed_log_.take_missed()}});
  }
}

void Server::drain(std::function<void()> done) {
  for (const auto& listener : listeners_) listener->close();
  if (connections_.empty()) return context_->loop.defer(std::move(done));
  drained_ = std::move(done);
  tick();
}

}  // namespace cantle::http
