#include "cmd/httpgate/bulk.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cmd/httpgate/json_lines.h"
#include "cmd/httpgate/scans.h"
#include "lib/client/bulk.h"
#include "lib/common/daemon/json.h"

namespace cantle::httpgate {

namespace {

// Values can have 1 MiB each, and a group is buffered whole.
constexpr ptrdiff_t kKeysPerGroup = 8;

using SharedKeys = std::shared_ptr<const std::vector<std::string>>;

void get_group(const CallPtr& call, const SharedKeys& keys, std::vector<std::string>::const_iterator first) {
  const auto& c = call->command;
  const auto last = first + std::min(kKeysPerGroup, keys->end() - first);
  client::get_many(call->client(), c.table, std::vector(first, last), {.level = c.level, .timeout = c.timeout},
                   [call, keys, first, last](base::Result<client::Values> values) {
                     if (!values) return call->fail(values.error());
                     const bool object = call->command.one_object;
                     std::string lines = object && first == keys->begin() ? "{\"records\":[" : "";
                     auto key = first;
                     for (auto& value : *values) {
                       if (object && key != keys->begin()) lines += ',';
                       lines += lookup_line(*key++, std::move(value), call->dimensions());
                       if (object) lines.pop_back();
                     }
                     if (object && last == keys->end()) lines += "]}\n";
                     call->stream(lines);
                     if (last == keys->end()) return call->exchange().end_stream();
                     call->exchange().when_writable([call, keys, last] { get_group(call, keys, last); });
                   });
}

client::RangeOptions range_options(const CallPtr& call) {
  return {.timeout = call->command.timeout,
          .progress = [call](uint64_t) { return !call->exchange().closed(); },
          .dry_run = call->command.dry_run,
          .write_level = call->command.level};
}

}  // namespace

base::Status get_records(const CallPtr& call) {
  const auto body = std::exchange(call->exchange().request().body, {});
  TRY_ASSIGN(auto parsed, parse_keys(body, call->dimensions(), client::kGetManyKeysMax));
  const auto keys = std::make_shared<const std::vector<std::string>>(std::move(parsed));
  get_group(call, keys, keys->begin());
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
