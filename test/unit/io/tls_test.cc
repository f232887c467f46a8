// TLS policy, verification and reloading, and host names. conn_test.cc runs its stream tests over TLS too.
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <random>

#include "lib/common/io/listener.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/tls_stream.h"
#include "test/unit/io/test_ca.h"

namespace cantle::io {
namespace {

using namespace std::chrono_literals;

struct LinkEnd final : ConnHandler {
  std::unique_ptr<Conn> conn;
  std::string bytes;
  std::optional<base::Error> closed;
  bool pause_on_bytes = false;

  void on_bytes(Conn&, std::string_view more) override {
    bytes += more;
    if (pause_on_bytes) conn->pause();
  }
  void on_closed(Conn&, const base::Error& why) override { closed = why; }
};

class TlsLink : public testing::Test {
 protected:
  ~TlsLink() override { std::filesystem::remove_all(dir); }

  static std::string make_directory() {
    std::string path = testing::TempDir() + "cantle-tls-XXXXXX";
    EXPECT_NE(mkdtemp(path.data()), nullptr);
    return path;
  }
  static std::shared_ptr<Tls> load(TlsSettings settings, const std::string& mode = {}) {
    settings.mode = mode;
    return Tls::load(settings).value();
  }
  TlsSettings foreign(const std::string& name) const {
    auto settings = TestCa(dir, "other").issue(name);
    settings.ca = ca.path();
    return settings;
  }

  void connect(std::shared_ptr<Tls> from, std::shared_ptr<Tls> to, const std::string& where = "127.0.0.1:0") {
    client = {};
    server = {};
    listener.emplace(loop, [this](std::unique_ptr<Conn> conn) {
      server.conn = std::move(conn);
      server.conn->start(server);
    });
    listener->set_tls(std::move(to));
    auto address = parse_address(where).value();
    ASSERT_TRUE(listener->listen(address));
    address.port = listener->address().port;
    loop.set_tls(std::move(from));
    client.conn = Conn::connect(loop, address, client);
  }
  // False if the connection ended instead.
  bool ping() {
    server.bytes.clear();
    client.conn->write("ping");
    wait([&] { return !server.bytes.empty() || (client.closed && server.closed); });
    return server.bytes == "ping";
  }
  void expect_refusal(const char* client_text, const char* server_text) {
    ASSERT_FALSE(ping());
    ASSERT_TRUE(client.closed && server.closed);
    EXPECT_PRED_FORMAT2(testing::IsSubstring, client_text, to_string(*client.closed));
    EXPECT_PRED_FORMAT2(testing::IsSubstring, server_text, to_string(*server.closed));
  }
  void wait(const std::function<bool()>& done) { ASSERT_TRUE(loop.run_for(60s, done)); }

