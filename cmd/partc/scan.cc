// scan, count, dump, delete --prefix: all records of a range, page after page.
#include <unistd.h>

#include <cstdio>

#include "cmd/partc/bulk/dump_reader.h"
#include "lib/control/partc/pages.h"
#include "cmd/partc/direct.h"
#include "cmd/partc/formats/csv_dump.h"
#include "cmd/partc/formats/format.h"
#include "cmd/partc/incomplete_output.h"
#include "cmd/partc/instant_scan.h"
#include "cmd/partc/key_hint.h"
#include "cmd/partc/points.h"
#include "cmd/partc/record_counter.h"
#include "cmd/partc/redis/tree_walk.h"
#include "cmd/partc/stream.h"
#include "cmd/partc/ttl.h"
#include "cmd/partc/verbs.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/text.h"
#include "lib/client/await.h"
#include "lib/client/bulk.h"
#include "lib/client/scan/instant_read.h"
#include "lib/client/scan/table_snapshot.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/prefix.h"
#include "lib/common/model/scan_filter.h"
#include "lib/common/wire/client_request.h"
#include "lib/redis/keys.h"

namespace cantle::partc {

namespace {

base::Result<model::ScanRequest> request_of(const ScanFlags& flags) {
  model::ScanRequest request;
  request.table = flags.table;
  request.reverse = flags.reverse;
  request.keys_only = flags.keys_only;
  request.box = flags.box;
  request.consistent = flags.consistent;
  TRY_ASSIGN(request.level, parse_level(flags.level));
  const auto keys = model::select_keys(flags.prefix, flags.begin, flags.end);
  request.begin = keys.begin;
  request.end = keys.end;
  return request;
}

// Checks the selection against the table's keyspace.
base::Result<KeyColumns> key_columns(Tool& tool, const ScanFlags& flags) {
  TRY_ASSIGN(const auto request, request_of(flags));
  if (flags.point && flags.after.empty())
    return base::fail(base::Code::usage, "--point needs a key; select all records at a point with --box X:X,Y:Y");
  TRY_ASSIGN(const size_t dimensions, table_dimensions(tool, flags));
  if (dimensions != 0 && !(request.begin.empty() && request.end.empty()))
    return base::fail(base::Code::usage,
                      "a spatial table is not ordered by key; use --box instead of a prefix or range");
  if (dimensions != 0 && !flags.after.empty() && !flags.point)
    return base::fail(base::Code::usage, "--after needs --point in a spatial table");
  if (flags.box)
    if (const auto box = model::Box::parse(dimensions, *flags.box); !box)
      return base::fail(base::Code::usage, "--box: " + box.error().text);
  // A mistaken bound can still select records, so an empty result would not reveal it.
  if (cli::suspect_key().text != flags.prefix) suggest_escaped(tool, cli::KeyLook::escaped_binary);
  return KeyColumns{dimensions, tool.flags().format};
}

base::Status walk_with_stats(const client::PageSource& pages, const model::ScanRequest& first, uint64_t limit,
                             const client::EachRecord& each) {
  uint64_t requests = 0, examined = 0, returned = 0;
  const auto counting = [&](const model::ScanRequest& request) {
    auto page = pages(request);
    ++requests;
    examined += page ? page->examined.value_or(0) : 0;
    returned += page ? page->records.size() : 0;
    return page;
  };
  TRY(client::walk(counting, first, limit, each));
  warn("requests=" + std::to_string(requests) + " examined=" + std::to_string(examined) +
       " returned=" + std::to_string(returned));
  return base::ok();
}

// Says, for each partition of a consistent scan, which state of it is read.
client::PageSource naming(client::PageSource pages) {
  return [pages = std::move(pages)](const model::ScanRequest& request) {
    auto page = pages(request);
    const auto cursor = model::decode_cursor(request.cursor);
    if (page && (!cursor || cursor->kept == 0)) {
      const auto& from = cursor ? cursor->bound : request.reverse ? request.end : request.begin;
      std::fprintf(stderr, "%s \"%s\": as of LSN %s\n", request.reverse ? "below" : "from", base::escape(from).c_str(),
                   to_string(page->lsn).c_str());
    }
    return page;
  };
}

// Adds the level and the position of --after.
base::Result<model::ScanRequest> first_request(Tool& tool, const ScanFlags& flags, base::Duration timeout) {
  TRY_ASSIGN(auto request, request_of(flags));
  if (!flags.direct.empty() && flags.consistent)
    return base::fail(base::Code::usage, "--consistent cannot be combined with --direct");
  TRY_ASSIGN(const auto map, tool.map(flags.table, timeout));
  if (request.level == model::Level::unspecified)  // the client library would default to level one
    request.level = flags.consistent ? model::Level::majority : model::default_read_level(*map, model::Level::majority);
  if (flags.consistent && !model::is_linearizable(request.level))
    return base::fail(base::Code::usage, "--level " + flags.level + " cannot read one instant; omit it or --consistent");
  if (flags.after.empty()) return request;
  auto key = flags.after;
  TRY(add_point(tool, flags, {&key, 1}));
  TRY(wire::check_key(key));
  request.cursor = model::cursor_after(model::key_mapping(*map), request, key);
  return request;
}

base::Status walk_pages(client::PageSource pages, const model::ScanRequest& first, const ScanFlags& flags,
                        const client::EachRecord& each) {
  if (flags.consistent) pages = naming(std::move(pages));
  return flags.stats ? walk_with_stats(pages, first, flags.limit, each) : client::walk(pages, first, flags.limit, each);
}

void warn_of_standby(const std::string& table) {
  warn("warning: table " + table +
       " is fenced and not at an instant of a primary, so the scan can hold part of a transaction; scan the primary, "
       "or finish the restore");
}

struct WalkOptions {
  std::function<void(uint64_t)> counted{};  // servers may report a number of records instead of the records
  std::function<void()> restarted{};        // as in client::InstantScanOptions; `each` must then apply the limit
  DumpPass* pass = nullptr;
};

// Calls `each` for every record until it says no or `limit` records were given (0: all).
base::Status walk(Tool& tool, ScanFlags flags, const client::EachRecord& each, const WalkOptions& options = {}) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(auto request, first_request(tool, flags, timeout));
  if (!flags.direct.empty()) {
    TRY_ASSIGN(const auto direct,
               Direct::open(tool, flags.table, flags.direct, {flags.level == "any", flags.index_only}));
    return walk_pages([&](const model::ScanRequest& page) { return direct->scan(page); }, request, flags, each);
  }
  TRY_ASSIGN(auto* c, tool.client({.deadline = timeout}));
  InstantScan instant(*c, timeout, {.limit = flags.limit, .restarted = options.restarted});
  if (options.counted && flags.limit == 0) request.count_except.emplace();
  if (options.restarted) flags.limit = 0;
  if (options.pass != nullptr) options.pass->apply_to(request);
  const auto pages = [&, next = instant.pages()](const model::ScanRequest& part) {
    auto page = next(part);
    if (const auto more = page ? page->counted : std::nullopt; more && options.counted) options.counted(*more);
    if (options.pass != nullptr) options.pass->mark = instant.mark();
    return page;
  };
  TRY(walk_pages(pages, request, flags, each));
  if (instant.standby()) warn_of_standby(flags.table);
  return base::ok();
}

// deb822 has no place for the key, so the value must be one stanza that has the key as the value of a field.
base::Status check_stanza(const model::ScanRecord& record) {
  bool has_key = false, has_blank_line = false;
  for (std::string_view rest = record.value; !rest.empty();) {
    const auto line = base::take_until(rest, '\n');
    has_blank_line = has_blank_line || base::trim_blanks(line).empty();
    const size_t colon = line.find(':');
    has_key = has_key || (colon != std::string_view::npos && line.find_first_of(" \t#") != 0 &&
                          base::trim_blanks(line.substr(colon + 1)) == record.key);
  }
  // Loading would drop the CR of a line ending.
  const bool has_crlf = record.value.find("\r\n") != std::string::npos || record.value.ends_with('\r');
  if (has_key && !has_blank_line && !has_crlf && !record.value.contains(kIncompleteLine)) return base::ok();
  return base::fail(base::Code::invalid, "key " + base::escape(record.key) +
                                             ": the value is not a deb822 stanza with its key and LF line endings, so the dump "
                                             "could not be loaded; use --format jsonl");
}

bool selects_redis_pages(const model::ScanRequest& range) {
  return range.begin < model::prefix_keys(std::string(model::kRedisPagePrefix)).end &&
         (range.end.empty() || range.end > model::kRedisOwnerPrefix);
}

// A large Redis value spans records, so a partial dump adds the pages of each key. Published messages are omitted.
base::Status walk_redis_keys(Tool& tool, ScanFlags flags, const client::MapPtr& map, base::Duration timeout,
                             DumpPass& pass, const client::EachRecord& write) {
  const client::EachRecord each = [&](const model::ScanRecord& record) {
    return respgate::is_message_key(record.key) ? base::Result<bool>(true) : write(record);
  };
  TRY_ASSIGN(const auto request, first_request(tool, flags, timeout));
  if (!flags.direct.empty() || model::is_redis_tree_key(request.begin)) {
    warn("warning: a partial dump of pages, or one with --direct, may lack parts of large Redis values");
    return walk(tool, flags, each);
  }
  const bool instant = client::reads_one_instant(*map, request.level);
  if (instant && flags.limit == 0 && (request.begin + request.end + flags.after).empty())
    return walk(tool, flags, each, {.pass = &pass});
  TRY_ASSIGN(auto* c, tool.client());
  client::RedisTable table{*c, flags.table, timeout};
  const uint64_t limit = std::exchange(flags.limit, 0);
  uint64_t keys = 0;
  const auto each_key = [&](const model::ScanRecord& record) -> base::Result<bool> {
    if (model::is_redis_tree_key(record.key) || respgate::is_message_key(record.key)) return true;
    TRY_ASSIGN(const bool more, read_whole_key(table, record, each));
    return more && ++keys != limit;
  };
  if (!instant) return walk(tool, flags, each_key);
  const auto open = [&](const auto& done) { client::TableSnapshot::open(*c, flags.table, timeout, done); };
  TRY_ASSIGN(table.snapshot,
             client::await<client::TableSnapshotPtr>(tool.loop(), timeout + client::kSnapshotGrace + kSlack, open));
  const SnapshotGuard guard(tool.loop(), [&](const auto& done) { table.snapshot->release(done); });
  if (table.snapshot->standby()) warn_of_standby(flags.table);
  const auto pages = [&](const model::ScanRequest& page) {
    tool.loop().refresh_now();  // the output may have been slow
    return client::await<model::ScanReply>(tool.loop(), timeout + kSlack,
                                           [&](const auto& done) { table.snapshot->scan(page, timeout, done); });
  };
  return walk_pages(pages, request, flags, each_key);
}

// A dump of one instant goes through read_then_print(). Any other continues after a failover by itself.
base::Status read_dump(Tool& tool, const ScanFlags& flags, const client::MapPtr& map, base::Duration timeout,
                       const std::function<bool(uint64_t)>& still_wanted, const client::EachRecord& print) {
  const auto read = [&](DumpPass& pass, const client::EachRecord& each) {
    return client::has_redis_pages(*map) ? walk_redis_keys(tool, flags, map, timeout, pass, each)
                                         : walk(tool, flags, each, {.pass = &pass});
  };
  TRY_ASSIGN(const auto request, first_request(tool, flags, timeout));
  if (DumpPass only; !flags.direct.empty() || !client::reads_one_instant(*map, request.level)) return read(only, print);
  TRY_ASSIGN(auto* c, tool.client());
  // --consistent reports the LSNs that were read, so they must all be of the instant that is printed.
  const bool may_resume = (request.begin + request.end + request.cursor).empty() && !flags.box && !flags.reverse &&
                          flags.limit == 0 && !flags.consistent;
  return read_then_print(*c, {map, timeout, may_resume, read, still_wanted}, print);
}

void print_count(Tool& tool, const char* name, uint64_t count) {
  if (count == 0) suggest_escaped(tool);
  if (tool.flags().format == daemon::Format::table) return daemon::print_line(std::to_string(count));
  daemon::print_object(tool.flags().format, {{name, count}});
}

}  // namespace

