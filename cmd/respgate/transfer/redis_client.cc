#include "cmd/respgate/transfer/redis_client.h"

#include <utility>

#include "cmd/respgate/transfer/reply_reader.h"
#include "lib/common/base/backoff.h"
#include "lib/gateway/setup.h"

namespace cantle::respgate::transfer {

namespace {

constexpr const char* kSystemCas = "/etc/ssl/certs/ca-certificates.crt";

// The errors do not quote a URL that may contain a password.
base::Result<io::Address> address_of(const Endpoint& endpoint) {
  const auto& url = endpoint.url;
  const auto usage = [](const std::string& text) { return base::fail(base::Code::usage, text); };
  if (url.find_first_of(url.starts_with("unix:") ? "?" : "@?") != std::string::npos)
    return usage("a URL must not contain credentials or a query; use " + endpoint.password_flag);
  if (url.starts_with("unix:")) return io::parse_address(url.starts_with("unix:///") ? url.substr(7) : url);
  if (!url.starts_with("redis://") && !url.starts_with("rediss://"))
    return usage(url + ": expected redis://HOST:PORT, rediss://HOST:PORT or unix:PATH");
  auto host = url.substr(url.find("//") + 2);
  if (host.ends_with('/')) host.pop_back();
  if (host.contains('/')) return usage(url + ": all databases are copied; remove the database number");
  if (!host.contains(':') || host.ends_with(']')) host += ":6379";
  auto address = io::parse_address(host);
  if (!address) return usage(url + ": " + address.error().text);
  return address;
}

base::Result<std::shared_ptr<io::Tls>> tls_of(const Endpoint& endpoint) {
  if (!endpoint.url.starts_with("rediss:")) return nullptr;
  const auto& given = endpoint.tls;
  return io::Tls::load({.ca = given.ca.empty() ? kSystemCas : given.ca, .cert = given.cert, .key = given.key});
}

}  // namespace

bool is_url(std::string_view text) { return text.starts_with("unix:") || text.contains("://"); }

bool is_error(const Reply& reply, std::string_view prefix) {
  return reply.kind == Reply::Kind::error && reply.text.starts_with(prefix);
}

RedisClient::RedisClient(Endpoint endpoint, base::Duration timeout)
    : endpoint_(std::move(endpoint)), timeout_(timeout), input_([this] { return wait_for_bytes(); }) {}

base::Result<std::unique_ptr<RedisClient>> RedisClient::connect(const Endpoint& endpoint) {
  TRY_ASSIGN(const auto address, address_of(endpoint));
  TRY_ASSIGN(const auto timeout, gateway::positive_duration("--timeout", endpoint.timeout));
  const auto tls = tls_of(endpoint);
  if (!tls) return base::fail(base::Error(tls.error()).wrap("TLS settings for " + endpoint.url));
  std::unique_ptr<RedisClient> client(new RedisClient(endpoint, timeout));
  client->conn_ = io::Conn::connect(client->loop_, address, *client, *tls);
  if (!*tls && !endpoint.password.empty()) {
    // A server that requires TLS must refuse this request, before the password has travelled in clear text.
    client->send({"ping"});
    TRY(client->receive());
  }
  Args greeting{endpoint.password.empty() ? "ping" : "auth"};
  for (const auto& word : {endpoint.user, endpoint.password})
    if (!word.empty()) greeting.push_back(word);
  TRY(client->call(greeting));
  if (client->conn_) client->conn_->allow_slow_reader();
  return client;
}

void RedisClient::on_bytes(io::Conn&, std::string_view bytes) { received_ += bytes; }

void RedisClient::on_closed(io::Conn&, const base::Error& why) {
  closed_because_ = why.text;
  conn_.reset();
}

base::Result<std::string> RedisClient::wait_for_bytes() {
  while (received_.empty() && conn_) {
    const auto delivered = conn_->bytes_delivered();
    if (!loop_.run_for(timeout_, [&] { return !received_.empty() || !conn_; }) && conn_ &&
        conn_->bytes_delivered() == delivered)
      return base::fail(base::Code::unavailable, "no reply within --timeout " + endpoint_.timeout);
  }
  if (received_.empty()) return base::fail(base::Code::unavailable, closed_because_);
  return std::exchange(received_, {});
}

void RedisClient::send(const Args& command) {
  if (!conn_) return;
  encode_reply(Reply::bulks(command), false, conn_->output());
  conn_->wrote();
}

base::Result<Reply> RedisClient::receive() {
  auto reply = read_reply(input_);
  if (!input_.ok()) return base::fail(base::Error(input_.status().error()).wrap(name()));
  return reply;
}

base::Result<std::vector<Reply>> RedisClient::pipeline(std::span<const Args> commands) {
  std::vector<Reply> replies(commands.size(), Reply::error("TRYAGAIN"));
  base::Backoff backoff{std::chrono::milliseconds(100), std::chrono::seconds(5)};
  const auto deadline = loop_.refresh_now() + timeout_;
  while (true) {
    bool again = false;
    for (size_t i = 0; i < commands.size(); ++i)
      if (is_error(replies[i], "TRYAGAIN")) send(commands[i]);
    for (auto& reply : replies) {
      if (!is_error(reply, "TRYAGAIN")) continue;
      TRY_ASSIGN(reply, receive());
      again = again || is_error(reply, "TRYAGAIN");
    }
    if (!again || loop_.refresh_now() >= deadline) return replies;
    loop_.run_for(backoff.next(), [&] { return !received_.empty(); });
  }
}

base::Result<Reply> RedisClient::call(const Args& command) {
  TRY_ASSIGN(auto replies, pipeline({&command, 1}));
  TRY(check(replies[0]));
  return std::move(replies[0]);
}

base::Status RedisClient::check(const Reply& reply) const {
  using enum base::Code;
  if (!is_error(reply)) return base::ok();
  const auto text = name() + ": " + reply.text;
  if (is_error(reply, "NOAUTH") || is_error(reply, "WRONGPASS") || is_error(reply, "NOPERM"))
    return base::fail(denied, text + " (check " + endpoint_.password_flag + ")");
  if (is_error(reply, "TRYAGAIN") || is_error(reply, "LOADING")) return base::fail(unavailable, text);
  if (is_error(reply, "READONLY")) return base::fail(read_only, text);
  if (is_error(reply, "OOM")) return base::fail(no_space, text);
  return base::fail(is_error(reply, "OUTCOMEUNKNOWN") ? outcome_unknown : invalid, text);
}

base::Status RedisClient::select(uint64_t db) {
  if (db != db_) TRY(call({"select", std::to_string(db)}));
  db_ = db;
  return base::ok();
}

}  // namespace cantle::respgate::transfer
