// Records and options of libcantle(3). Keys and values are byte strings.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "result.h"
#include "tuple.h"

namespace cantle {
inline namespace v0 {

using Duration = std::chrono::milliseconds;
using Time = std::chrono::time_point<std::chrono::system_clock, Duration>;
inline constexpr Duration kNeverExpires = Duration::max();  // as a TTL
using Point = std::vector<double>;
using Version = std::string;  // 40 hexadecimal digits; a later version of a key compares greater

struct Key {
  Key() = default;
  Key(const char* text) : name(text) {}
  Key(std::string bytes, Point at = {}) : name(std::move(bytes)), point(std::move(at)) {}
  Key(const Tuple& elements, Point at = {}) : name(elements.pack().value()), point(std::move(at)) {}

  std::string name;
  Point point;  // spatial tables only
};

struct Record {
  Result<Tuple> tuple() const { return Tuple::unpack(key.name); }

  Key key;
  std::string value;
  Version version;
  std::optional<Time> expires;
};

// Paths of PEM files. Without `ca`, TLS is off.
struct TlsOptions {
  std::string ca{}, cert{}, key{};
};

struct ClientOptions {
  std::vector<std::string> endpoints{};  // partd addresses; an item may be a comma-separated list
  std::string token{};
  TlsOptions tls{};
  Duration timeout = std::chrono::seconds(10);  // for each request, including retries
  size_t max_pending = 4096;                    // further requests fail with ErrorCode::overloaded
};

// Consistency levels; see cantle(7). The last three are for reads of quorum tables.
enum class Level { table_default, one, majority, all, linearizable, session, any };

struct ReadOptions {
  Level level = Level::table_default;
  std::optional<Duration> timeout{};
};

struct WriteOptions {
  std::optional<Duration> ttl{};  // of puts. Unset: the table's default. Positive, or kNeverExpires
  Level level = Level::table_default;
  std::optional<Duration> timeout{};
};

struct UpdateOptions {
  std::optional<Duration> ttl{};  // as above; append and increment use it only when they create the record
  std::optional<Duration> timeout{};
};

struct Write {
  Key key;
  std::optional<std::string> value;  // unset: delete the key
};

// Returns the next write of a bulk write, or nothing at the end.
using WriteSource = std::function<std::optional<Write>()>;

struct [[nodiscard]] BulkStatus : Status {
  uint64_t written = 0;  // the number of leading items that are stored; after an error, later ones may be too
};

// The condition of a compare-and-swap.
struct Expect {
  enum class Kind { absent, value, version, present };
  static Expect absent() { return {Kind::absent, {}}; }
  static Expect present() { return {Kind::present, {}}; }
  static Expect value(std::string bytes) { return {Kind::value, std::move(bytes)}; }
  static Expect version(Version hex) { return {Kind::version, std::move(hex)}; }

  Kind kind = Kind::absent;
  std::string operand;
};

// The record that a write has left.
struct Written {
  Version version;
  std::optional<Time> expires;
  bool expiry_known = true;  // false if the record changed again during a retry
};

struct Counter : Written {
  int64_t value = 0;
};

struct RemovePrefixOptions {
  bool dry_run = false;  // count the records and delete nothing
  Level level = Level::table_default;
  std::optional<Duration> timeout{};  // for each page of keys
};

struct Table {
  std::string name;
  std::string replication;  // push or quorum
  std::string keyspace;     // as in zkctl table create
  uint64_t partitions = 0;
  Duration ttl{0};  // the default for writes; zero: none
};

struct TableOptions {
  std::string keyspace{};              // range, hash or space:N; empty: range
  std::string replication{};           // quorum or push; empty: quorum
  uint32_t replicas = 0;               // 0: the default
  uint32_t buckets = 0;                // hash tables; 0: the default
  std::vector<std::string> options{};  // NAME=VALUE, as in zkctl table create --option
  std::optional<Duration> timeout{};   // unset: the longer of 30 s and the client's timeout
};

// Inclusive bounds, which may be infinite.
struct Box {
  Point low, high;
};

// Selects the keys that have `prefix` and lie from `begin` to `end`. Spatial tables accept only `box`.
struct KeyRange {
  Prefix prefix{};
  std::string begin{}, end{};  // `end` is exclusive; empty: no bound
  std::optional<Box> box{};
};

// Selects keys as a KeyRange does.
struct ScanOptions {
  Prefix prefix{};
  std::string begin{}, end{};  // `end` is exclusive; empty: no bound
  std::optional<Box> box{};
  std::string cursor{};  // of the previous page, with the same table, selection and direction
  uint32_t limit = 0;    // records per page; 0: the server's maximum
  bool reverse = false;  // invalid on a hash table
  bool keys_only = false;
  bool consistent = false;  // all pages show one instant, even with a limit; invalid where that is impossible
  Level level = Level::table_default;
  std::optional<Duration> timeout{};
};

using Records = std::vector<std::optional<Record>>;  // unset: the key does not exist

// One operation of a transaction; see cantle-guide(7). `ttl` is as in UpdateOptions.
struct TxnOp {
  enum class Kind { check, put, remove, increment, append, get, check_number, unchanged, head };
  static TxnOp check(std::string in, Key at, Expect condition) {
    return {Kind::check, std::move(in), std::move(at), {}, 0, {}, false, std::move(condition)};
  }
  // The value is a decimal number within these inclusive bounds. A missing key counts as 0.
  static TxnOp check_number(std::string in, Key at, int64_t least, int64_t most = INT64_MAX) {
    return {Kind::check_number, std::move(in), std::move(at), std::to_string(least) + ":" + std::to_string(most)};
  }
  // Nothing has been written to the keys and ranges behind a TxnResponse::stamp.
  static TxnOp unchanged(std::string stamp) { return {Kind::unchanged, {}, {}, std::move(stamp)}; }
  static TxnOp put(std::string in, Key at, std::string bytes, std::optional<Duration> lifetime = {}) {
    return {Kind::put, std::move(in), std::move(at), std::move(bytes), 0, lifetime};
  }
  static TxnOp put_keep_ttl(std::string in, Key at, std::string bytes, std::optional<Duration> lifetime = {}) {
    return {Kind::put, std::move(in), std::move(at), std::move(bytes), 0, lifetime, true};
  }
  static TxnOp remove(std::string in, Key at) { return {Kind::remove, std::move(in), std::move(at)}; }
  static TxnOp increment(std::string in, Key at, int64_t amount = 1, std::optional<Duration> lifetime = {}) {
    return {Kind::increment, std::move(in), std::move(at), {}, amount, lifetime};
  }
  static TxnOp append(std::string in, Key at, std::string bytes, std::optional<Duration> lifetime = {}) {
    return {Kind::append, std::move(in), std::move(at), std::move(bytes), 0, lifetime};
  }
  static TxnOp get(std::string in, Key at) { return {Kind::get, std::move(in), std::move(at)}; }
  // A get that returns only the first bytes of the value.
  static TxnOp head(std::string in, Key at, uint32_t bytes = 0) {
    return {Kind::head, std::move(in), std::move(at), {}, bytes};
  }

  Kind kind = Kind::get;
  std::string table{};
  Key key{};
  std::string value{};  // put, append, check_number, unchanged
  int64_t by = 1;       // increment, head
  std::optional<Duration> ttl{};
  bool keep_ttl = false;           // put
  std::optional<Expect> expect{};  // check
};

struct TxnOptions {
  std::optional<Duration> timeout{};
};

struct [[nodiscard]] TxnResult {
  bool committed = false;           // false: a check failed, and nothing was applied
  std::optional<size_t> failed{};   // that check's index; unset if the first response was lost
  std::optional<Record> current{};  // with `failed`: the record of its key, if there is one
  Records records{};                // one for each get or head, in order
};

struct Page {
  std::vector<Record> records;  // may be empty before the scan is complete
  std::string cursor;           // empty: the scan is complete
};

struct TxnScan {
  std::string table;
  ScanOptions options{};  // as for Transaction::scan()
};

struct TxnRequest {
  std::vector<TxnOp> ops{};
  // These three cannot be combined with writes.
  std::vector<TxnScan> scans{};
  bool stamp = false;   // return a stamp for TxnOp::unchanged()
  std::string retry{};  // with `stamp`: from the commit that failed last; it reserves the reads after two conflicts
};

struct [[nodiscard]] TxnResponse : TxnResult {
  bool results_lost = false;        // it committed, but `records`, `lengths` and `results` are empty
  std::vector<uint64_t> lengths{};  // of the whole value of each of `records`
  std::vector<int64_t> results{};   // the new value after each increment, in order
  std::vector<Page> scans{};
  std::string stamp{}, retry{};
};

// A record whose `value` has only the first bytes.
struct RecordHead : Record {
  uint64_t length = 0;
};

struct LockOptions {
  Duration ttl = std::chrono::seconds(15);  // a dead holder keeps the lock this long; 1 second to 24 hours
  std::optional<Duration> wait{};           // for another holder. Unset: without limit; zero: try once
  std::string owner{};                      // stored in the record; empty: the host name and process ID
  // Called at most once, on the client's thread, and never after the Lock is destroyed. It must not block or throw.
  std::function<void(const Error&)> on_lost{};
  std::optional<Duration> timeout{};  // for acquiring and releasing while the cluster does not answer
};

// The cursor from which a watch resumes. An empty string, such as the contents of a truncated file, makes the watch
// fail with ErrorCode::invalid, because starting now instead would skip changes.
struct WatchCursor : std::string {
  static constexpr std::string_view kGivenEmpty = "(empty)";  // stored in place of an empty string

  WatchCursor() = default;
  WatchCursor(std::string_view cursor) : std::string(cursor.empty() ? kGivenEmpty : cursor) {}
  WatchCursor(const std::string& cursor) : WatchCursor(std::string_view(cursor)) {}
  WatchCursor(const char* cursor) : WatchCursor(std::string_view(cursor)) {}
  WatchCursor(const char* cursor, size_t length) : WatchCursor(std::string_view(cursor, length)) {}
};

struct WatchOptions {
  Prefix prefix{};
  WatchCursor from{};                           // Changes::cursor of an earlier watch; unset: start now
  bool initial = false;                         // without `from`: start with the current contents
  Duration timeout = std::chrono::seconds(30);  // fail when a partition has been unreachable for this long
};

struct Event {
  enum class Type { put, remove, expire };
  Type type = Type::put;
  Record record;
};

// Where Client::consume() keeps its position: any quorum table, and a name. See Client::checkpoint_key().
struct Checkpoint {
  std::string table;
  Key key;
};

struct Changes {
  std::vector<Event> events;
  std::string cursor;   // resumes after these events
  bool synced = false;  // the watch has started, and any initial contents have been delivered
};

}  // namespace v0
}  // namespace cantle
