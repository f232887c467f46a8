#include "lib/common/http/server.h"

#include <gtest/gtest.h>

#include "lib/common/io/loop.h"

namespace cantle::http {
namespace {

using namespace std::chrono_literals;

struct RawClient final : io::ConnHandler {
  RawClient(io::Loop& loop, const Server& server, size_t body_bytes = 0, const std::string& version = "1.1")
      : conn(io::Conn::connect(loop, server.address(), *this)) {
    conn->write("PUT / HTTP/" + version + "\r\nHost: h\r\nContent-Length: " + std::to_string(body_bytes) + "\r\n\r\n");
    conn->write(std::string(body_bytes, 'x'));
  }
  void on_bytes(io::Conn&, std::string_view bytes) override { received += bytes; }
  void on_closed(io::Conn&, const base::Error&) override { closed = true; }
  void on_eof(io::Conn&) override { eof = true; }

  std::unique_ptr<io::Conn> conn;
  std::string received;
  bool eof = false, closed = false;
};

class HttpServer : public testing::Test {
 protected:
  void start(Options options) {
    server = std::make_unique<Server>(loop, std::move(options), [this](const auto& e) { exchanges.push_back(e); });
    ASSERT_TRUE(server->listen(io::parse_address("127.0.0.1:0").value(), nullptr));
  }
  bool eventually(const std::function<bool()>& done) { return loop.run_for(60s, done); }
  // Streams until `total` bytes are written, as fast as the connection allows.
  void produce(size_t total) {
    const std::string chunk(size_t{256} << 10, 'x');
    exchanges[0]->write(chunk);
    produced += chunk.size();
    if (produced >= total) return exchanges[0]->end_stream();
    exchanges[0]->when_writable([this, total] { produce(total); });
  }

  io::Loop loop;
  std::unique_ptr<Server> server;
  std::vector<ExchangePtr> exchanges;
  size_t produced = 0;
};

TEST_F(HttpServer, a_stream_continues_as_its_client_reads) {
  start({});
  RawClient client(loop, *server);
  ASSERT_TRUE(eventually([&] { return !exchanges.empty(); }));
  exchanges[0]->start_stream({});
  produce(16 * io::kOutputHigh);
  EXPECT_EQ(produced, io::kOutputHigh);
  ASSERT_TRUE(eventually([&] { return client.received.ends_with("\r\n0\r\n\r\n"); }));
  EXPECT_GT(client.received.size(), 16 * io::kOutputHigh);
}

TEST_F(HttpServer, a_client_that_stops_reading_pauses_its_stream_and_is_disconnected) {
  start({.idle_timeout = 1s});
  RawClient client(loop, *server);
  ASSERT_TRUE(eventually([&] { return !exchanges.empty(); }));
  client.conn->pause();
  exchanges[0]->start_stream({});
  produce(256 * io::kOutputHigh);
  ASSERT_TRUE(eventually([&] { return server->connections() == 0; }));
  EXPECT_LT(produced, 128 * io::kOutputHigh);  // most of it is in the kernel's buffers
}

TEST_F(HttpServer, the_total_output_limit_closes_the_longest_stalled_reader) {
  constexpr size_t kBody = size_t{24} << 20;
  start({.unsent_bytes_max = kBody + (kBody / 4)});
  RawClient stalled(loop, *server);
  ASSERT_TRUE(eventually([&] { return exchanges.size() == 1; }));
  stalled.conn->pause();
  exchanges[0]->respond({.body = std::string(kBody, 'x')});
  loop.run_for(600ms, [] { return false; });
  EXPECT_EQ(server->connections(), 1U);

  RawClient reader(loop, *server);
  ASSERT_TRUE(eventually([&] { return exchanges.size() == 2; }));
  exchanges[1]->respond({.body = std::string(kBody, 'x') + "end"});
  ASSERT_TRUE(eventually([&] { return reader.received.ends_with("end"); }));
  EXPECT_EQ(server->connections(), 1U);
}

TEST_F(HttpServer, a_stream_slows_down_but_completes_while_output_is_scarce) {
  start({.unsent_bytes_max = 400 << 10});
  RawClient client(loop, *server);
  ASSERT_TRUE(eventually([&] { return !exchanges.empty(); }));
  exchanges[0]->start_stream({});
  produce(16 * io::kOutputHigh);
  EXPECT_LT(produced, io::kOutputHigh / 2);
  EXPECT_TRUE(eventually([&] { return client.received.ends_with("\r\n0\r\n\r\n"); }));
}

TEST_F(HttpServer, an_http_1_0_stream_ends_with_a_reset_unless_it_is_complete) {
  start({});
  for (const bool complete : {true, false}) {
    RawClient client(loop, *server, 0, "1.0");
    ASSERT_TRUE(eventually([&] { return !exchanges.empty(); }));
    const auto exchange = std::exchange(exchanges, {}).front();
    exchange->start_stream({});
    exchange->write("last");
    complete ? exchange->end_stream() : exchange->abort_stream();
    ASSERT_TRUE(eventually([&] { return client.eof || client.closed; }));
    EXPECT_EQ(client.eof, complete);
    EXPECT_TRUE(client.received.ends_with("\r\n\r\nlast"));
  }
}

TEST_F(HttpServer, large_bodies_share_a_budget_that_small_ones_do_not_need) {
  start({.buffered_bytes_max = 100000});
  RawClient first(loop, *server, 100000);
  ASSERT_TRUE(eventually([&] { return exchanges.size() == 1; }));
  RawClient large(loop, *server, 50000), small(loop, *server, 100);
  ASSERT_TRUE(eventually([&] { return exchanges.size() == 2 && large.received.starts_with("HTTP/1.1 503"); }));
  for (const auto& exchange : std::exchange(exchanges, {})) exchange->respond({});
  RawClient retry(loop, *server, 100000);
  EXPECT_TRUE(eventually([&] { return exchanges.size() == 1; }));
}

TEST_F(HttpServer, draining_waits_for_the_request_in_progress) {
  start({});
  RawClient client(loop, *server);
  ASSERT_TRUE(eventually([&] { return !exchanges.empty(); }));
  bool drained = false;
  server->drain([&] { drained = true; });
  exchanges[0]->respond({.body = "done"});
  EXPECT_TRUE(eventually([&] { return drained && client.received.ends_with("Connection: close\r\n\r\ndone"); }));
}

}  // namespace
}  // namespace cantle::http
