#include "lib/api/table_admin.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "lib/client/cancellation.h"
#include "lib/client/transport/connections.h"
#include "lib/client/transport/hedge.h"
#include "lib/common/base/retryable.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/map/table_match.h"
#include "lib/common/rpc/typed.h"

namespace cantle::api {
namespace {

using base::Code;

constexpr base::Duration kFindTimeout = std::chrono::seconds(2);
constexpr base::Duration kFirstPause = std::chrono::milliseconds(50), kLongestPause = std::chrono::seconds(2);
constexpr base::Duration kAttemptMargin = std::chrono::milliseconds(500);
// For the servers to learn of the result. One that is silent or cut off must not fail the call.
constexpr base::Duration kSettleTime = std::chrono::seconds(3), kSettleCall = std::chrono::seconds(1);
constexpr base::Duration kSettlePause = std::chrono::milliseconds(10);

struct TableLookup {
  model::ServerId server;  // that answered
  model::TableFindReply table;
};

// The steps that creating and dropping share. An error from any of them ends the call.
class TableChange {
 public:
  TableChange(client::Client& client, std::string table, base::Duration timeout)
      : client_(client), table_(std::move(table)), deadline_(client.loop().now() + timeout) {}

  // `accepts_cached`: a server's cached map of the table will do if no server can reach the coordination service.
  io::Task<TableLookup> find(bool accepts_cached) {
    for (;;) {
      co_await io::wait([this](const io::Wake& wake) { client_.servers().refresh(wake); });
      if (const auto* denial = client_.servers().denial()) co_return fail(*denial);
      auto found = co_await ask_servers(/*cached=*/false);
      if (found && !*found && accepts_cached && client_.loop().now() < deadline_)
        found = co_await ask_servers(/*cached=*/true);
      if (!found) co_return fail(found.error());
      if (*found) co_return std::move(**found);
      const base::Error error(Code::unavailable, "cannot look up table " + table_ + ": " + lookup_error_);
      CO_TRY(co_await back_off(error));
    }
  }

  // True if the server has made the change, and false if the caller should look the table up again. `denied_action`
  // follows the table's name in the error of a caller without the operator role.
  template <class Method>
  io::Task<bool> send(model::ServerId server, const Method& method, typename Method::Request request,
                      const char* denied_action) {
    if (cancellation_.cancelled()) co_return fail(client::Cancellation::error());
    const auto left = time_left();
    request.deadline_ms = static_cast<uint32_t>(std::min<int64_t>(left / std::chrono::milliseconds(1), UINT32_MAX));
    const rpc::CallOptions how{.timeout = left + client::kAnswerGrace, .abandon = rpc::Abandon::always};
    const auto reply = co_await io::await_result<std::string_view>([&](const auto& done) {
      client_.connections().call(server, {method, rpc::encode_message(request), how}, done);
    });
    may_have_changed_ |= reply || reply.error().code == Code::outcome_unknown;
    if (!reply) CO_TRY(co_await after_refusal(reply.error(), left - time_left(), denied_action));
    co_return reply.has_value();
  }

  // Waits until the servers have the table `uuid`, or if not `exists`, until they no longer have it. Returns `result`.
  io::Task<> settle(model::TableUuid uuid, bool exists, base::Status result) {
    const auto until = client_.loop().now() + std::min(kSettleTime, time_left());
    std::vector<io::Task<>> waits;
    for (const auto& server : live_servers()) waits.push_back(await_server(server, uuid, exists, until));
    (void)co_await io::when_all(std::move(waits));
    const auto map = client_.map_in_hand(table_);
    if (map && !(exists && map->table == uuid)) client_.forget_map(table_);
    co_return result;
  }

  // Pauses before the next attempt, or fails with `error` if there is no time for one.
  io::Task<> back_off(base::Error error) {
    if (time_left() <= pause_) co_return fail(std::move(error));
    co_await io::sleep(client_, pause_);
    pause_ = std::min(2 * pause_, kLongestPause);
    ++first_server_;
    co_return base::ok();
  }

  std::unexpected<base::Error> fail(base::Error error) const {
    if (may_have_changed_ && error.code != Code::outcome_unknown)
      error = {Code::outcome_unknown, "table " + table_ + " may have been changed; the last error was: " + error.text};
    return base::fail(std::move(error));
  }

  bool may_have_changed() const { return may_have_changed_; }

 private:
  base::Duration time_left() const {
    return std::max<base::Duration>(deadline_ - client_.loop().now(), std::chrono::milliseconds(1));
  }

  std::vector<model::ServerId> live_servers() const {
    auto servers = client_.connections().partition_servers();
    std::erase_if(servers, [&](const model::ServerId& id) { return !client_.servers().find(id)->live; });
    return servers;
  }

  // Unset if no server has an answer.
  io::Task<std::optional<TableLookup>> ask_servers(bool cached) {
    if (cancellation_.cancelled()) co_return base::fail(client::Cancellation::error());
    auto servers = client_.connections().partition_servers();
    if (!servers.empty()) std::ranges::rotate(servers, servers.begin() + (first_server_ % servers.size()));
    client::Hedge hedge{.servers = servers.size(), .deadline = deadline_};
    hedge.ask = [&](size_t i, base::Duration left, client::Hedge::Done done) {
      client_.call(servers[i], kRpc.table_find, rpc::encode_message(model::TableFindRequest{table_, cached}),
                   std::min(left, kFindTimeout), std::move(done));
    };
    co_return co_await io::await_result<std::optional<TableLookup>>([&](const auto& done) {
      hedge.settles = [&, done](size_t i, const client::Hedge::Reply& bytes) {
        const auto reply = rpc::decode_message<model::TableFindReply>(bytes);
        if (!reply && reply.error().code != Code::denied) {
          lookup_error_ = servers[i].name + ": " + reply.error().text;
          return false;
        }
        if (reply && cached && reply->uuid.none()) return false;
        reply ? done(TableLookup{servers[i], *reply}) : done(base::fail(reply.error()));
        return true;
      };
      hedge.exhausted = [done] { done(std::nullopt); };
      client::run_hedged(client_.connections().timers(), std::move(hedge));
    });
  }

