#include "cmd/partc/txn.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "cmd/partc/redis/load_guard.h"
#include "lib/client/json/txn_json.h"
#include "lib/client/transport/connections.h"
#include "lib/client/txn/execute.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/large_txn.h"

namespace cantle::partc {

namespace {

constexpr size_t kTxnInputMax = 2 * model::kLargeTxnBytesMax;

base::Result<client::TxnInput> read_txn(const std::string& path, bool keep_space) {
  auto text = daemon::read_text(path, kTxnInputMax);
  // Exit status 3 is for a missing table.
  if (!text && text.error().code == base::Code::not_found) text.error().code = base::Code::io_error;
  if (!text) return base::fail(text.error());
  auto input = client::parse_large_txn_json(*text, "start each JSON object on a new line, or write a JSON array",
                                            keep_space ? client::ArraySpace::keep : client::ArraySpace::drop);
  if (!input) return base::fail(std::move(input).error().wrap(daemon::input_name(path)));
  return input;
}

void print_txn_reads(daemon::Format format, const client::TxnInput& input, const client::TxnOutcome& outcome) {
  const bool spatial = std::ranges::any_of(input.dimensions, [](const auto& table) { return table.second > 0; }) ||
                       std::ranges::any_of(outcome.scans, [](const auto& result) { return result.dimensions > 0; });
  const bool lengths = std::ranges::any_of(input.ops, [](const auto& op) { return op.head.has_value(); });
  std::vector<std::string> columns{"key", "table", "value", "version"};
  if (spatial) columns.emplace(columns.begin() + 1, "point");
  if (lengths) columns.emplace_back("length");
  daemon::Printer out(format, std::move(columns));
  const auto print = [&](const std::string& table, const auto& key, const model::TxnValue& state, bool has_value) {
    const auto cell = [](bool known, const daemon::Cell& value) { return known ? value : daemon::Missing{}; };
    std::vector<daemon::Cell> row{daemon::Bytes{std::string(key.name)}};
    if (spatial) row.push_back(cell(!key.point.empty(), model::format_point(key.point)));
    row.emplace_back(table);
    row.push_back(cell(has_value, daemon::Bytes{state.value}));
    row.push_back(cell(state.found, to_string(state.version)));
    if (lengths) row.push_back(cell(has_value, state.length.value_or(state.value.size())));
    out.row(std::move(row));
  };
  size_t next = 0;
  for (const auto& op : input.ops) {
    if (op.op != model::TxnOpKind::get) continue;
    const auto& state = outcome.reply.values.at(next++);
    print(op.table, model::split_point_key(input.dimensions.at(op.table), op.key), state, state.found);
  }
  for (size_t i = 0; i < outcome.scans.size(); ++i)
    for (const auto& record : outcome.scans[i].page.records)
      print(input.scans[i].table, model::split_point_key(outcome.scans[i].dimensions, record.key),
            {true, record.value, record.version}, !input.scans[i].keys_only);
}

}  // namespace

base::Result<int> run_txn(Tool& tool, const TxnFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  const auto txn = std::make_shared<client::TxnInput>();
  auto& input = *txn;
  TRY_ASSIGN(input, read_txn(flags.file, flags.keep_space));
  const auto format = tool.flags().format;
  if (input.wants_stamp && format != daemon::Format::json)
    return base::fail(base::Code::usage, "the operation stamp needs --json");
  tool.loop().refresh_now();  // the input may have been slow
  TRY_ASSIGN(auto* connection, tool.client({.deadline = timeout}));
  if (flags.stored) connection->connections().allow_stored_reads();
  for (const auto& op : input.ops)
    if (model::is_write(op.op)) TRY(refuse_tree_record({*connection, op.table, timeout}, op.key, op.value));
  std::optional<base::Result<client::TxnOutcome>> answer;
  client::execute_shared_txn(*connection, txn, {.timeout = timeout, .timeout_is_default = !flags.has_timeout},
                             [&](auto result) { answer = std::move(result); });
  while (!answer) tool.loop().run_for(kSlack, [&] { return answer.has_value(); });  // each request has a deadline
  TRY_ASSIGN(const auto outcome, std::move(*answer));
  if (format == daemon::Format::json)
    daemon::print_line(client::txn_outcome_json(input, outcome));
  else if (outcome.reply.results_lost == true &&
           std::ranges::count(input.ops, model::TxnOpKind::get, &model::TxnOp::op) > 0)
    warn("warning: the transaction committed, but the response with the values of its gets was lost");
  else if (outcome.reply.committed && !(outcome.reply.values.empty() && outcome.scans.empty()))
    print_txn_reads(format, input, outcome);
  if (!outcome.reply.committed) return base::fail(client::failed_check_error(input, outcome.reply));
  return daemon::kExitDone;
}

}  // namespace cantle::partc
