#include "lib/common/rpc/access/guard.h"

#include <gtest/gtest.h>

#include "lib/common/io/loop.h"
#include "lib/common/rpc/hello.h"
#include "lib/common/rpc/peer.h"

namespace cantle::rpc {
namespace {

class Guarded : public testing::Test {
 protected:
  static constexpr base::Duration kLimit = std::chrono::seconds(60);

  void SetUp() override {
    guard->set_audit([this](std::string_view event, const auto&) { events.emplace_back(event); });
    server.set_guard(guard);
    for (const char* method : {"status", "unlisted"}) server.handle(method, [](const Call&, Responder r) { r.ok(); });
    for (const char* method : {"beacon", "unlisted"}) server.handle_notify(method, [this](const Call&) { ++notified; });
    server.handle("watch", [this](const Call&, Responder r) { waiting = std::move(r); });
    ASSERT_TRUE(server.listen(*io::parse_address("127.0.0.1:0")));
    peer.emplace(loop, server.addresses().at(0), PeerOptions{.identity = {.token = "t"}});
  }
  void grant(model::access::Principal who) {
    who.name = "app";
    model::access::Policy policy;
    policy.by_token_hash[model::access::hash_token("t")] = std::make_shared<model::access::Principal>(who);
    guard->set_policy(policy);
  }
  std::optional<base::Code> call(std::string_view method, std::string_view params = {}) {
    const auto reply = call_sync(loop, *peer, method, params, kLimit);
    return reply ? std::nullopt : std::optional(reply.error().code);
  }
  void start_watch() {
    peer->call("watch", {}, kLimit, [](const auto&) {});
    ASSERT_TRUE(loop.run_for(kLimit, [this] { return waiting.alive(); }));
  }

  io::Loop loop;
  std::vector<std::string> events;
  std::shared_ptr<Guard> guard = std::make_shared<Guard>();
  Server server{loop};
  std::optional<Peer> peer;
  Responder waiting;
  int notified = 0;
};

TEST_F(Guarded, a_handler_without_a_rule_never_runs) {
  grant({.is_operator = true, .is_server = true});
  peer->notify("unlisted", {});
  EXPECT_EQ(call("unlisted"), base::Code::denied);
  EXPECT_EQ(notified, 0);
}

TEST_F(Guarded, reserved_connections_need_the_server_or_operator_role) {
  server.limit_connections(0, 16);
  const auto status_as = [&](const char* role, const char* id, const char* token = "t") {
    peer.emplace(loop, server.addresses().at(0), PeerOptions{.identity = {.token = token, .role = role, .id = id}});
    return call("status");
  };
  grant({});
  EXPECT_EQ(status_as("partd", "p2"), base::Code::unavailable);
  EXPECT_EQ(status_as("zkctl", ""), base::Code::unavailable);
  grant({.is_operator = true});
  EXPECT_EQ(status_as("zkctl", ""), std::nullopt);
  EXPECT_EQ(status_as("client", ""), base::Code::unavailable);
  EXPECT_EQ(status_as("partd", "p2"), base::Code::unavailable);
  grant({.is_server = true});
  EXPECT_EQ(status_as("partd", "p2"), std::nullopt);
  EXPECT_EQ(status_as("splitter", ""), std::nullopt);
  EXPECT_EQ(status_as("partd", "p2", ""), base::Code::unavailable);
}

TEST_F(Guarded, the_first_policy_applies_to_open_connections) {
  peer->notify("beacon", {});
  EXPECT_EQ(call("status"), std::nullopt);
  grant({.is_operator = true});
  peer->notify("beacon", {});
  EXPECT_EQ(call("status"), std::nullopt);
  EXPECT_EQ(notified, 1);
  EXPECT_EQ(server.counters().accepted, 1U);
}

TEST_F(Guarded, a_pending_request_survives_a_new_role_but_not_a_lost_one) {
  grant({.is_server = true, .permissive = true});
  start_watch();
  grant({.is_operator = true, .is_server = true});
  EXPECT_TRUE(waiting.alive());
  grant({.is_operator = true});
  EXPECT_FALSE(waiting.alive());
}

TEST_F(Guarded, a_tolerated_request_ends_with_permissive_mode) {
  grant({.permissive = true});
  start_watch();
  EXPECT_EQ(events, std::vector<std::string>{"would-deny"});
  grant({});
  EXPECT_FALSE(waiting.alive());
}

TEST_F(Guarded, a_role_lost_in_permissive_mode_ends_its_requests_afterwards) {
  grant({.is_server = true});
  start_watch();
  grant({.permissive = true});
  EXPECT_TRUE(waiting.alive());
  grant({});
  EXPECT_FALSE(waiting.alive());
}

TEST_F(Guarded, a_second_hello_cannot_detach_a_request_from_its_token) {
  grant({.is_server = true});
  start_watch();
  EXPECT_EQ(call("hello", wire::encode(Hello{})), base::Code::denied);
  EXPECT_FALSE(waiting.alive());
}

TEST_F(Guarded, denials_cannot_flood_the_audit_log) {
  grant({});
  Login login;
  const Caller caller;
  ASSERT_TRUE(guard->log_in(login, {}, caller, {}));
  for (int i = 0; i < 1000; ++i) EXPECT_FALSE(guard->check(login, {std::to_string(i), {}, caller}, false, {}));
  EXPECT_EQ(events.size(), Guard::kDenialsLogged);
  EXPECT_FALSE(guard->check(login, {"0", {}, caller}, false, {Guard::kDenialWindow}));
  EXPECT_EQ(events.size(), Guard::kDenialsLogged + 1);
}

}  // namespace
}  // namespace cantle::rpc