  // Succeeds after a pause if the change is worth another attempt.
  io::Task<> after_refusal(base::Error error, base::Duration took, const char* denied_action) {
    if (error.code == Code::denied)
      co_return fail({Code::denied, "table " + table_ + " " + denied_action + ": " + error.text});
    // Another client was first, so the next lookup decides.
    if (error.code == Code::conflict || error.code == Code::no_such_table)
      co_return co_await back_off(base::Error(Code::unavailable, error.text));
    // The fault may be that server's own, such as a damaged credential file.
    if (error.code == Code::faulted && ++faults_ < live_servers().size()) co_return co_await back_off(error);
    // An attempt that runs out of time would replace a clear error with outcome_unknown.
    const bool has_time = error.code != Code::unavailable || time_left() > pause_ + 2 * took + kAttemptMargin;
    if (!base::is_retryable(error.code) || !has_time) co_return fail(error);
    co_return co_await back_off(error);
  }

  io::Task<> await_server(model::ServerId server, model::TableUuid uuid, bool exists, base::Instant until) {
    for (auto now = client_.loop().now(); now < until; now = client_.loop().now()) {
      const auto reply = co_await io::await_result<model::TableFindReply>([&](const auto& done) {
        rpc::call(client_, server, kRpc.table_find, {table_, true}, std::min(until - now, kSettleCall), done);
      });
      if (!reply || (reply->uuid == uuid) == exists) break;
      co_await io::sleep(client_, kSettlePause);
    }
    co_return base::ok();
  }

  client::Client& client_;
  const std::string table_;
  const base::Instant deadline_;
  const client::Cancellation cancellation_ = client::Cancellation::current();
  base::Duration pause_ = kFirstPause;
  size_t first_server_ = 0, faults_ = 0;
  std::string lookup_error_ = "no partition server is reachable";
  bool may_have_changed_ = false;
};

base::Status check_same_kind(const model::TableCreateRequest& request, const model::TableFindReply& table) {
  const auto keyspace = model::parse_keyspace(request.keyspace);
  if ((!keyspace || to_string(*keyspace) == table.keyspace) &&
      (request.replication.empty() || request.replication == table.replication))
    return base::ok();
  return base::fail(Code::condition_failed, "table " + request.table + " already exists as a " + table.replication +
                                                " table with keyspace " + table.keyspace +
                                                ", which cannot be changed; use another name, or drop the table");
}

}  // namespace

io::Task<> create_table(client::Client& client, model::TableCreateRequest request, base::Duration timeout) {
  constexpr const char* kDenied = "does not exist; ask an operator to run zkctl table create";
  CO_TRY(model::check_request(request));
  auto creation = request;
  if (creation.replication.empty()) creation.replication = "quorum";
  TableChange change(client, request.table, timeout);
  bool made = false;  // zkctl has created the table, or compared its settings
  for (;;) {
    CO_TRY_ASSIGN(const auto found, co_await change.find(/*accepts_cached=*/true));
    const auto uuid = found.table.uuid;
    if (uuid.none()) {
      CO_TRY_ASSIGN(const bool sent, co_await change.send(found.server, kRpc.table_create, creation, kDenied));
      made |= sent;
      continue;
    }
    auto same = check_same_kind(request, found.table);
    if (!same || made || (request.replicas == 0 && request.options.empty()))
      co_return co_await change.settle(uuid, true, std::move(same));

    client.forget_map(request.table);  // the settings must come from the servers, not from the client's cache
    const auto map =
        co_await io::await_result<client::MapPtr>([&](const auto& done) { client.with_map(request.table, {}, done); });
    if (map && (*map)->table == uuid) {
      same = model::check_same_settings(**map, request.replicas, request.options);
      if (!same && same.error().code == Code::exists) same.error().code = Code::condition_failed;
      co_return co_await change.settle(uuid, true, std::move(same));
    }
    if (!map && map.error().code == Code::denied) co_return change.fail(map.error());
    const auto reason = map ? "table " + (*map)->name + " was dropped and created again" : map.error().text;
    CO_TRY(co_await change.back_off(base::Error(Code::unavailable, reason)));
  }
}

io::Task<> drop_table(client::Client& client, std::string table, base::Duration timeout) {
  constexpr const char* kDenied = "was not dropped; ask an operator to run zkctl table drop";
  if (const auto valid = model::validate_table_name(table); !valid)
    co_return base::fail(Code::invalid, valid.error().text);
  model::TableDropRequest request{table};
  TableChange change(client, table, timeout);
  for (bool dropped = false; !dropped;) {
    CO_TRY_ASSIGN(const auto found, co_await change.find(/*accepts_cached=*/false));
    const auto uuid = found.table.uuid;
    if (request.uuid.none()) request.uuid = uuid;  // only the table of the first lookup is ever dropped
    if (uuid.none() || uuid != request.uuid) {
      if (change.may_have_changed()) break;
      co_return co_await change.settle(uuid, true, base::fail(Code::no_such_table, "no table '" + table + "'"));
    }
    CO_TRY_ASSIGN(dropped, co_await change.send(found.server, kRpc.table_drop, request, kDenied));
  }
  co_return co_await change.settle(request.uuid, false, base::ok());
}

}  // namespace cantle::api
