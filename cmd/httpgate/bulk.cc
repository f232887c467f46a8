#include <span>
#include <string>
#include <utility>
#include <vector>

#include "cmd/httpgate/handlers.h"
#include "cmd/httpgate/json_lines.h"
#include "lib/client/bulk.h"
#include "lib/client/scan/instant_gets.h"
#include "lib/common/daemon/json.h"

namespace cantle::httpgate {

namespace {

io::Task<> stream_records(Call& call, std::vector<std::string> keys) {
  const auto& c = call.command;
  client::InstantGets gets(call.client(), c.table, {.level = c.level, .timeout = c.timeout});
  size_t next = 0;
  do {
    if (next != 0) co_await call.writable();
    const auto get = [&](const auto& done) { gets.get(std::span(keys).subspan(next), false, done); };
    CO_TRY_ASSIGN(auto values, co_await io::await_result<client::Values>(get));
    std::string lines = c.one_object && next == 0 ? "{\"records\":[" : "";
    for (auto& value : values) {
      if (c.one_object && next != 0) lines += ',';
      lines += lookup_line(keys[next++], std::move(value), call.dimensions());
      if (c.one_object) lines.pop_back();
    }
    if (c.one_object && next == keys.size()) lines += "]}\n";
    call.stream(lines);
  } while (next < keys.size());
  co_return base::ok();
}

client::RangeOptions range_options(const CallPtr& call) {
  return {.timeout = call->command.timeout,
          .progress = [call](uint64_t) { return call->exchange().close_at_eof(); },
          .dry_run = call->command.dry_run,
          .write_level = call->command.level};
}

}  // namespace

base::Status get_records(const CallPtr& call) {
  const auto body = std::exchange(call->exchange().request().body, {});
  TRY_ASSIGN(auto parsed, parse_keys(body, call->dimensions(), client::kGetManyKeysMax));
  run_stream(call, stream_records(*call, std::move(parsed)));
  return base::ok();
}

base::Status count_records(const CallPtr& call) {
  TRY_ASSIGN(auto range, selected_range(*call));
  range.level = call->command.level;
  client::count_range(call->client(), std::move(range), range_options(call),
                      [call](const base::Result<uint64_t>& count) {
                        if (!count) return call->fail(count.error());
                        call->respond({.body = daemon::Json().object().member("count", *count).end().str() + "\n"});
                      });
  return base::ok();
}

base::Status delete_prefix(const CallPtr& call) {
  TRY_ASSIGN(auto range, selected_range(*call));
  // Even the first page must not be deleted after the client has gone.
  if (!call->command.dry_run && !call->exchange().close_at_eof())
    return base::fail(base::Code::unavailable,
                      "nothing was deleted, because the client closed its side of the connection; keep it open");
  client::remove_range(call->client(), std::move(range), range_options(call), [call](base::Result<uint64_t> count) {
    const bool dry_run = call->command.dry_run;
    if (count) {
      daemon::Json json;
      return call->respond(
          {.body = json.object().member("count", *count).member("dry_run", dry_run).end().str() + "\n"});
    }
    // These statuses would promise that nothing was deleted.
    auto& error = count.error();
    if (!dry_run && (status_of(error) == 503 || status_of(error) == 429 || status_of(error) == 409))
      error.code = base::Code::outcome_unknown;
    call->fail(error);
  });
  return base::ok();
}

void list_tables(const CallPtr& call) {
  client::list_tables(call->client(), call->command.timeout,
                      [call](const base::Result<std::vector<model::ListedTable>>& tables) {
                        if (!tables) return call->fail(tables.error());
                        daemon::Json json;
                        json.object().key("tables").array();
                        for (const auto& table : *tables) {
                          json.object().member("name", table.name).member("replication", table.replication);
                          json.member("keyspace", table.keyspace).member("partitions", table.partitions);
                          json.member("ttl_ms", table.ttl_ms).end();
                        }
                        call->respond({.body = json.end().end().str() + "\n"});
                      });
}

}  // namespace cantle::httpgate
