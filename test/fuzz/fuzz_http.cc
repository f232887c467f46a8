// Input from HTTP clients: the request parser, the gateway's checks and its batch and transaction readers.
// The first byte chooses the size of the pieces in which the rest arrives.
#include <cstdint>

#include "cmd/httpgate/admission.h"
#include "cmd/httpgate/command.h"
#include "cmd/httpgate/json_lines.h"
#include "lib/client/json/json.h"
#include "lib/client/json/txn_json.h"
#include "lib/client/scan/logic/bound_cursor.h"
#include "lib/client/scan/logic/instant_cursor.h"
#include "lib/client/scan/logic/token.h"
#include "lib/common/base/check.h"
#include "lib/common/http/parser.h"

namespace {

using namespace cantle;
constexpr size_t kBodyMax = 1024;

void examine(const http::Request& request) {
  CHECK(request.body.size() <= kBodyMax && request.headers.size() <= http::kHeadersMax);
  CHECK(!httpgate::check_not_from_web_page(request, {}) || !request.header("origin"));
  CHECK(httpgate::bearer_token(request) || request.header("authorization"));
  if (const auto command = httpgate::parse_command(request); command && command->is_write())
    CHECK(command->sequence.has_value() == request.header("cantle-series").has_value());
  if (const auto txn = client::parse_txn_json(request.body, "")) {
    CHECK(txn->places.size() == txn->ops.size());
    CHECK(txn->ops.empty() || client::parse_json_object(client::txn_outcome_json(
                                  *txn, {.reply = {.failed = 0, .current = model::TxnValue()}})));
  }
  for (const size_t dimensions : {0, 2}) {
    if (const auto keys = httpgate::parse_keys(request.body, dimensions, 4)) CHECK(keys->size() <= 4);
    const auto batch = httpgate::parse_batch(request.body, dimensions, false).value_or(httpgate::Batch());
    for (const auto& op : batch.ops) {
      const auto line = httpgate::record_line({op.key, op.value, {}}, dimensions, false);
      const auto again = httpgate::parse_batch(line, dimensions, false);
      CHECK(again && again->ops.front().key == op.key && again->ops.front().value == op.value);
    }
  }
}

// Uses the input as a cursor, and as the contents of one that has a valid binding and checksum.
void examine_bound_cursor(std::string_view bytes) {
  model::ScanRequest scan;
  scan.begin = "b";
  scan.end = "c";
  const model::Interval keys{scan.begin, scan.end};
  for (const auto& token : {std::string(bytes), client::encode_page_token(scan, bytes)})
    if (const auto key = client::decode_page_token(scan, token)) CHECK(keys.contains(*key));
  (void)client::import_cursor(scan, bytes);
  model::Metadata map;
  for (const auto keyspace : {model::Keyspace::range, model::Keyspace::hash}) {
    map.keyspace = keyspace;
    const auto exported = client::export_cursor(map, scan, bytes);
    const auto cursor = client::import_cursor(scan, exported);
    CHECK(cursor && *cursor == client::unbound_cursor(exported));
    CHECK(model::decode_cursor(*cursor).has_value() == model::decode_cursor(bytes).has_value());
  }
  scan.cursor = bytes;
  if (const auto start = model::scan_start(scan)) CHECK(start->bound >= scan.begin);
}

// Adds the checksum, which the fuzzer would never find.
void examine_token(std::string token) {
  base::put_u32_be(token, client::token_checksum(token));
  if (const auto cursor = client::decode_instant_cursor(token))
    CHECK(client::decode_instant_cursor(client::encode_instant_cursor(*cursor)) == cursor);
  examine_bound_cursor(token);
  client::TxnBuilder txn;
  if (txn.add_unchanged(token) && model::check_txn(txn.ops)) CHECK(txn.origins.size() == txn.ops.size());
  CHECK(!txn.request_stamp(token) || txn.contention);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view all(reinterpret_cast<const char*>(data), size);
  examine_token(std::string(all));
  examine_bound_cursor(all);
  http::Parser parser(kBodyMax);
  std::string input;
  for (size_t at = 1; at < size && parser.state() != http::Parser::State::rejected; at += data[0] + 1) {
    input += all.substr(at, data[0] + 1);
    input.erase(0, parser.feed(input));
    while (parser.state() == http::Parser::State::complete) {
      examine(parser.take());
      input.erase(0, parser.feed(input));
    }
  }
  return 0;
}