  std::string dir = make_directory();
  TestCa ca{dir, "ca"};
  TlsSettings p1 = ca.issue("p1"), alice = ca.issue("alice", {.hosts = "", .usage = "clientAuth"});
  Loop loop;
  LinkEnd client, server;
  std::optional<Listener> listener;
};

TEST_F(TlsLink, both_ends_learn_the_verified_name) {
  connect(load(alice), load(p1), "localhost:0");
  ASSERT_TRUE(ping());
  EXPECT_EQ(server.conn->credentials().name, "alice");
  EXPECT_EQ(client.conn->credentials().name, "p1");
  EXPECT_FALSE(server.conn->credentials().uid);
}

TEST_F(TlsLink, a_unix_socket_has_peer_credentials_and_no_tls) {
  connect(load(alice), load(p1), dir + "/s");
  ASSERT_TRUE(ping());
  EXPECT_FALSE(server.conn->credentials().tls);
  EXPECT_EQ(server.conn->credentials().uid, geteuid());
  EXPECT_EQ(server.conn->credentials().gid, getegid());
}

TEST_F(TlsLink, every_pair_of_modes_connects_as_documented) {
  for (const std::string from : {"off", "allow", "prefer", "require"}) {
    for (const std::string to : {"off", "allow", "prefer", "require"}) {
      SCOPED_TRACE(testing::Message() << from << " to " << to);
      const bool encrypts = from == "prefer" || from == "require";
      const bool works = to != (encrypts ? "off" : "require");
      connect(load(alice, from), load(p1, to));
      EXPECT_EQ(ping(), works);
      EXPECT_EQ(server.conn->credentials().tls, works && encrypts);
    }
  }
}

TEST_F(TlsLink, a_client_refuses_a_bad_server_certificate) {
  connect(load(alice), load(foreign("p2")));
  expect_refusal("'p2' is not signed by a trusted CA (issuer: 'other')", "refused our certificate");
  EXPECT_EQ(client.closed->code, base::Code::unavailable);  // another replica may work
  connect(load(alice), load(ca.issue("p2", {.hosts = "DNS:p2.test"})));
  expect_refusal("not valid for 127.0.0.1 (subject alternative names: p2.test)", "refused our certificate");
  connect(load(alice), load(ca.issue("localhost", {.hosts = ""})), "localhost:0");
  expect_refusal("not valid for localhost", "refused our certificate");
  connect(load(alice), load(ca.issue("p2", {.usage = "clientAuth"})));
  expect_refusal("wrong key usage", "refused our certificate");
}

TEST_F(TlsLink, a_server_refuses_a_foreign_or_missing_client_certificate) {
  connect(load(foreign("bob")), load(p1));
  expect_refusal("not signed by a CA in the peer's --tls-ca", "'bob' is not signed by a trusted CA");
  EXPECT_EQ(client.closed->code, base::Code::denied);
  connect(load({.ca = ca.path()}), load(p1));
  expect_refusal("requires a client certificate", "sent no client certificate");
}

TEST_F(TlsLink, an_optional_client_certificate_is_still_verified) {
  p1.client_auth = "optional";
  connect(load({.ca = ca.path()}), load(p1));
  ASSERT_TRUE(ping());
  EXPECT_EQ(server.conn->credentials().name, "");
  connect(load(foreign("bob")), load(p1));
  expect_refusal("refused our certificate", "not signed by a trusted CA");
}

TEST_F(TlsLink, a_handshake_has_a_deadline_on_both_sides) {
  p1.handshake_timeout = 20ms;
  connect(nullptr, load(p1));
  wait([&] { return server.closed.has_value(); });
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "handshake timed out", server.closed->text);
  connect(load(p1), nullptr);
  wait([&] { return client.closed.has_value(); });
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "handshake timed out", client.closed->text);

  connect(nullptr, load(p1, "allow"));  // an idle plaintext client is not in a handshake
  loop.run_for(60ms, [] { return false; });
  EXPECT_TRUE(ping());
}

TEST_F(TlsLink, a_reload_keeps_connections_and_a_bad_one_changes_nothing) {
  const auto tls = load(p1);
  ASSERT_TRUE(tls->serve_as("127.0.0.1"));
  connect(load(alice), tls);
  ASSERT_TRUE(ping());
  const auto before = tls->expiry();
  ASSERT_TRUE(tls->reload(ca.issue("renewed", {.days = 40})));
  EXPECT_GT(tls->expiry(), before);
  EXPECT_GT(tls->ca_expiry(), tls->expiry());
  EXPECT_TRUE(ping());

  const std::pair<TlsSettings, const char*> mistakes[] = {
      {ca.issue("a", {.days = -1}), "expired on"},
      {ca.issue("b", {.hosts = "DNS:b.test"}), "not valid for 127.0.0.1"},
      {ca.issue("c", {.usage = "serverAuth"}), "wrong key usage"},
      {foreign("d"), "not signed by a trusted CA"},
      {{.ca = p1.ca, .cert = p1.cert, .key = alice.key}, "does not match --tls-key"},
      {{.ca = p1.ca, .cert = p1.key, .key = p1.key}, "expected a PEM certificate"},
      {{.ca = dir + "/missing", .cert = p1.cert, .key = p1.key}, "No such file"},
      {{.ca = p1.ca}, "needs --tls-cert"},
      {{}, "needs --tls-ca"}};
  for (const auto& [settings, text] : mistakes) {
    const auto status = tls->reload(settings);
    ASSERT_FALSE(status) << text;
    EXPECT_PRED_FORMAT2(testing::IsSubstring, text, status.error().text);
  }
  connect(load(alice), tls);
  ASSERT_TRUE(ping());
  EXPECT_EQ(client.conn->credentials().name, "renewed");
}

