#include "lib/api/table_admin.h"

#include <algorithm>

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

// The lookups, retries and completion that creating and dropping share.
class TableChange : public std::enable_shared_from_this<TableChange> {
 public:
  TableChange(client::Client& client, std::string table, base::Duration timeout, client::Done<base::Nothing> done)
      : client_(client), table_(std::move(table)), deadline_(client.loop().now() + timeout), done_(std::move(done)) {}
  virtual ~TableChange() = default;

  void start() {
    client_.servers().refresh([self = shared_from_this()] {
      const auto* denial = self->client_.servers().denial();
      denial ? self->fail(*denial) : self->find(false);
    });
  }

 protected:
  // `server` has looked the table up.
  virtual void found(const model::ServerId& server, const model::TableFindReply& table) = 0;
  // The server has made the change.
  virtual void changed() = 0;
  // Whether a server's cached map of the table will do if no server can reach the coordination service.
  virtual bool accepts_cached() const = 0;
  // Follows the table's name in the error of a caller without the operator role.
  virtual const char* denied_action() const = 0;

  template <class Method>
  void send(const model::ServerId& server, const Method& method, typename Method::Request request) {
    if (cancellation_.cancelled()) return fail(client::Cancellation::error());
    const auto left = time_left();
    request.deadline_ms = static_cast<uint32_t>(std::min<int64_t>(left / std::chrono::milliseconds(1), UINT32_MAX));
    const rpc::CallOptions how{.timeout = left + client::kAnswerGrace, .abandon = rpc::Abandon::always};
    client_.connections().call(server, {method, rpc::encode_message(request), how},
                               [self = shared_from_this(), left](const client::Hedge::Reply& reply) {
                                 reply ? self->changed() : self->refused(reply.error(), left - self->time_left());
                               });
  }

  // Ends the call once the servers have the table `uuid`, or if not `exists`, once they no longer have it.
  void settle(const model::TableUuid& uuid, bool exists, base::Status result) {
    const auto servers = live_servers();
    const auto left = std::make_shared<size_t>(servers.size() + 1);
    const auto one_done = [self = shared_from_this(), left, uuid, exists, result = std::move(result)] {
      if (--*left != 0) return;
      const auto map = self->client_.map_in_hand(self->table_);
      if (map && !(exists && map->table == uuid)) self->client_.forget_map(self->table_);
      self->done_(result);
    };
    const auto until = client_.loop().now() + std::min(kSettleTime, time_left());
    for (const auto& server : servers) await_server(server, uuid, exists, until, one_done);
    one_done();
  }

  void retry(base::Error error) {
    if (time_left() <= pause_) return fail(std::move(error));
    client_.after(pause_, std::bind_front(&TableChange::start, shared_from_this()));
    pause_ = std::min(2 * pause_, kLongestPause);
    ++first_server_;
  }

  void fail(base::Error error) {
    if (may_have_changed_ && error.code != Code::outcome_unknown)
      error = {Code::outcome_unknown, "table " + table_ + " may have been changed; the last error was: " + error.text};
    done_(base::fail(std::move(error)));
  }

  // Gets the table's map from the servers, not from the client's cache.
  void fetch_map(std::function<void(const model::Metadata&)> then) {
    client_.forget_map(table_);
    client_.with_map(table_, {}, [self = shared_from_this(), then = std::move(then)](const auto& map) {
      if (map) return then(**map);
      const auto& error = map.error();
      error.code == Code::denied ? self->fail(error) : self->retry({Code::unavailable, error.text});
    });
  }

  bool may_have_changed() const { return may_have_changed_; }
  void assume_changed() { may_have_changed_ = true; }

 private:
  base::Duration time_left() const {
    return std::max<base::Duration>(deadline_ - client_.loop().now(), std::chrono::milliseconds(1));
  }

  std::vector<model::ServerId> live_servers() const {
    auto servers = client_.connections().partition_servers();
    std::erase_if(servers, [&](const model::ServerId& id) { return !client_.servers().find(id)->live; });
    return servers;
  }

  void find(bool cached) {
    if (cancellation_.cancelled()) return fail(client::Cancellation::error());
    auto servers = client_.connections().partition_servers();
    if (!servers.empty())
      std::rotate(servers.begin(), servers.begin() + static_cast<ptrdiff_t>(first_server_ % servers.size()),
                  servers.end());
    client::Hedge hedge{.servers = servers.size(), .deadline = deadline_};
    hedge.ask = [this, servers, cached](size_t i, base::Duration left, client::Hedge::Done done) {
      client_.call(servers[i], kRpc.table_find, rpc::encode_message(model::TableFindRequest{table_, cached}),
                   std::min(left, kFindTimeout), std::move(done));
    };
    hedge.settles = [this, servers, cached](size_t i, const client::Hedge::Reply& reply) {
      return receive(servers[i], cached, rpc::decode_message<model::TableFindReply>(reply));
    };
    hedge.exhausted = std::bind_front(&TableChange::not_answered, shared_from_this(), cached);
    client::run_hedged(client_.connections().timers(), std::move(hedge));
  }

  bool receive(const model::ServerId& server, bool cached, const base::Result<model::TableFindReply>& reply) {
    if (reply && cached && reply->uuid.none()) return false;
    if (reply) {
      found(server, *reply);
    } else if (reply.error().code == Code::denied) {
      fail(reply.error());
    } else {
      lookup_error_ = server.name + ": " + reply.error().text;
      return false;
    }
    return true;
  }

