#include "cmd/partc/txn.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "lib/client/await.h"
#include "lib/client/json/txn_json.h"
#include "lib/daemon/duration.h"
#include "lib/daemon/text_input.h"
#include "lib/io/loop.h"

namespace cantle::partc {

namespace {

// JSON may need six characters for one byte.
constexpr size_t kTxnInputMax = 8 * model::kTxnBytesMax;

base::Result<client::TxnInput> read_txn(const std::string& path) {
  auto text = daemon::read_text(path, kTxnInputMax);
  // Exit status 3 is for a missing table.
  if (!text && text.error().code == base::Code::not_found) text.error().code = base::Code::io_error;
  if (!text) return base::fail(text.error());
  auto input = client::parse_txn_json(*text, "start each JSON object on a new line, or write a JSON array");
  if (!input) return base::fail(std::move(input).error().wrap(daemon::input_name(path)));
  return input;
}

void print_txn_gets(daemon::Format format, const client::TxnInput& input, const model::TxnReply& reply) {
  const bool spatial =
      std::any_of(input.dimensions.begin(), input.dimensions.end(), [](const auto& table) { return table.second > 0; });
  std::vector<std::string> columns{"key", "table", "value", "version"};
  if (spatial) columns.emplace(columns.begin() + 1, "point");
  daemon::Printer out(format, std::move(columns));
  size_t next = 0;
  for (const auto& op : input.ops) {
    if (op.op != model::TxnOpKind::get) continue;
    const auto& state = reply.values.at(next++);
    const auto key = model::split_point_key(input.dimensions.at(op.table), op.key);
    const auto cell = [](bool known, const daemon::Cell& value) { return known ? value : daemon::Missing{}; };
    std::vector<daemon::Cell> row{daemon::Bytes{std::string(key.name)}};
    if (spatial) row.push_back(cell(!key.point.empty(), model::format_point(key.point)));
    row.emplace_back(op.table);
    row.push_back(cell(state.found, daemon::Bytes{state.value}));
    row.push_back(cell(state.found, to_string(state.version)));
    out.row(std::move(row));
  }
}

}  // namespace

base::Result<int> run_txn(Tool& tool, const TxnFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto input, read_txn(flags.file));
  tool.loop().refresh_now();  // the input may have been slow
  TRY_ASSIGN(auto* connection, tool.client({.deadline = timeout}));
  auto reply = client::await<model::TxnReply>(tool.loop(), timeout + kSlack, [&](auto done) {
    connection->txn(input.ops, {.timeout = timeout, .dimensions = input.dimensions}, std::move(done));
  });
  if (!reply) return base::fail(reply.error());
  const auto format = tool.flags().format;
  if (format == daemon::Format::json)
    daemon::print_line(client::txn_result_json(input, *reply));
  else if (reply->committed && !reply->values.empty())
    print_txn_gets(format, input, *reply);
  if (!reply->committed) return base::fail(client::failed_check_error(input, *reply));
  return daemon::kExitDone;
}

}  // namespace cantle::partc
