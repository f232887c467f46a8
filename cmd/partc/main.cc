// partc: the client. Flags here, a verb a function (verbs.h), what they stand on in tool.h.
#include "cmd/partc/lock/run_locked.h"
#include "cmd/partc/repair.h"
#include "cmd/partc/top/top.h"
#include "cmd/partc/txn.h"
#include "cmd/partc/verbs.h"
#include "cmd/partc/watch.h"
#include "lib/client/refusals.h"
#include "lib/control/cluster/verbs.h"
#include "lib/common/daemon/program.h"
#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/help.h"
#include "lib/common/daemon/interrupt.h"
#include "lib/control/partc/command_line.h"

namespace {

using namespace cantle;
using namespace cantle::partc;

using Verbs = cli::Verbs<Tool>;

void add_level(cli::App* sub, CommonFlags& f) {
  sub->add_option("--level", f.level, "Write consistency (default: the table's write_level, or majority)")
      ->type_name("TEXT:{one,majority,all}");
}
void add_read_level(cli::App* sub, CommonFlags& f) {
  sub->add_option("--level", f.level, "Read consistency (default: the table's read_level, or majority)")
      ->type_name("TEXT:{one,majority,all,linearizable,session,any}");
}

cli::Option* add_value(cli::App* sub, ValueFlags& f, const std::string& what) {
  auto* value = add_optional(sub, "value", f.value, what + "; - for stdin, unless it follows --")->accepts_stdin();
  add_optional(sub, "--value-file", f.value_file, "Read the value from this file; - for stdin")->excludes(value);
  return value;
}
cli::Option* add_key_list(cli::App* sub, std::vector<std::string>& keys) {
  return sub->add_option("key", keys, "Keys; - reads one per line from stdin, unless it follows --")->accepts_stdin();
}
void add_key_options(cli::App* sub, CommonFlags& f, std::initializer_list<const char*> keys = {"key"}) {
  sub->add_escaped_flag(keys)->group("Key options");
  add_optional(sub, "--point", f.point, "Coordinates of the key in a spatial table (13.4,52.52)")->group("Key options");
}
cli::Option* add_ttl(cli::App* sub, CommonFlags& f, const std::string& what) {
  return add_optional(sub, "--ttl", f.ttl,
                      "Expire " + what + " after this time (30s, 5m, 7d or never; default: the table's ttl)");
}
void add_direct(cli::App* sub, std::string& directory, bool& index_only) {
  auto* direct = sub->add_option("--direct", directory, "Read this local data directory instead of asking a server");
  sub->add_flag("--index-only", index_only, "With --direct: accept an index that lacks the journal's last writes")
      ->needs(direct);
}

cli::Option* add_keep_ttl(cli::App* sub, bool& keep_ttl) {
  return sub->add_flag("--keep-ttl", keep_ttl,
                       "Keep the expiry time of an existing record; --ttl applies only to a new one (quorum tables)");
}
cli::Option* add_show_ttl(cli::App* sub, CommonFlags& f) {
  return sub->add_flag("--show-ttl", f.show_ttl, "Also print the expiry time and the time left, in milliseconds");
}
void add_input(cli::App* sub, InputFlags& f) {
  sub->add_option("--format", f.format, "Input format")
      ->type_name("TEXT:{auto,jsonl,json,csv,tsv,tsv-dump,deb822,map,etcd,consul,geojson}")
      ->capture_default_str();
  sub->add_option("--key-field", f.key_field,
                  "Field (such as user.id) or column that holds the key; the whole object or row is the value");
  sub->add_option("--key-fields", f.key_fields, "Like --key-field, but join several into the key (region,id)")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->excludes("--key-field");
  sub->add_option("--key-separator", f.key_separator, "Text between the parts of a key from --key-fields")
      ->capture_default_str()
      ->needs("--key-fields");
  sub->add_option("--value-field", f.value_field, "With --key-field: store only this field or column");
  sub->add_option("--point-fields", f.point_fields, "With --key-field: fields or columns that hold the point (lon,lat)")
      ->delimiter(',')
      ->allow_extra_args(false);
  sub->add_flag("--decimal-comma", f.decimal_comma, "Read a coordinate such as 1,234 as 1.234");
  sub->add_option("--ttl-field", f.ttl_field, "Field or column that holds each record's TTL (seconds, or 30s, 5m, 7d)");
  sub->add_option("--expires-field", f.expires_field,
                  "Field or column that holds each record's expiry date or time (2030-01-31 23:59:00Z, or Unix time)")
      ->excludes("--ttl-field");
  sub->add_option("--time-zone", f.time_zone, "Time zone of expiry times that have none, such as UTC or Europe/Berlin")
      ->needs("--expires-field");
  sub->add_option("--duplicates", f.duplicates, "If a key appears twice: fail, or keep its first or last record")
      ->type_name("TEXT:{fail,first,last}")
      ->capture_default_str();
  sub->add_flag("--empty-values", f.empty_values, "Accept an etcd export in which no key has a value");
  sub->add_option("--records", f.records, "Field that holds the array or map of records in a JSON file (data.items)");
  sub->add_option("--base64", f.base64, "Decode these parts of each record from base64")
      ->type_name("TEXT:{key,value}")
      ->delimiter(',')
      ->allow_extra_args(false);
  sub->add_option("--delimiter", f.delimiter, "CSV delimiter: one character, or tab (default: detect)");
  auto* header = sub->add_flag("--header", f.header, "Treat the first row as column headings");
  sub->add_flag("--no-header", f.no_header, "Treat the first row as data; columns are named 1, 2, ...")
      ->excludes(header);
  sub->add_option("--escapes", f.escapes, "Escaping in CSV and TSV fields")->type_name("TEXT:{backslash,quotes,both,none}");
  sub->add_flag("--crlf", f.crlf, "End rows only at CRLF, and read a lone LF as data, as MySQL exports it");
  sub->add_flag("--short-rows", f.short_rows, "Accept CSV and TSV rows that omit trailing columns");
  sub->add_option("--last-row", f.last_row, "Skip or keep a last row that looks like a row of totals")
      ->type_name("TEXT:{skip,keep}");
  sub->add_option("--skip-lines", f.skip_lines, "Ignore this many lines at the start");
  sub->add_option("--encoding", f.encoding,
                  "Input encoding, such as windows-1252, or binary (default: by byte order mark, or UTF-8)");
  daemon::group_options(*sub, "Input options",
                        "--key-separator --point-fields --decimal-comma --ttl-field --expires-field --time-zone "
                        "--empty-values --records --base64 --skip-lines --encoding");
  daemon::group_options(*sub, "CSV and TSV options", "--delimiter --header --no-header --escapes --crlf --short-rows --last-row");
}

struct AllFlags {
  GetFlags get;
  PutFlags put;
  DeleteFlags remove;
  BatchFlags batch;
  CasFlags cas, touch;
  AppendFlags append;
  IncrFlags incr;
  TxnFlags txn;
  ScanFlags scan, count;
  WatchFlags watch;
  LockFlags lock;
  DumpFlags dump;
  LoadFlags load;
  VerifyFlags verify;
  RepairFlags repair;
  CommonFlags hash, tables;
  RouteFlags route;
  StatusFlags status;
  TopFlags top;
  BenchFlags bench;
  bool stored = false;
};

void add_get_verb(Verbs& verbs, AllFlags& f) {
  auto* get = verbs.add("get", "Print the value of one key, or the records of several keys", f.get, partc::get);
  add_table(get, f.get);
  add_key_list(get, f.get.keys)->required();
  get->add_flag("--raw", f.get.raw, "Print only the value, without a newline even on a terminal");
  add_direct(get, f.get.direct, f.get.index_only);
  add_read_level(get, f.get);
  add_timeout(get, f.get, "10s");
  add_key_options(get, f.get, {});
  add_show_ttl(get, f.get)->excludes("--raw");
  get->add_flag("--stored", f.stored, "Print encoded Redis values as they are stored");
  get->footer("example: partc get packages bash\nexample: partc get packages bash zsh --json");
}

void add_put_verb(Verbs& verbs, AllFlags& f) {
  auto* put = verbs.add("put", "Write a record", f.put, partc::put);
  add_table(put, f.put);
  put->add_option("key", f.put.key, "Key")->required();
  add_value(put, f.put, "Value");
  add_level(put, f.put);
  add_timeout(put, f.put, "10s");
  add_key_options(put, f.put);
  add_ttl(put, f.put, "the record");
  add_keep_ttl(put, f.put.keep_ttl);
  put->add_flag("--must-exist", f.put.must_exist,
                "Write only if the key exists, otherwise exit with status 3 (quorum tables)");
  put->footer("example: partc put orders 2024-001 '3 apples'\nexample: partc put sessions s1 active --ttl 30m");
}

void add_delete_verb(Verbs& verbs, AllFlags& f) {
  auto* remove = verbs.add("delete", "Delete records", f.remove, partc::remove);
  add_table(remove, f.remove);
  auto* keys = add_key_list(remove, f.remove.keys);
  add_optional(remove, "--prefix", f.remove.prefix, "Delete all keys with this prefix and print their number")
      ->excludes(keys);
  add_optional(remove, "--begin", f.remove.begin, "Delete the range that starts at this key")->excludes(keys);
  add_optional(remove, "--end", f.remove.end, "Delete the range that ends before this key")->excludes(keys);
  add_level(remove, f.remove);
  add_timeout(remove, f.remove, "10s");
  add_key_options(remove, f.remove, {"--prefix", "--begin", "--end"});
  add_optional(remove, "--box", f.remove.box, "Delete all records in this box and print their number")->excludes(keys);
  remove
      ->add_flag("--must-exist", f.remove.must_exist,
                 "Report keys that do not exist and exit with status 3 (quorum tables)")
      ->needs(keys);
  remove
      ->add_flag("--dry-run", f.remove.dry_run,
                 "With a prefix, range or box: print the number of records and delete nothing")
      ->excludes(keys);
  remove->add_flag("--progress", f.remove.progress, "Show progress even if stderr is not a terminal");
  remove->add_flag("--stored", f.stored, "Allow keys that respgate reserves; this can damage Redis values")->needs(keys);
  remove->footer("example: partc delete orders 2024-001\nexample: partc delete orders --prefix 2023- --dry-run");
}

void add_batch_verb(Verbs& verbs, AllFlags& f) {
  auto* batch = verbs.add("batch", "Write several records in one partition atomically", f.batch, partc::batch);
  add_table(batch, f.batch);
  batch->add_option("file", f.batch.file, "Input file; - for stdin")->capture_default_str();
  add_input(batch, f.batch);
  add_level(batch, f.batch);
  add_timeout(batch, f.batch, "10s");
  batch->add_flag("--per-partition", f.batch.per_partition,
                  "Allow keys from several partitions; atomic only within each");
  add_ttl(batch, f.batch, "the records");
  batch->footer(
      "A record's version, as printed by get --json, is a condition: if it is outdated, the batch exits with status 4.\n"
      "example: printf 'a\\t1\\nb\\t2\\n' | partc batch orders --format tsv");
}

void add_update_verbs(Verbs& verbs, AllFlags& f) {
  auto* cas = verbs.add("cas", "Write or delete a record if a condition holds (quorum tables)", f.cas, partc::cas);
  add_table(cas, f.cas);
  cas->add_option("key", f.cas.key, "Key")->required();
  auto* value = add_value(cas, f.cas, "New value");
  auto* expect = cas->add_option_group("expect", "Condition");
  add_optional(expect, "--expect-value", f.cas.expect_value, "The key has this value");
  add_optional(expect, "--expect-version", f.cas.expect_version, "The key has this version, as printed by get --json");
  expect->add_flag("--expect-absent", f.cas.expect_absent, "The key does not exist");
  expect->require_option(1);
  cas->add_flag("--delete", f.cas.remove, "Delete the key instead of writing a value")->excludes(value, "--value-file");
  add_timeout(cas, f.cas, "10s");
  add_key_options(cas, f.cas);
  add_ttl(cas, f.cas, "the record")->excludes("--delete");
  add_keep_ttl(cas, f.cas.keep_ttl)->excludes("--delete");
  cas->footer(
      "Exits with status 4 and prints the current record on stderr if the condition fails.\n"
      "example: partc cas locks printer host-7 --expect-absent");

  auto* touch = verbs.add("touch", "Give a record a new TTL and keep its value (quorum tables)", f.touch, partc::touch);
  add_table(touch, f.touch);
  touch->add_option("key", f.touch.key, "Key")->required();
  add_ttl(touch, f.touch, "the record");
  auto* held = add_optional(touch, "--expect-value", f.touch.expect_value, "Only if the key has this value");
  add_optional(touch, "--expect-version", f.touch.expect_version, "Only if the key has this version")->excludes(held);
  add_timeout(touch, f.touch, "10s");
  add_key_options(touch, f.touch);
  touch->footer(
      "Exits with status 3 if the key does not exist, or 4 if a condition was given and fails.\n"
      "example: partc touch sessions 7f3a --ttl 30m");

  auto* append =
      verbs.add("append", "Append to a value and print its new length (quorum tables)", f.append, partc::append);
  add_table(append, f.append);
  append->add_option("key", f.append.key, "Key; a missing key counts as empty")->required();
  add_value(append, f.append, "Bytes to append");
  add_timeout(append, f.append, "10s");
  add_key_options(append, f.append);
  add_ttl(append, f.append, "a new record");
  append->footer("example: partc append logs 2024-001 'shipped;'");

  auto* incr = verbs.add("incr", "Increment a decimal value and print the result (quorum tables)", f.incr, partc::incr);
  add_table(incr, f.incr);
  incr->add_option("key", f.incr.key, "Key; a missing key counts as 0")->required();
  incr->add_option("--by", f.incr.by, "Amount to add; may be negative")->capture_default_str();
  add_timeout(incr, f.incr, "10s");
  add_key_options(incr, f.incr);
  add_ttl(incr, f.incr, "a new record");
  incr->footer("example: partc incr counters visits --by=-2");

  auto* txn = verbs.add("txn", "Run a transaction across partitions and tables (quorum tables)", f.txn, run_txn);
  txn->add_option("file", f.txn.file, "Operations as JSON objects or an array; - for stdin")->capture_default_str();
  txn->add_flag("--keep-space", f.txn.keep_space, "Keep white space in JSON values when the input is an array")
      ->envname("CANTLE_KEEP_SPACE");
  txn->add_flag("--stored", f.txn.stored, "Read encoded Redis values as they are stored");
  add_timeout(txn, f.txn, "10s");
  txn->get_option("--timeout")
      ->description("Time limit, including retries; 60s by default for a large transaction")
      ->each([&f](const std::string&) { f.txn.has_timeout = true; });
  txn->footer(
      "The operations are check, put, delete, incr, append, get, scan and stamp; see cantle-guide(7).\n"
      "Exits with status 4 and applies nothing if a check fails.\n"
      R"(example: echo '{"incr": {"table": "accounts", "key": "ann", "by": -50}}' | partc txn)");
}

void add_range(cli::App* sub, ScanFlags& f, const char* begin = "begin", const char* end = "end") {
  add_table(sub, f);
  sub->add_option(begin, f.begin, "First key");
  sub->add_option(end, f.end, "End key (exclusive)");
  sub->add_option("--prefix", f.prefix, "Select only keys with this prefix, within the range");
  sub->add_option("--after", f.after, "Resume after this key, in the order of the scan");
  sub->add_option("--limit", f.limit, "Maximum number of records (0: no limit)")->capture_default_str();
  sub->add_flag("--consistent", f.consistent, "Fail unless the read is from one instant, and report the LSNs on stderr");
  add_direct(sub, f.direct, f.index_only);
  add_read_level(sub, f);
  add_timeout(sub, f, "10s");
  add_key_options(sub, f, {begin, end, "--prefix", "--after"});
  auto* box = add_optional(sub, "--box", f.box, "Select only points within these inclusive bounds (5:15,47:55)");
  sub->add_flag("--stats", f.stats, "Report the requests made and the records examined on stderr")->needs(box);
}

void add_range_verbs(Verbs& verbs, AllFlags& f) {
  auto* scan = verbs.add("scan", "Print the records in a key range", f.scan, partc::scan);
  add_range(scan, f.scan);
  scan->add_flag("--reverse", f.scan.reverse, "Read in reverse order (not in hash tables)");
  scan->add_flag("--keys-only", f.scan.keys_only, "Omit the values");
  add_show_ttl(scan, f.scan);
  scan->add_flag("--stored", f.stored, "Print encoded Redis values as stored, and reserved records");
  scan->footer(
      "example: partc scan packages --prefix lib --limit 10\n"
      "example: partc scan packages bash bat --keys-only");

  auto* count = verbs.add("count", "Print the number of records in a table or range", f.count, partc::count_records);
  add_range(count, f.count);
  count->add_flag("--progress", f.count.progress, "Show progress even if stderr is not a terminal");
  count->footer("example: partc count packages --prefix lib");

  auto* dump = verbs.add("dump", "Write all records to a file or stdout", f.dump, partc::dump);
  add_range(dump, f.dump, "--begin", "--end");
  dump->add_flag("--reverse", f.dump.reverse, "Read in reverse order (not in hash tables)");
  dump->add_option("file", f.dump.file, "Output file, replaced atomically; - for stdout")->capture_default_str();
  dump->add_option("--format", f.dump.format, "Output format")
      ->type_name("TEXT:{jsonl,csv,tsv,deb822}")
      ->capture_default_str();
  dump->add_flag("--progress", f.dump.progress, "Show progress even if stderr is not a terminal");
  dump->footer("example: partc dump packages packages.jsonl");
}

void add_bulk_verbs(Verbs& verbs, AllFlags& f) {
  auto* load = verbs.add("load", "Load records from a file or stdin into a table", f.load, partc::load);
  add_table(load, f.load);
  load->add_option("file", f.load.file, "Input file; - for stdin")->capture_default_str();
  add_input(load, f.load);
  load->add_option("--existing", f.load.existing, "What to do with keys that are already in the table")
      ->capture_default_str()
      ->check(cli::IsMember({"overwrite", "keep", "refuse"}));
  load->add_option("--rate", f.load.rate, "Records per second (0: no limit)")
      ->capture_default_str()
      ->check(cli::NonNegativeNumber);
  load->add_option("--window", f.load.window, "Maximum number of records in flight")
      ->capture_default_str()
      ->check(cli::Range(1, 100000));
  load->add_option("--batch", f.load.batch, "Maximum number of records per request")
      ->capture_default_str()
      ->check(cli::Range(1, 10000));
  load->add_option("--gap-log", f.load.gap_log,
                   "Log gaps between acknowledgements to this file (end time and length, in microseconds)");
  load->add_option("--show-rejected", f.load.show_rejected, "Maximum number of rejected records to report")
      ->capture_default_str();
  load->add_flag("--keep-going", f.load.keep_going, "Skip invalid records instead of stopping at the first");
  load->add_flag("--progress", f.load.progress, "Show progress even if stderr is not a terminal");
  add_level(load, f.load);
  add_timeout(load, f.load, "60s");
  add_ttl(load, f.load, "the records");
  daemon::group_options(*load, "Tuning options", "--window --batch --gap-log");
  load->footer(
      "example: partc load products products.csv --key-field id\n"
      "example: partc load sales sales.csv --key-fields region,id\n"
      "example: partc dump orders | partc load orders_copy");

  auto* verify = verbs.add("verify", "Check every record on all replicas, and compare with an input file", f.verify,
                           partc::verify);
  add_table(verify, f.verify);
  verify->add_option("--against", f.verify.against,
                     "Check that the table holds exactly the records in this file; - for stdin");
  f.verify.duplicates = "last";  // a comparison loses nothing
  add_input(verify, f.verify);
  verify->add_flag("--deep", f.verify.deep, "Do not wait for equal hashes first; for a table that is being written");
  verify->add_flag("--quick", f.verify.quick, "Compare only the stored hashes, which does not find damaged records")
      ->excludes("--deep");
  verify->add_option("--show-differences", f.verify.show_differences, "Maximum number of differences to report")
      ->capture_default_str();
  verify->add_flag("--progress", f.verify.progress, "Show progress even if stderr is not a terminal");
  add_timeout(verify, f.verify, "60s");
  verify->footer(
      "Waits up to --timeout for the replicas to agree. Exits with status 2 if there are differences,\n"
      "or 75 if a server is down or catching up.\n"
      "example: partc verify packages --against packages.deb822 --format deb822");

  auto* repair =
      verbs.add("repair", "Repair damaged, missing and stale records from other replicas", f.repair, partc::repair);
  add_table(repair, f.repair);
  repair->add_flag("--accept-loss", f.repair.accept_loss,
                   "Discard damaged records that no reachable replica can restore");
  repair->add_flag("--progress", f.repair.progress, "Show progress even if stderr is not a terminal");
  add_timeout(repair, f.repair, "30s");
  repair->footer(
      "Exits with status 2 if damage or differences remain, or 75 if a replica could not be compared.\n"
      "example: partc repair packages");
}

void add_watch_verb(Verbs& verbs, WatchFlags& f) {
  auto* watch = verbs.add("watch", "Print the changes of a table as they are committed", f, partc::watch);
  add_table(watch, f);
  watch->add_option("--prefix", f.prefix, "Select only keys with this prefix");
  auto* from = add_optional(watch, "--from", f.from, "Resume from this cursor; @FILE reads it from a file");
  watch->add_flag("--initial", f.initial, "Start with the current contents")->excludes(from);
  watch->add_flag("--until-synced", f.until_synced, "Exit when the watch has caught up");
  watch->add_option("--limit", f.limit, "Exit after this many changes (0: no limit)")->capture_default_str();
  watch->add_flag("--cursors", f.cursors, "Print a cursor with every change");
  watch->add_flag("--stored", f.stored, "Print encoded Redis values as stored, and reserved records");
  f.timeout = "30s";
  watch->add_option("--timeout", f.timeout, "Fail when a partition has been unreachable for this long")
      ->capture_default_str();
  watch->add_escaped_flag({"--prefix"});
  watch->footer("example: partc watch orders --prefix eu/ --initial --json");
}

void add_lock_verb(Verbs& verbs, LockFlags& f) {
  auto* lock = verbs.add("lock", "Run a command while holding a lock (quorum tables)", f, partc::run_locked);
  add_table(lock, f);
  lock->add_option("key", f.key, "Name of the lock")->required();
  lock->add_option("command", f.command, "Command and arguments, after --")->required();
  lock->add_option("--ttl", f.lock_ttl, "How long a dead holder keeps the lock (1s to 24h)")->capture_default_str();
  lock->add_option("--wait", f.wait, "How long to wait for another holder; 0: try once (default: no limit)");
  lock->add_option("-E,--busy-status", f.busy_status, "Exit silently with this status if --wait passes")
      ->check(cli::Range(0, 255))
      ->needs("--wait");
  lock->add_option("--owner", f.owner, "Holder's name, stored in the record (default: host name and process ID)");
  add_timeout(lock, f, "10s");
  add_key_options(lock, f);
  lock->footer(
      "The command gets a fencing token in CANTLE_LOCK_TOKEN. Exits with the command's status, with 4 if\n"
      "--wait passes, or with 75 if the lock is lost, which stops the command.\n"
      "example: partc lock locks nightly-report -- ./report.sh");
}

void add_cluster_verbs(Verbs& verbs, AllFlags& f) {
  auto* hash = verbs.add("hash", "Print the content hash of each replica of each partition", f.hash, partc::hash);
  add_table(hash, f.hash);
  add_timeout(hash, f.hash, "30s");
  hash->footer("example: partc hash packages");

  auto* route = verbs.add("route", "Print the partitions and servers of a table or a key", f.route, partc::route);
  add_table(route, f.route);
  route->add_option("key", f.route.key, "Key");
  add_timeout(route, f.route, "10s");
  add_key_options(route, f.route);
  route->footer("example: partc route packages bash");

  auto* tables = verbs.add("tables", "List the tables", f.tables, partc::tables);
  add_timeout(tables, f.tables, "10s");
  tables->footer("example: partc tables -o name");

  auto* top = verbs.add("top", "List the busiest partitions", f.top, partc::top);
  top->add_option("table", f.top.table, "List only this table");
  top->add_option("--interval", f.top.interval, "Time over which rates are measured")->capture_default_str();
  top->add_option("--count", f.top.count, "Number of lists; 0: until interrupted; default: 0 on a terminal, else 1");
  top->add_option("--limit", f.top.limit, "Partitions per list; 0: all")->capture_default_str();
  top->add_option("--sort", f.top.sort, "Sort order")
      ->check(cli::IsMember({"requests", "reads", "writes", "bytes", "latency"}))
      ->capture_default_str();
  add_timeout(top, f.top, "3s");
  top->footer("On a terminal, press q to quit.\nexample: partc top packages --sort writes");

  auto* status = verbs.add("status", "Print the status of the partition servers", f.status, partc::status);
  status->add_option("table", f.status.table, "Report only this table");
  status->add_option("--server", f.status.server, "Print the full status of this server");
  status->add_option("--at", f.status.at,
                     "Query the daemon at this address (host:port, unix:/path) without the coordination service");
  status->add_flag("--ready", f.status.ready, "Exit with status 0 if the server is ready, otherwise 75");
  status->add_option("--wait", f.status.wait, "With --ready and --at: how long to wait for the server")
      ->needs("--ready")
      ->needs("--at")
      ->capture_default_str();
  add_timeout(status, f.status, "3s");
  status->footer("example: partc status\nexample: partc status --at unix:/run/cantle/partd-p1.sock");
}

void add_bench_verb(Verbs& verbs, AllFlags& f) {
  auto& b = f.bench;
  auto* bench = verbs.add("bench", "Measure throughput and latency with a closed-loop workload", b, partc::bench);
  bench->add_option("workload", b.workload, "put, get, mixed or incr")->required();
  add_table(bench, b);
  bench->add_option("--connections", b.connections, "Number of clients, each with its own connections")
      ->capture_default_str();
  bench->add_option("--in-flight", b.in_flight, "Concurrent requests per client")->capture_default_str();
  bench->add_option("--records", b.records, "Number of distinct keys")->capture_default_str();
  bench->add_option("--count", b.count, "Total number of requests (0: run for --duration)")->capture_default_str();
  bench->add_option("--duration", b.duration, "Run time, if --count is not set")->capture_default_str();
  bench->add_option("--key-size", b.key_size, "Key size in bytes")->capture_default_str();
  bench->add_option("--value-size", b.value_size, "Value size in bytes")->capture_default_str();
  bench->add_option("--value-fill", b.value_fill, "Contents of the values: constant, json or random")
      ->capture_default_str();
  bench->add_option("--read-share", b.read_share, "Fraction of reads in the mixed workload")
      ->capture_default_str()
      ->check(cli::Range(0.0, 1.0));
  bench->add_option("--rate", b.rate, "Total requests per second (0: no limit)")
      ->capture_default_str()
      ->check(cli::NonNegativeNumber);
  bench->add_option("--seed", b.seed, "Random seed; also written into the values")->capture_default_str();
  bench->add_option("--direct", b.direct, "Read this local data directory instead of asking a server (get only)");
  bench->add_option("--history", b.history, "Write each request and its outcome to this file, as JSON lines");
  bench->add_option("--gap-log", b.gap_log, "Log gaps between acknowledgements to this file, as load does");
  bench->add_flag("--keep-going", b.keep_going, "Count failed requests and continue");
  add_read_level(bench, b);
  add_timeout(bench, b, "10s");
  daemon::group_options(*bench, "Workload options",
                        "--records --key-size --value-size --value-fill --read-share --seed --direct");
  daemon::group_options(*bench, "Output options", "--history --gap-log");
  bench->footer("example: partc bench put orders --connections 16 --in-flight 16 --duration 30s");
}

// What SIGINT or SIGTERM leaves behind. Empty for short commands and for those that run until they are stopped.
const char* interrupt_note(const std::string& verb, const AllFlags& f) {
  if (verb == "delete") return f.remove.dry_run ? "nothing was deleted" : "run the command again to delete the rest";
  if (verb == "load") return "nothing was stored";
  if (verb == "lock") return "the command was not started";
  if (verb == "batch" || verb == "txn") return "if the request was already sent, it may still be applied";
  if (verb == "count") return "the count is incomplete";
  if (verb == "scan") return "the output is incomplete; resume with --after";
  if (verb == "dump") return "the dump is incomplete; a file given as an argument keeps its old content";
  if (verb == "verify") return "the check is incomplete";
  if (verb == "repair") return "completed repairs remain; run the command again to finish";
  return "";
}

// The other subcommands copy or check stored records.
bool guards_redis_values(const cli::App& app, const AllFlags& f, daemon::Format format) {
  if (f.stored) return false;
  if (app.got_subcommand("scan")) return format != daemon::Format::name;
  for (const char* name : {"get", "put", "delete", "batch", "cas", "touch", "append", "incr", "txn", "lock"})
    if (app.got_subcommand(name)) return true;
  return false;
}

void describe(cli::App& app) {
  daemon::set_common_uses(
      app, {{"Write a record", "partc put orders 2024-001 '3 apples'"},
            {"Read it", "partc get orders 2024-001"},
            {"List the records whose keys have a prefix", "partc scan orders --prefix 2024-"},
            {"Load a CSV file, with the column id as the key", "partc load products products.csv --key-field id"},
            {"Follow the changes to a table", "partc watch orders"},
            {"Back up a table", "partc backup orders backup/orders"}});
  daemon::group_subcommands(app, "Records", "get put delete batch cas touch append incr txn lock");
  daemon::group_subcommands(app, "Ranges and files", "scan count watch dump load");
  daemon::group_subcommands(app, "Checks", "verify repair hash");
  daemon::group_subcommands(app, "Backups and standbys", "backup restore archive mirror");
  daemon::group_subcommands(app, "Cluster", "route tables top status bench");
}

}  // namespace