base::Result<int> scan(Tool& tool, const ScanFlags& flags) {
  IncompleteOutput output(!flags.keys_only && can_be_loaded(tool.flags().format) ? STDOUT_FILENO : -1);
  TRY_ASSIGN(const auto columns, key_columns(tool, flags));
  const auto header = flags.keys_only ? columns.header({"version"}) : columns.header({"value", "version"});
  RecordPrinter out(tool, header, flags.show_ttl);
  bool found = false;
  TRY(walk(tool, flags, [&](const model::ScanRecord& r) {
    found = true;
    out.row(flags.keys_only ? columns.row(r.key, {to_string(r.version)})
                            : columns.row(r.key, {daemon::Bytes{r.value}, to_string(r.version)}),
            r.expires_ms);
    return base::Result<bool>(!daemon::output_closed());
  }));
  output.complete();
  if (!found) suggest_escaped(tool);
  return daemon::kExitDone;
}

base::Result<int> count_records(Tool& tool, const ScanFlags& flags) {
  TRY(key_columns(tool, flags));
  auto keys = flags;
  keys.keys_only = true;
  uint64_t records = 0;
  RecordCounter counter(flags.progress, "counted");
  const auto count_one = [&](const model::ScanRecord&) {
    if (++records % 1000 == 0) counter.set(records);
    return base::Result<bool>(records != flags.limit);
  };
  TRY(walk(tool, keys, count_one,
           {.counted = [&](uint64_t counted) { counter.set(records += counted); }, .restarted = [&] { records = 0; }}));
  counter.hide();
  print_count(tool, "records", records);
  return daemon::kExitDone;
}

