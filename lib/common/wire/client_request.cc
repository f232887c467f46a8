#include "lib/common/wire/client_request.h"

#include <algorithm>
#include <cstring>

#include "lib/common/base/compare.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/expiry.h"
#include "lib/common/wire/block.h"
#include "lib/common/wire/fast_head.h"
#include "lib/common/wire/msgpack.h"
#include "lib/common/model/far_expiry.h"
#include "lib/common/wire/series_check.h"

namespace cantle::wire {

using base::Code;

namespace {

constexpr uint32_t kFieldsMax = 64;
constexpr size_t kRecordExtra = 64;  // what a record has besides key and value, encoded

// Comparing it with a literal compiles to a few integer comparisons.
struct FieldName : std::string_view {
  template <size_t N>
  [[gnu::always_inline]] bool operator==(const char (&literal)[N]) const {
    return size() == N - 1 && std::memcmp(data(), literal, N - 1) == 0;
  }
  // The factor gives each known name its own bit. A collision only costs a search for a duplicate.
  uint64_t bit() const {
    if (empty()) return 1;
    return uint64_t{1} << ((size() + static_cast<uint8_t>(front()) + size_t{12} * static_cast<uint8_t>(back())) & 63);
  }
};

[[gnu::cold]] base::Error wrong(std::string_view field) {
  return {Code::malformed, "field '" + std::string(field.substr(0, 64)) + "' has the wrong type"};
}

// Whether one of the first `count` fields has this name.
bool among_first(std::string_view params, uint32_t count, std::string_view name) {
  Reader in(params);
  uint32_t n = 0;
  std::string_view other, value;
  if (!in.map(&n)) return false;
  for (uint32_t i = 0; i < count; i++) {
    if (!in.text(&other) || !in.skip(&value)) return false;
    if (other == name) return true;
  }
  return false;
}

// Walks the fields of the one map, none of which may stand there twice; `each` says false for a value of the wrong
// type.
template <class Each>
base::Status fields(std::string_view params, Each each) {
  Reader in(params);
  uint32_t n = 0;
  if (params.empty()) return base::ok();
  if (!in.map(&n) || n > kFieldsMax)
    return base::fail(Code::malformed,
                      "the parameters must be one map of at most " + std::to_string(kFieldsMax) + " fields");
  uint64_t seen = 0;
  for (uint32_t i = 0; i < n; i++) {
    FieldName name;
    if (!read_field_name(in, &name)) return base::fail(Code::malformed, "field names must be strings");
    const auto bit = name.bit();
    if ((seen & bit) != 0 && among_first(params, i, name))
      return base::fail(Code::malformed, "field '" + std::string(name.substr(0, 64)) + "' appears twice");
    seen |= bit;
    if (!each(name, in)) return base::fail(wrong(name));
  }
  return in.done() ? base::ok() : base::fail(Code::malformed, "trailing bytes after the parameters");
}

bool number(Reader& in, uint32_t* out) {
  uint64_t v = 0;
  if (!in.uint(&v) || v > UINT32_MAX) return false;
  *out = static_cast<uint32_t>(v);
  return true;
}

// True when the field was one of these; `ok` says whether it had the right type.
[[gnu::always_inline]] inline bool common(RequestCommon& c, FieldName name, Reader& in, bool* ok) {
  switch (name.size()) {
    case 5:
      if (name == "table") return *ok = in.text(&c.table), true;
      if (name == "level") {
        uint32_t v = 0;
        *ok = number(in, &v);
        c.has_level = true;
        c.level = v >= 1 && v <= 6 ? static_cast<model::Level>(v) : model::Level{};
        return true;
      }
      return false;
    case 6: return name == "txnseq" ? (*ok = in.uint(&c.txnseq.value), true) : false;
    case 3: return name == "hop" ? (*ok = in.boolean(&c.hop), true) : false;
    case 11: return name == "deadline_ms" ? (*ok = number(in, &c.deadline_ms), true) : false;
    default: return false;
  }
}

base::Status check_common(const RequestCommon& c) {
  if (c.level == model::Level{})
    return base::fail(
        Code::invalid,
        "level must be 1 (one), 2 (majority) or 3 (all); reads also accept 4 (linearizable), 5 (session) or 6 (any)");
  return base::ok();
}

// The same for the fields that say which of its client's writes it is.
[[gnu::always_inline]] inline bool series(WriteRequest& r, FieldName name, Reader& in, bool* ok) {
  uint64_t* to = name == "client"       ? &r.client
                 : name == "series"     ? &r.series
                 : name == "series_low" ? &r.series_low
                 : name == "age_ms"     ? &r.age_ms
                 : name == "digest"     ? &r.digest
                                        : nullptr;
  if (to == nullptr) return false;
  *ok = in.nil() || in.uint(to);
  return true;
}

bool ttl_field(WriteRequest& r, FieldName name, Reader& in, bool* ok) {
  if (name != "ttl_ms") return false;
  *ok = in.nil() || in.uint(&r.ttl_ms.emplace());
  return true;
}

template <class Request>
bool table_uuid_field(Request& r, FieldName name, Reader& in, bool* ok) {
  if (name != "table_uuid") return false;
  if (in.nil()) return true;
  std::string_view raw;
  *ok = in.text(&raw) && raw.size() == r.table_uuid.bytes.size();
  if (*ok) r.table_uuid = *model::TableUuid::from_bytes(raw);
  return true;
}

// The fields that every write method has.
bool write_field(WriteRequest& r, FieldName name, Reader& in, bool* ok) {
  return common(r, name, in, ok) || series(r, name, in, ok) || ttl_field(r, name, in, ok) ||
         table_uuid_field(r, name, in, ok);
}

// Skips a field that the method does not have. If it asks for a condition or keep_ttl, ignoring it would apply a
// different write from the one that was meant.
bool skip_unknown(FieldName name, Reader& in, base::Status& status) {
  if (in.nil()) return true;
  if (status && (name == "version" || name == "expect"))
    status = base::fail(Code::invalid, "field '" + std::string(name) +
                                           "' is not a condition here; use the method cas with 'expect', or remove it");
  if (status && name == "keep_ttl")
    status = base::fail(Code::invalid, "field 'keep_ttl' is valid only in the method update");
  return in.skip();
}

bool version(std::optional<model::Version>& out, Reader& in, base::Status& status) {
  if (in.nil()) return true;
  std::string_view raw;
  if (!in.text(&raw)) return false;
  auto v = model::Version::from_bytes(raw);
  if (v)
    out = *v;
  else
    status = base::fail(std::move(v).error());
  return true;
}

base::Status check_op(const WriteOp& op) {
  TRY(check_key(op.key));
  if (op.op != model::Op::put && op.op != model::Op::del)
    return base::fail(Code::invalid, "op must be 1 (put) or 2 (delete)");
  if (op.op == model::Op::del && !op.value.empty()) return base::fail(Code::invalid, "a delete must not have a value");
  if (op.expires_ms.value_or(0) > model::kFarExpiresMaxMs)
    return base::fail(Code::invalid, "expires_ms must be a Unix time in milliseconds, at most " +
                                         std::to_string(model::kFarExpiresMaxMs));
  if (op.value.size() > model::kValueMax)
    return base::fail(Code::too_large, "value has " + std::to_string(op.value.size()) + " bytes; the limit is " +
                                           std::to_string(model::kValueMax));
  return base::ok();
}

// Unknown fields are normally ignored. Beside a missing value, one is probably a misspelling that would erase the
// value.
base::Status check_value_given(const WriteOp& op, std::string_view unknown) {
  if (op.op != model::Op::put || op.value.data() != nullptr || unknown.empty()) return base::ok();
  return base::fail(Code::invalid, "field 'value' is missing and field " + base::excerpt(unknown) + " is unknown");
}

base::Status finish(WriteRequest& r, base::Status& status) {
  TRY(status);
  TRY(check_common(r));
  if (!model::is_push_level(r.level))
    return base::fail(Code::invalid, "level " + std::string(to_string(r.level)) + " is valid only for reads");
  TRY(check_series(r.client, r.series, r.series_low));
  if (r.ttl_ms.value_or(0) > model::kTtlMaxMs)
    return base::fail(Code::invalid, "ttl_ms must be at most " + std::to_string(model::kTtlMaxMs) + " (3650 days)");
  r.keys.reserve(r.ops.size());
  for (const auto& op : r.ops) {
    TRY(check_op(op));
    r.keys.push_back(op.key);
    r.bytes += op.key.size() + op.value.size() + kRecordExtra;
  }
  if (r.bytes > model::kBatchBytesMax)
    return base::fail(Code::too_large, "write has " + std::to_string(r.bytes) + " bytes; the limit is " +
                                           std::to_string(model::kBatchBytesMax));
  return base::ok();
}

base::Result<WriteRequest> decode_one(std::string_view params, model::Op op) {
  WriteRequest r;
  r.level = model::Level::majority;
  r.params = params;
  WriteOp one{op, {}, {}};
  std::string_view unknown;
  base::Status status = base::ok();
  TRY(fields(params, [&](FieldName name, Reader& in) {
    bool ok = true;
    if (name == "key") return in.text(&one.key);
    if (name == "value" && op == model::Op::put) return in.text(&one.value);
    if (write_field(r, name, in, &ok)) return ok;
    if (name == "version") return version(r.version, in, status);
    if (name == "after") return version(r.after, in, status);
    if (name == "before_ms") return in.nil() || in.uint(&r.before_ms.emplace());
    if (unknown.empty()) unknown = name;
    return skip_unknown(name, in, status);
  }));
  TRY(check_value_given(one, unknown));
  r.ops.push_back(one);
  TRY(finish(r, status));
  return r;
}

bool decode_expect(ExpectView& expect, Reader& in, base::Status& status) {
  uint32_t n = 0;
  if (!in.map(&n) || n > kFieldsMax) return false;
  uint32_t seen = 0;  // a bit a name
  const auto first = [&seen](uint32_t bit) { return (seen & bit) == 0 && (seen |= bit) != 0; };
  for (uint32_t i = 0; i < n; i++) {
    FieldName name;
    bool ok = false;
    if (!read_field_name(in, &name)) return false;
    if (name == "version")
      ok = first(1) && version(expect.version, in, status);
    else if (name == "value")
      ok = first(2) && (in.nil() || in.text(&expect.value.emplace()));
    else if (name == "absent")
      ok = first(4) && in.boolean(&expect.absent);
    else if (name == "present")
      ok = first(8) && (in.nil() || in.boolean(&expect.present));
    else
      ok = in.skip();
    if (!ok) return false;
  }
  return true;
}

base::Status check_expect(const ExpectView& e) {
  if ((e.version ? 1 : 0) + (e.value ? 1 : 0) + (e.absent ? 1 : 0) + (e.present ? 1 : 0) != 1)
    return base::fail(Code::invalid, "expect must have exactly one of version, value, absent and present");
  if (e.value && e.value->size() > model::kValueMax)
    return base::fail(Code::too_large, "expected value has " + std::to_string(e.value->size()) +
                                           " bytes; the limit is " + std::to_string(model::kValueMax));
  return base::ok();
}

// The condition of update and touch, which may be left out but not empty.
bool optional_expect(ExpectView& expect, Reader& in, base::Status& status) {
  if (in.nil()) return true;
  if (!decode_expect(expect, in, status)) return false;
  if (status) status = check_expect(expect);
  return true;
}

bool value_or_op(WriteOp& op, FieldName name, Reader& in, bool* ok) {
  if (name == "value") return *ok = in.text(&op.value), true;
  if (name != "op") return false;
  uint32_t v = 0;
  *ok = number(in, &v);
  op.op = v <= UINT8_MAX ? static_cast<model::Op>(v) : model::Op{};
  return true;
}

bool update_field(WriteRequest& r, WriteOp& op, FieldName name, Reader& in, base::Status& status, bool* ok) {
  if (name == "expect") return *ok = optional_expect(r.expect, in, status), true;
  if (name == "keep_ttl") return *ok = in.boolean(&r.keep_ttl), true;
  return value_or_op(op, name, in, ok);
}

// A request of one key that is judged against what the key holds. `own` is for its own fields.
template <class Own>
base::Result<WriteRequest> decode_judged(std::string_view params, WriteKind kind, Own own, bool keep_value = false) {
  WriteRequest r;
  r.keep_value = keep_value;
  r.kind = kind;
  r.level = model::Level::majority;
  r.params = params;
  WriteOp one;
  std::string_view unknown;
  base::Status status = base::ok();
  TRY(fields(params, [&](FieldName name, Reader& in) {
    bool ok = true;
    if (name == "key") return in.text(&one.key);
    if (write_field(r, name, in, &ok) || own(r, one, name, in, status, &ok)) return ok;
    if (unknown.empty()) unknown = name;
    return skip_unknown(name, in, status);
  }));
  if (r.kind != WriteKind::incr && !keep_value) TRY(check_value_given(one, unknown));
  r.ops.push_back(one);
  TRY(finish(r, status));
  return r;
}

bool decode_op(WriteOp& op, Reader& in, std::string_view* unknown, base::Status& status) {
  uint32_t n = 0;
  if (!in.map(&n) || n > kFieldsMax) return false;
  for (uint32_t i = 0; i < n; i++) {
    FieldName name;
    if (!read_field_name(in, &name)) return false;
    bool ok = true;
    if (name == "key") {
      ok = in.text(&op.key);
    } else if (name == "expires_ms") {
      ok = in.nil() || in.uint(&op.expires_ms.emplace());
    } else if (!value_or_op(op, name, in, &ok)) {
      *unknown = name;
      ok = skip_unknown(name, in, status);
    }
    if (!ok) return false;
  }
  return true;
}

bool decode_ops(WriteRequest& r, Reader& in, base::Status& status) {
  uint32_t n = 0;
  if (!in.array(&n)) return false;
  if (n > model::kBatchRecordsMax) {
    status = base::fail(Code::too_large, "batch has " + std::to_string(n) + " records; the limit is " +
                                             std::to_string(model::kBatchRecordsMax));
    return true;
  }
  r.ops.reserve(n);
  for (uint32_t i = 0; i < n; i++) {
    WriteOp op;
    std::string_view unknown;
    if (!decode_op(op, in, &unknown, status)) return false;
    if (status) status = check_value_given(op, unknown);
    r.ops.push_back(op);
  }
  return true;
}

}  // namespace

base::Status check_key(std::string_view key) {
  if (key.empty()) return base::fail(Code::invalid, "the key must not be empty");
  if (key.size() > model::kKeyMax)
    return base::fail(Code::too_large, "key has " + std::to_string(key.size()) + " bytes; the limit is " +
                                           std::to_string(model::kKeyMax));
  return base::ok();
}

base::Result<GetView> decode_get(std::string_view params) {
  GetView r;
  TRY(fields(params, [&](FieldName name, Reader& in) {
    bool ok = true;
    if (name == "key") return in.text(&r.key);
    if (common(r, name, in, &ok)) return ok;
    if (table_uuid_field(r, name, in, &ok)) return ok;
    if (name == "session") return in.nil() || in.uint(&r.session);
    return in.skip();
  }));
  TRY(check_common(r));
  TRY(check_key(r.key));
  return r;
}

base::Result<WriteRequest> decode_put(std::string_view params) { return decode_one(params, model::Op::put); }
base::Result<WriteRequest> decode_delete(std::string_view params) { return decode_one(params, model::Op::del); }

base::Result<WriteRequest> decode_batch(std::string_view params) {
  WriteRequest r;
  r.level = model::Level::majority;
  r.params = params;
  base::Status status = base::ok();
  bool too_many = false;
  auto walked = fields(params, [&](FieldName name, Reader& in) {
    bool ok = true;
    if (name == "ops") {
      ok = decode_ops(r, in, status);
      too_many = !status;
      return ok && !too_many;
    }
    if (name == "writer") return in.uint(&r.writer);
    if (write_field(r, name, in, &ok)) return ok;
    if (name == "version") return version(r.version, in, status);
    if (name == "after") return version(r.after, in, status);
    if (name == "before_ms") return in.nil() || in.uint(&r.before_ms.emplace());
    return skip_unknown(name, in, status);
  });
  if (too_many) return base::fail(std::move(status).error());
  TRY(walked);
  if (r.ops.empty()) return base::fail(Code::invalid, "the batch is empty");
  TRY(finish(r, status));
  auto sorted = r.keys;
  std::sort(sorted.begin(), sorted.end(), base::BytesLess());
  if (std::adjacent_find(sorted.begin(), sorted.end()) != sorted.end())
    return base::fail(Code::invalid, "the batch contains the same key twice");
  return r;
}

base::Result<WriteRequest> decode_cas(std::string_view params) {
  const auto own = [](WriteRequest& r, WriteOp& op, FieldName name, Reader& in, base::Status& status, bool* ok) {
    if (name == "expect") return *ok = decode_expect(r.expect, in, status), true;
    return value_or_op(op, name, in, ok);
  };
  TRY_ASSIGN(auto request, decode_judged(params, WriteKind::cas, own));
  TRY(check_expect(request.expect));
  return request;
}

base::Result<WriteRequest> decode_update(std::string_view params) {
  TRY_ASSIGN(auto request, decode_judged(params, WriteKind::cas, update_field));
  if (request.keep_ttl && request.ops[0].op != model::Op::put)
    return base::fail(Code::invalid, "a delete cannot keep a TTL");
  return request;
}

base::Result<WriteRequest> decode_touch(std::string_view params) {
  TRY_ASSIGN(auto request, decode_judged(params, WriteKind::cas, update_field, true));
  if (request.keep_ttl || request.ops[0].op != model::Op::put || request.ops[0].value.data() != nullptr)
    return base::fail(Code::invalid, "touch only sets a new TTL; use the method update to change the record");
  if (request.expect.absent) return base::fail(Code::invalid, "touch cannot expect an absent key");
  request.expect.present = true;
  return request;
}

base::Status check_table(const model::TableUuid& requested, const model::Metadata& map) {
  if (requested.none() || requested == map.table) return base::ok();
  return base::fail(Code::stale_route, "table " + map.name + " has UUID " + to_string(map.table) + ", not " +
                                           to_string(requested) +
                                           "; it was dropped and created again, so fetch its partition map");
}

base::Status check_table_field(std::string_view params, const model::Metadata& map) {
  GetView r;
  TRY(fields(params, [&](FieldName name, Reader& in) {
    bool ok = true;
    return table_uuid_field(r, name, in, &ok) ? ok : in.skip();
  }));
  return check_table(r.table_uuid, map);
}

base::Result<WriteRequest> decode_append(std::string_view params) {
  return decode_judged(params, WriteKind::append,
                       [](WriteRequest&, WriteOp& op, FieldName name, Reader& in, base::Status&, bool* ok) {
                         return name == "value" ? (*ok = in.text(&op.value), true) : false;
                       });
}

base::Result<WriteRequest> decode_incr(std::string_view params) {
  return decode_judged(params, WriteKind::incr,
                       [](WriteRequest& r, WriteOp&, FieldName name, Reader& in, base::Status&, bool* ok) {
                         return name == "by" ? (*ok = in.sint(&r.by), true) : false;
                       });
}

std::string encode_expire(std::string_view table, std::string_view records) {
  std::string out;
  Writer w(out);
  w.str(table);
  w.raw(records);
  return out;
}

base::Result<WriteRequest> decode_expire(std::string_view params) {
  WriteRequest r;
  r.kind = WriteKind::expire;
  r.level = model::Level::majority;
  r.hop = false;
  r.params = params;
  r.routing_keys = std::make_shared<std::vector<std::string>>();  // the keys need no mapping
  Reader in(params);
  if (!in.text(&r.table)) return base::fail(wrong("table"));
  RecordReader records(in.rest());
  for (model::RecordView record; records.next(record);) {
    r.ops.push_back({model::Op::del, record.key, {}, record.expires_ms, record.version});
    r.keys.push_back(record.key);
    r.bytes += record.key.size() + kRecordExtra;
  }
  TRY(records.status());
  if (r.ops.empty()) return base::fail(Code::invalid, "no records to expire");
  return r;
}

void map_keys(const model::KeyMapping& mapping, WriteRequest& request) {
  if (mapping.is_identity() || request.routing_keys) return;
  auto keys = std::make_shared<std::vector<std::string>>(request.ops.size());
  for (size_t i = 0; i < keys->size(); i++) {
    (*keys)[i] = mapping.routing_key(request.ops[i].key);
    request.keys[i] = request.ops[i].key = (*keys)[i];
  }
  request.routing_keys = std::move(keys);
}

void map_keys(const model::KeyMapping& mapping, GetView& request) {
  if (mapping.is_identity() || request.routing_keys) return;
  auto keys = std::make_shared<std::vector<std::string>>();
  request.key = keys->emplace_back(mapping.routing_key(request.key));
  request.routing_keys = std::move(keys);
}

std::string pass_on(std::string_view params, model::TxnSeq txnseq) {
  std::string out, kept;
  Reader in(params);
  BufferedWriter keep(kept);
  uint32_t n = 0, fields = 0;
  if (!in.map(&n)) n = 0;
  for (uint32_t i = 0; i < n; i++) {
    std::string_view name, value;
    if (!in.text(&name) || !in.skip(&value)) break;
    if (name == "hop" || name == "txnseq") continue;
    keep.str(name);
    keep.raw(value);
    fields++;
  }
  keep.flush();
  BufferedWriter w(out);
  w.map(fields + 2);
  w.str("hop");
  w.boolean(false);
  w.str("txnseq");
  w.uint(txnseq.value);
  w.raw(kept);
  w.flush();
  return out;
}

}  // namespace cantle::wire