int main(int argc, char** argv) {
  SharedFlags shared;
  daemon::Program app("Read, write, load and verify records in a cantle cluster.", shared.global, "warn");
  add_shared_flags(app, shared);
  Tool tool(shared.global);
  AllFlags flags;
  Verbs verbs(app, tool);
  cli::defer(app, "get", [&] { add_get_verb(verbs, flags); });
  cli::defer(app, "put", [&] { add_put_verb(verbs, flags); });
  cli::defer(app, "delete", [&] { add_delete_verb(verbs, flags); });
  cli::defer(app, "batch", [&] { add_batch_verb(verbs, flags); });
  cli::defer(app, "cas touch append incr txn", [&] { add_update_verbs(verbs, flags); });
  cli::defer(app, "scan count dump", [&] { add_range_verbs(verbs, flags); });
  cli::defer(app, "load verify repair", [&] { add_bulk_verbs(verbs, flags); });
  cli::defer(app, "watch", [&] { add_watch_verb(verbs, flags.watch); });
  cli::defer(app, "lock", [&] { add_lock_verb(verbs, flags.lock); });
  add_backup_commands(app, shared);
  cli::delegate(app, "backup restore archive mirror", "partc-backup");
  cli::defer(app, "hash route tables top status", [&] { add_cluster_verbs(verbs, flags); });
  cli::defer(app, "bench", [&] { add_bench_verb(verbs, flags); });
  cli::defer(app, "", [&] { describe(app); });
  return app.run(argc, argv, [&]() -> base::Result<int> {
    TRY(apply_endpoints(tool, app, shared));
    tool.guards_redis_values = guards_redis_values(app, flags, shared.global.format);
    // Checks of whole tables must include cantle's own records, such as checkpoints.
    tool.hides_reserved = !flags.stored && !app.got_subcommand("verify") && !app.got_subcommand("repair");
    daemon::set_interrupt_note(interrupt_note(app.get_subcommands().front()->get_name(), flags));
    flags.get.escaped = flags.remove.escaped = app.get_subcommands().front()->has_escaped_keys();
    bool omitted_keys = false;
    if (!flags.get.escaped) print_literal_keys(tool, &omitted_keys);
    auto status = verbs.run();
    if (status && omitted_keys) return daemon::kExitFailed;
    const bool reads = app.got_subcommand("get") || app.got_subcommand("scan") || app.got_subcommand("txn");
    if (!status && reads && !flags.txn.stored) return base::fail(client::with_stored_hint(status.error(), "--stored"));
    return status;
  });
}
