#include "lib/common/wire/request_peek.h"

#include <algorithm>
#include <cstdint>

#include "lib/common/base/compare.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/messages/txn_get.h"
#include "lib/common/wire/msgpack.h"

namespace cantle::wire {
namespace {

// Leaves `in` at the field's value.
bool seek_field(Reader& in, std::string_view wanted) {
  uint32_t fields = 0;
  if (!in.map(&fields)) return false;
  for (std::string_view name; fields > 0 && in.text(&name); fields--) {
    if (base::equal_bytes(name, wanted)) return true;
    if (!in.skip()) break;
  }
  return false;
}

}  // namespace

std::string_view peek_table(std::string_view params) {
  Reader in(params);
  std::string_view table;
  return seek_field(in, "table") && in.text(&table) ? table : std::string_view();
}

std::string_view peek_txn_table(std::string_view params) {
  const auto ops = peek_list(params, "ops");
  return ops.count > 0 ? peek_table(ops.items.rest()) : std::string_view();
}

PeekedList peek_list(std::string_view params, std::string_view field) {
  Reader in(params);
  uint32_t count = 0;
  return {seek_field(in, field) && in.array(&count) ? count : 0, in};
}

uint64_t peek_uint(std::string_view params, std::string_view field) {
  Reader in(params);
  uint64_t value = 0;
  return seek_field(in, field) && in.uint(&value) ? value : 0;
}

bool is_txn_batch(std::string_view params) { return peek_uint(params, model::kTxnBatchField) != 0; }

bool wants_stored(std::string_view params, bool has_table_uuid) {
  Reader in(params);
  bool stored = false;
  return seek_field(in, "stored") && !in.nil() ? in.boolean(&stored) && stored : has_table_uuid;
}

bool wants_stored(std::string_view params) {
  Reader in(params);
  return wants_stored(params, seek_field(in, "table_uuid") && !in.nil());
}

void decline_stored(std::string& params) {
  Reader in(params);
  uint32_t count = 0;
  if (!in.map(&count)) return;
  std::string start;
  Writer out(start);
  out.map(size_t{count} + 1);
  out.str("stored");
  out.boolean(false);
  params.replace(0, params.size() - in.rest().size(), start);
}

base::Duration peek_deadline(std::string_view params) {
  uint64_t ms = peek_uint(params, "deadline_ms");
  if (ms == 0) ms = model::kDeadlineDefaultMs;
  return std::chrono::milliseconds(std::min<uint64_t>(ms, model::kDeadlineMaxMs));
}

void replace_deadline(std::string& params, base::Duration deadline) {
  Reader in(params);
  if (!seek_field(in, "deadline_ms")) return;
  const size_t left = in.rest().size();
  if (uint64_t old = 0; !in.uint(&old) || old > UINT32_MAX) return;
  std::string value;
  Writer(value).uint(static_cast<uint64_t>(std::max<int64_t>(1, base::to_ms(deadline))));
  params.replace(params.size() - left, left - in.rest().size(), value);
}

}  // namespace cantle::wire