TEST_F(TlsLink, the_end_of_the_stream_waits_while_paused) {
  connect(load(alice), load(p1));
  ASSERT_TRUE(ping());
  server.pause_on_bytes = true;
  client.conn->write("last");
  client.conn->finish();
  wait([&] { return server.bytes == "pinglast"; });
  EXPECT_FALSE(server.conn->finishing());
  server.conn->resume();
  wait([&] { return server.closed && client.closed; });
}

TEST_F(TlsLink, a_backlog_is_encrypted_in_pieces_and_arrives_in_order) {
  connect(load(alice), load(p1));
  ASSERT_TRUE(ping());
  std::mt19937 random(1);
  std::string data(5 << 20, '\0'), written = server.bytes;
  for (auto& byte : data) byte = static_cast<char>(random());
  const auto write = [&] {
    const auto message = data.substr(random() % 1000, random() % (random() % 2 == 0 ? 3 : data.size()));
    written += message;
    if (random() % 2 == 0)
      client.conn->write(message);
    else
      client.conn->write_shared(std::make_shared<const std::string>(message));
  };
  while (written.size() < 40 << 20) write();
  const size_t plaintext = client.conn->held();
  client.conn->send_now();
  EXPECT_LT(client.conn->held(), plaintext + (1 << 20));
  EXPECT_GE(client.conn->unsent() + client.conn->bytes_out(), written.size());
  for (size_t mib = 1; mib <= 20; ++mib) {
    wait([&] { return server.bytes.size() >= mib << 20; });
    write();
  }
  client.conn->finish();
  wait([&] { return server.closed && client.closed; });
  EXPECT_TRUE(server.bytes == written);
  EXPECT_EQ(client.conn->bytes_out(), written.size());
  EXPECT_EQ(client.conn->unsent(), 0);
}

TEST_F(TlsLink, a_stream_survives_any_fragmentation_and_a_key_update) {
  TlsStream sender(*load(alice), "localhost"), receiver(*load(p1), "");
  std::mt19937 random(1);
  std::vector<char> buffer(kDecryptBuffer);
  const auto carry = [&](TlsStream& from, TlsStream& to) {
    std::string plaintext;
    for (std::string_view rest = from.output(); !rest.empty();) {
      const auto piece = rest.substr(0, random() % 2 == 0 ? 1 + random() % 20 : kReadBuffer);
      plaintext += to.decrypt(piece, buffer).value();
      rest.remove_prefix(piece.size());
    }
    from.output().clear();
    return plaintext;
  };
  ASSERT_TRUE(sender.decrypt({}, buffer));
  carry(sender, receiver);
  carry(receiver, sender);
  std::string data(300'000, '\0');
  for (auto& byte : data) byte = static_cast<char>(random());
  for (uint64_t total = 0; total < kTlsRekeyBytes + 2 * data.size();) {
    const auto message = std::string_view(data).substr(random() % data.size());
    ASSERT_TRUE(sender.encrypt(message));
    ASSERT_TRUE(carry(sender, receiver) == message) << "after " << total << " bytes";
    total += message.size();
  }
  ASSERT_TRUE(sender.encrypt("damaged in transit"));
  sender.output().back() ^= 1;
  EXPECT_FALSE(receiver.decrypt(sender.output(), buffer));
}

TEST(HostName, a_loop_can_end_during_a_lookup) {
  for (int i = 0; i < 50; ++i) {
    Loop loop;
    LinkEnd end;
    end.conn = Conn::connect(loop, parse_address("localhost:0").value(), end);
    EXPECT_FALSE(end.closed);
  }
}

TEST(HostName, syntax_wildcards_and_loopback) {
  for (const char* good : {"localhost:1", "p1.example.test.:1", "my_host-2:1", "3com:1"})
    EXPECT_EQ(to_string(parse_address(good).value()), good);
  for (const char* bad : {"[name]:1", "a..b:1", ".:1", "-a:1", "*:1", "0:1", "0x0:1", "10.0.0.256:1"})
    EXPECT_FALSE(parse_address(bad)) << bad;
  for (const char* text : {":1", "0.0.0.0:1", "[::]:1", "[0::0]:1", "[::ffff:0.0.0.0]:1"})
    EXPECT_TRUE(is_wildcard(*parse_address(text)) && !is_loopback(*parse_address(text))) << text;
  for (const char* text : {"127.0.1.1:1", "[::1]:1"})
    EXPECT_TRUE(!is_wildcard(*parse_address(text)) && is_loopback(*parse_address(text))) << text;
}

}  // namespace
}  // namespace cantle::io