base::Result<int> remove_range(Tool& tool, const DeleteFlags& flags) {
  ScanFlags keys;
  static_cast<CommonFlags&>(keys) = flags;
  keys.prefix = flags.prefix.value_or("");
  keys.begin = flags.begin.value_or("");
  keys.end = flags.end.value_or("");
  keys.box = flags.box;
  if (!flags.escaped)
    for (const auto& bound : {keys.begin, keys.end}) TRY(cli::refuse_escaped_binary(bound));
  TRY_ASSIGN(const auto range, request_of(keys));
  client::RangeOptions options{.dry_run = flags.dry_run, .write_level = range.level};
  TRY_ASSIGN(options.timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(auto* c, tool.client({.deadline = options.timeout}));
  TRY(key_columns(tool, keys));
  TRY_ASSIGN(const auto map, tool.map(flags.table, options.timeout));
  if (!flags.dry_run && client::has_redis_pages(*map) && selects_redis_pages(range))
    return base::fail(base::Code::conflict,
                      "the range selects pages of large Redis values; delete their keys, and a gateway frees the pages");
  RecordCounter counter(flags.progress, flags.dry_run ? "counted" : "deleted");
  options.progress = [&](uint64_t records) {
    counter.set(records);
    return true;
  };
  std::optional<base::Result<uint64_t>> count;
  client::remove_range(*c, range, options, [&](base::Result<uint64_t> result) { count = std::move(result); });
  while (!count) tool.loop().run_for(kSlack, [&] { return count.has_value(); });  // each request has a deadline
  TRY(*count);
  counter.hide();
  print_count(tool, flags.dry_run ? "would_delete" : "deleted", **count);
  return daemon::kExitDone;
}

base::Result<int> dump(Tool& tool, const DumpFlags& flags) {
  TRY_ASSIGN(auto out, Stream::open(flags.file));
  out.mark_if_incomplete();
  if (flags.format != "jsonl" && flags.format != "csv" && flags.format != "tsv" && flags.format != "deb822")
    return base::fail(base::Code::usage, "--format must be jsonl, csv, tsv or deb822 for a dump");
  TRY_ASSIGN(const auto format, client::parse_format(flags.format));
  TRY_ASSIGN(const auto columns, key_columns(tool, flags));  // waits for the map, which tool.map() does not
  if (columns.dimensions != 0 && format == client::Format::deb822)
    return base::fail(base::Code::usage, "deb822 cannot hold the points of a spatial table; use --format jsonl");
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto map, tool.map(flags.table, timeout));
  // A permanent record has the expiry time null, which load --ttl overrides. If it is an exception to the table's
  // default, it has 0, which nothing overrides.
  const auto never = model::default_ttl_ms(*map) != 0 ? std::optional<uint64_t>(0) : std::nullopt;
  Progress progress(flags.progress);
  const auto begun = tool.loop().refresh_now();
  uint64_t records = 0, expiring = 0;
  std::string text;
  const auto line = [&](base::Instant now) {
    const double seconds = std::max(1e-9, std::chrono::duration<double>(now - begun).count());
    return "dump: " + std::to_string(records) + " records, " + size_text(static_cast<double>(out.bytes())) + ", " +
           size_text(static_cast<double>(out.bytes()) / seconds) + "/s";
  };
  const auto each = [&](const model::ScanRecord& r) -> base::Result<bool> {
    if (format == client::Format::deb822) TRY(check_stanza(r));
    text.clear();
    client::write_entry(format, r.key, r.value, &text, columns.dimensions, r.expires_ms ? r.expires_ms : never, true);
    if (r.expires_ms) ++expiring;
    TRY(out.write(text));
    ++records;
    if (const auto now = tool.loop().now(); !out.terminal() && progress.due(now)) progress.show(line(now));
    return !out.gone();
  };
  if (format == client::Format::csv) TRY(out.write(client::csv_dump_header(columns.dimensions != 0)));
  const auto still_wanted = [&](uint64_t read) {
    if (progress.due(tool.loop().now())) progress.show("dump: read " + std::to_string(read) + " records");
    out.check_reader();
    return !out.gone();
  };
  TRY(read_dump(tool, flags, map, timeout, still_wanted, each));
  TRY(out.flush());
  progress.end();
  if (records == 0) suggest_escaped(tool);
  const bool keeps_expiry = format == client::Format::jsonl || format == client::Format::csv;
  if (never && records > expiring && !keeps_expiry)
    warn("warning: " + flags.format +
         " cannot mark records as permanent, so loading them applies the table's default "
         "TTL; use --format jsonl, or load with --ttl never");
  if (expiring > 0 && !keeps_expiry)
    warn("warning: " + flags.format + " does not keep expiry times (records with one: " + std::to_string(expiring) +
         "); use --format jsonl");
  if (flags.file != "-" || flags.progress) std::fprintf(stderr, "%s\n", line(tool.loop().refresh_now()).c_str());
  return daemon::kExitDone;
}

}  // namespace cantle::partc
