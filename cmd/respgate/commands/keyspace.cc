// Commands that scan the table. They are linearizable for each key, but not atomic.
#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/server/caller.h"
#include "lib/base/bytes.h"
#include "lib/client/scan/read_ahead.h"
#include "lib/io/loop.h"
#include "lib/model/key_mapping.h"

namespace cantle::respgate {

namespace {

constexpr uint32_t kPageKeys = 1000;

// Reads the table in hash order, page by page.
struct Walk {
  using Next = std::function<void()>;
  Table table;
  Respond done;
  uint32_t from_hash = 0, page_keys = kPageKeys;
  bool with_values = false;
  std::function<void(const std::vector<model::ScanRecord>&, const Next&)> on_page{};  // calls Next, or responds
  Next at_end{};
  std::unique_ptr<client::ReadAhead> pages{};
};

void read_page(const std::shared_ptr<const Walk>& walk, std::string cursor) {
  model::ScanRequest request;
  request.table = walk->table.name();
  request.cursor = std::move(cursor);
  request.limit = walk->page_keys;
  request.keys_only = !walk->with_values;
  request.level = model::Level::linearizable;
  walk->pages->scan(std::move(request), walk->table.timeout(), [walk](base::Result<model::ScanReply> page) {
    if (!page) return walk->done(base::fail(resp_error(page.error(), false)));
    walk->on_page(page->records,
                  [walk, next = page->cursor] { next.empty() ? walk->at_end() : read_page(walk, next); });
  });
}

void start_walk(Walk walk) {
  walk.pages = std::make_unique<client::ReadAhead>(walk.table.client(),
                                                   client::ReadAheadOptions{.memory = client::kGatewayReadAhead});
  model::ScanCursor cursor;
  base::put_u32_be(cursor.bound, walk.from_hash);
  read_page(std::make_shared<const Walk>(std::move(walk)), model::encode_cursor(cursor));
}

// The cursor is the hash of the next key. A page never ends between two keys with the same hash.
void scan(const std::shared_ptr<Caller>& caller, const Args& args, const Respond& done) {
  const auto cursor = cursor_arg(args[1]);
  if (!cursor || *cursor > UINT32_MAX) return done(refuse("invalid cursor"));
  const auto options = scan_options(args, 2);
  if (!options) return done(base::fail(options.error()));
  struct Progress {
    Reply keys = Reply::array();
    uint32_t seen = 0, hash = 0;
  };
  const auto progress = std::make_shared<Progress>();
  const auto count = static_cast<uint32_t>(std::min<int64_t>(options->count, model::kScanRecordsMax - 1));
  const auto finish = [progress, done](uint32_t next) {
    done(Reply::array({Reply::bulk(std::to_string(next)), progress->keys}));
  };
  const auto on_page = [=, table = *caller->table](const auto& records, const auto& next) {
    const auto& mapping = model::key_mapping(*table.client().map_in_hand(table.name()));
    for (const auto& record : records) {
      const auto hash = base::get_u32_be(mapping.boundary(record.key).append(4, '\0').data());
      if (std::exchange(progress->hash, hash) != hash && progress->seen >= count) return finish(hash);
      ++progress->seen;
      if (glob_matches(options->pattern, record.key) &&
          (!options->type || options->type == type_name(decode_value(record.value))))
        progress->keys.add(Reply::bulk(record.key));
    }
    next();
  };
  start_walk({*caller->table, done, static_cast<uint32_t>(*cursor), count + 1, options->type.has_value(), on_page,
              [finish] { finish(0); }});
}

void keys(const std::shared_ptr<Caller>& caller, const Args& args, const Respond& done) {
  if (const auto valid = check_pattern(args[1]); !valid) return done(base::fail(valid.error()));
  const auto found = std::make_shared<Reply>(Reply::array());
  const auto on_page = [found, done, pattern = args[1]](const auto& records, const auto& next) {
    for (const auto& record : records)
      if (glob_matches(pattern, record.key) && !found->add(Reply::bulk(record.key)))
        return done(refuse("the reply is larger than 64 MiB; use SCAN"));
    next();
  };
  start_walk({.table = *caller->table, .done = done, .on_page = on_page, .at_end = [found, done] { done(*found); }});
}

void dbsize(const std::shared_ptr<Caller>& caller, const Args&, const Respond& done) {
  const auto count = std::make_shared<size_t>();
  const auto on_page = [count](const auto& records, const auto& next) {
    *count += records.size();
    next();
  };
  start_walk({*caller->table, done, 0, model::kScanRecordsMax, false, on_page, [=] { done(Reply::integer(*count)); }});
}

void first_key_from(const Table& table, uint32_t hash, const Respond& done) {
  const auto on_page = [done](const auto& records, const auto& next) {
    records.empty() ? next() : done(Reply::bulk(records[0].key));
  };
  start_walk({table, done, hash, 1, false, on_page,
              [=] { hash == 0 ? done(Reply::null()) : first_key_from(table, 0, done); }});
}

void randomkey(const std::shared_ptr<Caller>& caller, const Args&, const Respond& done) {
  first_key_from(*caller->table, static_cast<uint32_t>(caller->gateway.loop.random().u64()), done);
}

void flushdb(const std::shared_ptr<Caller>& caller, const Args& args, const Respond& done) {
  if (!is_flush_mode(std::span(args).subspan(1))) return done(syntax_error());
  const Respond failed = [done](const Outcome& outcome) {
    done(base::fail(outcome.error().code, outcome.error().text + " (some keys may already be deleted)"));
  };
  const auto on_page = [failed, table = *caller->table](const auto& records, const Walk::Next& next) {
    if (records.empty()) return next();
    std::vector<model::BatchOp> ops;
    ops.reserve(records.size());
    for (const auto& record : records) ops.push_back({model::Op::del, record.key, ""});
    table.client().batch(table.name(), std::move(ops), {.timeout = table.timeout(), .may_divide = true},
                         [failed, next](const base::Result<model::WriteReply>& reply) {
                           reply ? next() : failed(base::fail(resp_error(reply.error(), true)));
                         });
  };
  start_walk({.table = *caller->table, .done = failed, .on_page = on_page, .at_end = [done] { done(Reply::ok()); }});
}

}  // namespace

Commands keyspace_commands() {
  return {
      {"dbsize", 1, kRead, kNoKeys, dbsize},       {"flushall", -1, kWrite, kNoKeys, flushdb},
      {"flushdb", -1, kWrite, kNoKeys, flushdb},   {"keys", 2, kRead, kNoKeys, keys},
      {"randomkey", 1, kRead, kNoKeys, randomkey}, {"scan", -2, kRead, kNoKeys, scan},
  };
}

}  // namespace cantle::respgate
