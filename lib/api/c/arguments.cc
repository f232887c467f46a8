#include "lib/api/c/arguments.h"

#include <algorithm>

#include "lib/common/base/version.h"
#include "lib/common/model/messages/large_txn.h"
#include "lib/common/model/space/point.h"

namespace cantle::capi {
namespace {

static_assert(static_cast<int>(Level::one) == CANTLE_LEVEL_ONE && static_cast<int>(Level::any) == CANTLE_LEVEL_ANY,
              "both interfaces number their levels alike");

// No request can carry more. Checking before the copy keeps a negative length from being used as a size.
void check_size(const void* data, size_t size, size_t limit, std::string_view what, std::string_view unit) {
  if (data == nullptr && size != 0) refuse(std::string(what) + " is NULL, but its size is " + std::to_string(size));
  if (size > limit)
    refuse(std::string(what) + " has " + std::to_string(size) + " " + std::string(unit) + " (limit " +
               std::to_string(limit) + ")",
           ErrorCode::too_large);
}

Point point_of(const double* coordinates, size_t dimensions, std::string_view what) {
  check_size(coordinates, dimensions, model::kDimensionsMax, what, "coordinates");
  return {coordinates, coordinates + dimensions};
}

static_assert(kNeverExpires.count() == CANTLE_FOREVER);
std::optional<Duration> ttl_of(int64_t ms) { return duration_of(ms, "the TTL"); }

std::optional<Expect> expect_of(const cantle_options& options) {
  const bool compares = options.expect == CANTLE_EXPECT_VALUE || options.expect == CANTLE_EXPECT_VERSION;
  if (!compares && options.expected.size != 0)
    refuse("the option expected needs CANTLE_EXPECT_VALUE or CANTLE_EXPECT_VERSION");
  switch (options.expect) {
    case CANTLE_EXPECT_NOTHING: return std::nullopt;
    case CANTLE_EXPECT_ABSENT: return Expect::absent();
    case CANTLE_EXPECT_PRESENT: return Expect::present();
    case CANTLE_EXPECT_VALUE: return Expect::value(bytes_of(options.expected, "the expected value"));
    case CANTLE_EXPECT_VERSION: return Expect::version(bytes_of(options.expected, "the expected version"));
    default: refuse("the option expect is " + std::to_string(options.expect) + "; use a CANTLE_EXPECT constant");
  }
}

TxnOp op_with_key(const cantle_op& op) {
  auto table = table_of(op.table);
  auto key = key_of(op.key);
  auto value = bytes_of(op.value, "the value");
  const auto ttl = ttl_of(op.ttl_ms);
  switch (op.kind) {
    case CANTLE_OP_PUT: return TxnOp::put(std::move(table), std::move(key), std::move(value), ttl);
    case CANTLE_OP_PUT_KEEP_TTL: return TxnOp::put_keep_ttl(std::move(table), std::move(key), std::move(value), ttl);
    case CANTLE_OP_INCREMENT: return TxnOp::increment(std::move(table), std::move(key), op.number, ttl);
    case CANTLE_OP_APPEND: return TxnOp::append(std::move(table), std::move(key), std::move(value), ttl);
    default: break;
  }
  if (ttl) refuse("only a put, an increment or an append takes a TTL");
  switch (op.kind) {
    case CANTLE_OP_DELETE: return TxnOp::remove(table, key);
    case CANTLE_OP_GET: return TxnOp::get(table, key);
    case CANTLE_OP_HEAD:
      if (op.number < 0) refuse("the number of bytes of a head must not be negative");
      return TxnOp::head(table, key, static_cast<uint32_t>(std::min<int64_t>(op.number, UINT32_MAX)));
    case CANTLE_OP_CHECK_ABSENT: return TxnOp::check(table, key, Expect::absent());
    case CANTLE_OP_CHECK_PRESENT: return TxnOp::check(table, key, Expect::present());
    case CANTLE_OP_CHECK_VALUE: return TxnOp::check(table, key, Expect::value(value));
    case CANTLE_OP_CHECK_VERSION: return TxnOp::check(table, key, Expect::version(value));
    case CANTLE_OP_CHECK_NUMBER: return TxnOp::check_number(table, key, op.number, op.most);
    default: refuse("the kind of an operation is " + std::to_string(op.kind) + "; use a CANTLE_OP constant");
  }
}

}  // namespace

void refuse(const std::string& problem, ErrorCode code) { throw Exception({code, problem}); }

size_t options_bytes(const void* options, size_t size, size_t first_size, size_t known_size) {
  constexpr size_t kSizeMax = 4096;  // a larger size is more likely to be uninitialized than real
  if (size == 0) return first_size;
  if (size < first_size || size > kSizeMax)
    refuse("the size field of the options is " + std::to_string(size) + "; set it to the sizeof of the structure");
  if (std::string_view(static_cast<const char*>(options), size).find_first_not_of('\0', known_size) !=
      std::string::npos)
    refuse("the options set a field that libcantle " CANTLE_VERSION " does not have; upgrade the library");
  return std::min(size, known_size);
}

void check_array(const void* items, size_t count, std::string_view what) {
  check_size(items, count, model::kLargeTxnOpsMax, what, "items");
}

std::string table_of(const char* name) { return &required(name, "the table name"); }

std::string bytes_of(cantle_bytes bytes, std::string_view what) {
  check_size(bytes.data, bytes.size, model::kLargeTxnBytesMax, what, "bytes");
  return bytes.size != 0 ? std::string(bytes.data, bytes.size) : std::string();
}

Key key_of(const cantle_key& key) {
  return {bytes_of(key.name, "the key"), point_of(key.point, key.dimensions, "the point")};
}

std::optional<Duration> duration_of(int64_t ms, std::string_view what) {
  if (ms < 0) refuse(std::string(what) + " must not be negative, but is " + std::to_string(ms) + " ms");
  return ms != 0 ? std::optional(Duration(ms)) : std::nullopt;
}

Prefix prefix_of(cantle_bytes bytes, bool tuple) {
  Prefix prefix = bytes_of(bytes, "the prefix");
  prefix.tuple = tuple;
  return prefix;
}

ScanOptions range_of(const cantle_range* range) {
  const auto& given = required(range, "the range");
  ScanOptions options{.prefix = prefix_of(given.prefix, given.tuple_prefix),
                      .begin = bytes_of(given.begin, "the begin key"),
                      .end = bytes_of(given.end, "the end key"),
                      .cursor = bytes_of(given.cursor, "the cursor"),
                      .limit = given.limit,
                      .reverse = given.reverse,
                      .keys_only = given.keys_only,
                      .consistent = given.consistent};
  if (given.dimensions != 0 || given.low != nullptr || given.high != nullptr)
    options.box = Box{point_of(given.low, given.dimensions, "the box's low corner"),
                      point_of(given.high, given.dimensions, "the box's high corner")};
  return options;
}

KeyRange key_range_of(const cantle_range* range) {
  auto scan = range_of(range);
  if (!scan.cursor.empty() || scan.limit != 0 || scan.reverse || scan.keys_only || scan.consistent)
    refuse("a range delete does not accept cursor, limit, reverse, keys_only or consistent");
  return {std::move(scan.prefix), std::move(scan.begin), std::move(scan.end), std::move(scan.box)};
}

TxnOp op_of(const cantle_op* op) {
  if (required(op, "the operation").kind != CANTLE_OP_CHECK_UNCHANGED) return op_with_key(*op);
  return TxnOp::unchanged(bytes_of(op->value, "the stamp"));
}

std::vector<TxnOp> ops_of(const cantle_op* ops, size_t count) {
  std::vector<TxnOp> result;
  for (const auto& op : array_of(ops, count, "the list of operations")) result.push_back(op_of(&op));
  return result;
}

RequestOptions options_of(const cantle_options* options, unsigned accepted) {
  const auto given = or_defaults(options);
  const auto check = [&](bool is_set, unsigned option, const char* name) {
    if (is_set && (accepted & option) == 0) refuse(std::string("this request does not accept the option ") + name);
  };
  check(given.ttl_ms != 0, kTtl, "ttl");
  check(given.level != CANTLE_LEVEL_DEFAULT, kLevel, "level");
  check(given.expect != CANTLE_EXPECT_NOTHING, kExpect, "expect");
  check(given.keep_ttl, kKeepTtl, "keep_ttl");
  check(given.dry_run, kDryRun, "dry_run");
  if (given.level < CANTLE_LEVEL_DEFAULT || given.level > CANTLE_LEVEL_ANY)
    refuse("the option level is " + std::to_string(given.level) + "; use a CANTLE_LEVEL constant");
  if (given.level != CANTLE_LEVEL_DEFAULT && (given.expect != CANTLE_EXPECT_NOTHING || given.keep_ttl))
    refuse("a write with a condition or keep_ttl always uses a majority; omit the option level");
  return {.timeout = duration_of(given.timeout_ms, "the timeout"),
          .ttl = ttl_of(given.ttl_ms),
          .level = static_cast<Level>(given.level),
          .expect = expect_of(given),
          .keep_ttl = given.keep_ttl,
          .dry_run = given.dry_run};
}

}  // namespace cantle::capi