  void not_answered(bool cached) {
    if (!cached && accepts_cached() && client_.loop().now() < deadline_) return find(true);
    retry({Code::unavailable, "cannot look up table " + table_ + ": " + lookup_error_});
  }

  void refused(const base::Error& error, base::Duration took) {
    may_have_changed_ |= error.code == Code::outcome_unknown;
    if (error.code == Code::denied)
      return fail({Code::denied, "table " + table_ + " " + denied_action() + ": " + error.text});
    // Another client was first, so the next lookup decides.
    if (error.code == Code::conflict || error.code == Code::no_such_table)
      return retry({Code::unavailable, error.text});
    // The fault may be that server's own, such as a damaged credential file.
    if (error.code == Code::faulted && ++faults_ < live_servers().size()) return retry(error);
    // An attempt that runs out of time would replace a clear error with outcome_unknown.
    const bool has_time = error.code != Code::unavailable || time_left() > pause_ + 2 * took + kAttemptMargin;
    base::is_retryable(error.code) && has_time ? retry(error) : fail(error);
  }

  void await_server(const model::ServerId& server, const model::TableUuid& uuid, bool exists, base::Instant until,
                    const std::function<void()>& done) {
    const auto left = until - client_.loop().now();
    if (left <= base::Duration::zero()) return done();
    rpc::call(client_, server, kRpc.table_find, {table_, true}, std::min(left, kSettleCall),
              [=, this](const base::Result<model::TableFindReply>& reply) {
                if (!reply || (reply->uuid == uuid) == exists) return done();
                client_.after(kSettlePause, [=, this] { await_server(server, uuid, exists, until, done); });
              });
  }

  client::Client& client_;
  const std::string table_;
  const base::Instant deadline_;
  client::Done<base::Nothing> done_;
  const client::Cancellation cancellation_ = client::Cancellation::current();
  base::Duration pause_ = kFirstPause;
  size_t first_server_ = 0, faults_ = 0;
  std::string lookup_error_ = "no partition server is reachable";
  bool may_have_changed_ = false;
};

class TableCreation final : public TableChange {
 public:
  TableCreation(client::Client& client, model::TableCreateRequest request, base::Duration timeout,
                client::Done<base::Nothing> done)
      : TableChange(client, request.table, timeout, std::move(done)), request_(std::move(request)) {}

 private:
  void found(const model::ServerId& server, const model::TableFindReply& table) override {
    if (table.uuid.none()) {
      auto request = request_;
      if (request.replication.empty()) request.replication = "quorum";
      return send(server, kRpc.table_create, std::move(request));
    }
    auto same = compare(table);
    if (!same || made_ || (request_.replicas == 0 && request_.options.empty()))
      return settle(table.uuid, true, std::move(same));
    fetch_map([this, uuid = table.uuid](const model::Metadata& map) {
      if (map.table != uuid) return retry({Code::unavailable, "table " + map.name + " was dropped and created again"});
      auto result = model::check_same_settings(map, request_.replicas, request_.options);
      if (!result && result.error().code == Code::exists) result.error().code = Code::condition_failed;
      settle(uuid, true, std::move(result));
    });
  }
  void changed() override {
    made_ = true;
    assume_changed();
    start();
  }
  bool accepts_cached() const override { return true; }
  const char* denied_action() const override { return "does not exist; ask an operator to run zkctl table create"; }

  base::Status compare(const model::TableFindReply& table) const {
    const auto keyspace = model::parse_keyspace(request_.keyspace);
    if ((!keyspace || to_string(*keyspace) == table.keyspace) &&
        (request_.replication.empty() || request_.replication == table.replication))
      return base::ok();
    return base::fail(Code::condition_failed, "table " + request_.table + " already exists as a " + table.replication +
                                                  " table with keyspace " + table.keyspace +
                                                  ", which cannot be changed; use another name, or drop the table");
  }

  const model::TableCreateRequest request_;
  bool made_ = false;  // zkctl has created the table, or compared its settings
};

class TableRemoval final : public TableChange {
 public:
  TableRemoval(client::Client& client, const std::string& table, base::Duration timeout,
               client::Done<base::Nothing> done)
      : TableChange(client, table, timeout, std::move(done)), request_{table} {}

 private:
  // Only the table of the first lookup is ever dropped.
  void found(const model::ServerId& server, const model::TableFindReply& table) override {
    if (request_.uuid.none()) request_.uuid = table.uuid;
    if (!table.uuid.none() && table.uuid == request_.uuid) return send(server, kRpc.table_drop, request_);
    if (may_have_changed()) return changed();
    settle(table.uuid, true, base::fail(Code::no_such_table, "no table '" + request_.table + "'"));
  }
  void changed() override { settle(request_.uuid, false, base::ok()); }
  bool accepts_cached() const override { return false; }
  const char* denied_action() const override { return "was not dropped; ask an operator to run zkctl table drop"; }

  model::TableDropRequest request_;
};

}  // namespace

void create_table(client::Client& client, model::TableCreateRequest request, base::Duration timeout,
                  client::Done<base::Nothing> done) {
  if (auto valid = model::check_request(request); !valid) return done(std::move(valid));
  std::make_shared<TableCreation>(client, std::move(request), timeout, std::move(done))->start();
}

void drop_table(client::Client& client, const std::string& table, base::Duration timeout,
                client::Done<base::Nothing> done) {
  if (const auto valid = model::validate_table_name(table); !valid)
    return done(base::fail(Code::invalid, valid.error().text));
  std::make_shared<TableRemoval>(client, table, timeout, std::move(done))->start();
}

}  // namespace cantle::api
