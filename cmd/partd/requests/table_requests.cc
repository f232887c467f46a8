#include "cmd/partd/requests/table_requests.h"

#include <algorithm>

#include "lib/common/base/retryable.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/messages/table_admin.h"

namespace cantle::partd {
namespace {

constexpr base::Duration kTableFindTimeout = std::chrono::seconds(1);
constexpr base::Duration kTableChangeDefault = std::chrono::seconds(30), kTableChangeMax = std::chrono::minutes(10);

model::TableFindReply found_table(const model::TableUuid& uuid, model::Keyspace keyspace,
                                  model::Replication replication) {
  return {uuid, std::string(to_string(keyspace)), std::string(to_string(replication))};
}

base::Code table_change_code(base::Code code) {
  using base::Code;
  switch (code) {
    case Code::usage:
    case Code::too_large:
    case Code::invalid: return Code::invalid;
    case Code::exists:
    case Code::conflict: return Code::conflict;
    case Code::catching_up:  // created, but not yet served
    case Code::outcome_unknown: return Code::outcome_unknown;
    case Code::no_such_table:
    case Code::overloaded: return code;
    // This includes denied, which is about the server's credentials and not the caller's.
    default: return base::is_retryable(code) ? Code::unavailable : Code::faulted;
  }
}

}  // namespace

void TableRequests::add_handlers(rpc::Server& server) {
  rpc::serve(server, kRpc.table_find, std::bind_front(&TableRequests::find, this));
  rpc::serve(server, kRpc.table_create, std::bind_front(&TableRequests::create, this));
  rpc::serve(server, kRpc.table_drop, std::bind_front(&TableRequests::drop, this));
}

void TableRequests::find(const model::TableFindRequest& request, const rpc::Reply<model::TableFindReply>& reply) {
  if (const auto valid = model::validate_table_name(request.table); !valid) return reply.fail(valid.error());
  if (request.cached) {
    const auto map = tables_.installed(request.table);
    return reply.ok(map && !map->dropped ? found_table(map->table, map->keyspace, map->replication)
                                         : model::TableFindReply{});
  }
  md_.config(request.table, kTableFindTimeout, [reply](const base::Result<model::TableConfig>& config) {
    if (!config && config.error().code != base::Code::no_such_table) return reply.fail(config.error());
    reply.ok(config && !config->dropped ? found_table(config->table_uuid, config->keyspace, config->replication)
                                        : model::TableFindReply{});
  });
}

void TableRequests::create(const model::TableCreateRequest& request, const rpc::Responder& responder) {
  if (const auto valid = model::check_request(request); !valid) return responder.fail(valid.error());
  std::vector<std::string> arguments{"table", "create", "--if-not-exists"};
  for (const auto& option : request.options) arguments.push_back("--option=" + option);
  if (!request.keyspace.empty()) arguments.push_back("--keyspace=" + request.keyspace);
  if (!request.replication.empty()) arguments.push_back("--replication=" + request.replication);
  if (request.replicas != 0) arguments.push_back("--replicas=" + std::to_string(request.replicas));
  if (request.buckets != 0) arguments.push_back("--buckets=" + std::to_string(request.buckets));
  run_zkctl(std::move(arguments), request.table, request.deadline_ms, responder);
}

void TableRequests::drop(const model::TableDropRequest& request, const rpc::Responder& responder) {
  if (const auto valid = model::validate_table_name(request.table); !valid) return responder.fail(valid.error());
  if (request.uuid.none()) return responder.fail({base::Code::invalid, "uuid is required; get it from table.find"});
  run_zkctl({"table", "drop", "--accept-loss", "--uuid=" + to_string(request.uuid)}, request.table, request.deadline_ms,
            responder);
}

void TableRequests::run_zkctl(std::vector<std::string> arguments, const std::string& table, uint32_t deadline_ms,
                              const rpc::Responder& responder) {
  if (!config_.zkctl_command) return responder.fail({base::Code::unavailable, "this server cannot run zkctl"});
  const auto context = "zkctl table " + arguments.at(1) + " on server " + config_.own.id;
  const auto command = [this, arguments = std::move(arguments), table, responder](base::Duration time_left) {
    if (!responder.alive()) return std::vector<std::string>();
    auto words = config_.zkctl_command();
    words.insert(words.end(), arguments.begin(), arguments.end());
    // zkctl's timeout applies to each step. With half of the time, it can usually report why a step has failed.
    words.insert(words.end(), {"--timeout=" + std::to_string(base::to_ms(time_left) / 2 + 1) + "ms", "--", table});
    return words;
  };
  const auto done = [responder, context](const base::Status& status) {
    if (status) return responder.ok();
    base::Error error(table_change_code(status.error().code), status.error().text);
    const bool about_request = error.code == base::Code::invalid && !error.text.contains("--");
    responder.fail(about_request ? error : base::Error(error).wrap(context));
  };
  const base::Duration timeout = deadline_ms == 0 ? kTableChangeDefault : std::chrono::milliseconds(deadline_ms);
  zkctl_.run({command, loop_.now() + std::min(timeout, kTableChangeMax), done});
}

}  // namespace cantle::partd
