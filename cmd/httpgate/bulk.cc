#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "cmd/httpgate/handlers.h"
#include "cmd/httpgate/json_lines.h"
#include "lib/client/bulk.h"
#include "lib/client/cancellation.h"
#include "lib/client/scan/instant_gets.h"
#include "lib/common/daemon/json.h"

namespace cantle::httpgate {

namespace {

struct KeyList {
  KeyList(Call& call, std::vector<std::string> list)
      : keys(std::move(list)),
        gets(call.client(), call.command.table, {.level = call.command.level, .timeout = call.command.timeout}) {}

  const std::vector<std::string> keys;
  client::InstantGets gets;
};

void get_group(const CallPtr& call, const std::shared_ptr<KeyList>& list, size_t first) {
  list->gets.get(std::span(list->keys).subspan(first), false, [call, list, first](base::Result<client::Values> values) {
    if (!values) return call->fail(values.error());
    const bool object = call->command.one_object;
    std::string lines = object && first == 0 ? "{\"records\":[" : "";
    size_t next = first;
    for (auto& value : *values) {
      if (object && next != 0) lines += ',';
      lines += lookup_line(list->keys[next++], std::move(value), call->dimensions());
      if (object) lines.pop_back();
    }
    const bool ended = next == list->keys.size();
    if (object && ended) lines += "]}\n";
    call->stream(lines);
    if (ended) return call->exchange().end_stream();
    call->exchange().when_writable(client::Cancellation::carry([call, list, next] { get_group(call, list, next); }));
  });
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
  get_group(call, std::make_shared<KeyList>(*call, std::move(parsed)), 0);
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
