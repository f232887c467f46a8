#include "lib/client/txn/logic/read_stamp.h"

#include "lib/client/scan/logic/token.h"
#include "lib/common/model/space/point.h"

namespace cantle::client {

namespace {

constexpr char kReadStampTag = 'S', kRetryTokenTag = 'R';

TokenWriter write_contention(char tag, const Contention& c) {
  return TokenWriter(tag)
      .number(c.conflicts)
      .number(c.first_conflict_ms)
      .number(c.last_conflict_ms)
      .number(c.last_run_ms)
      .number(c.run_id);
}

Contention read_contention(TokenReader& in) {
  return {in.number(), in.number(), in.number(), in.number(), in.number()};
}

}  // namespace

model::TxnOp check_of_read(const std::string& table, const std::string& key, const model::TxnValue& state) {
  if (!state.found && state.stamp)
    return {.op = model::TxnOpKind::unchanged, .table = table, .key = key, .stamp = state.stamp};
  model::Expect expect;
  expect.absent = !state.found;
  if (state.found) expect.version = state.version;
  return {.op = model::TxnOpKind::check, .table = table, .key = key, .expect = expect};
}

std::string encode_read_stamp(const ReadStamp& stamp) {
  auto out = write_contention(kReadStampTag, stamp.contention);
  for (const auto& op : stamp.checks) {
    out.text(op.table).number(stamp.dimensions.at(op.table)).text(op.key).text(op.stamp.value_or(""));
    if (!op.stamp) out.text(op.expect.value_or(model::Expect{}).version.value_or(model::Version{}).view());
  }
  return out.finish();
}

base::Result<ReadStamp> decode_read_stamp(std::string_view bytes) {
  const auto bad = [] {
    return base::fail(base::Code::invalid, "invalid stamp; pass the stamp that a transaction returned");
  };
  TokenReader in(kReadStampTag, bytes);
  ReadStamp stamp{read_contention(in)};
  while (in.more()) {
    const auto table = in.text();
    const auto dimensions = stamp.dimensions[table] = in.number();
    const auto key = in.text();
    model::TxnValue state{.stamp = in.text()};
    state.found = state.stamp == "";
    const auto version = state.found ? model::Version::from_bytes(in.text()) : model::Version{};
    if (!version || !model::validate_table_name(table) || dimensions > model::kDimensionsMax ||
        stamp.checks.size() == model::kTxnOpsMax)
      return bad();
    state.version = *version;
    stamp.checks.push_back(check_of_read(table, key, state));
  }
  if (!in.valid() || stamp.checks.empty()) return bad();
  return stamp;
}

std::string encode_retry_token(const Contention& contention) {
  return write_contention(kRetryTokenTag, contention).finish();
}

base::Result<Contention> decode_retry_token(std::string_view bytes) {
  TokenReader in(kRetryTokenTag, bytes);
  const auto contention = read_contention(in);
  if (bytes.empty() || in.valid()) return contention;
  return base::fail(base::Code::invalid, "invalid retry token; pass the one that the failed transaction returned");
}

}  // namespace cantle::client
