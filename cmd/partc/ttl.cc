#include "cmd/partc/ttl.h"

#include "lib/common/io/loop.h"
#include "lib/common/model/expiry.h"

namespace cantle::partc {
namespace {

std::vector<std::string> with_expiry_columns(std::vector<std::string> columns, bool show_ttl) {
  columns.emplace_back("expires_ms");
  if (show_ttl) columns.emplace_back("ttl_ms");
  return columns;
}

}  // namespace

base::Result<std::optional<uint64_t>> parse_ttl_flag(const CommonFlags& flags) {
  if (!flags.ttl) return std::nullopt;
  const auto ms = model::parse_ttl(*flags.ttl);
  if (!ms) return base::fail(base::Code::usage, "--ttl: " + ms.error().text);
  return *ms;
}

RecordPrinter::RecordPrinter(Tool& tool, std::vector<std::string> columns, bool show_ttl)
    : tool_(tool),
      show_ttl_(show_ttl),
      plain_(tool.flags().format, columns, /*in_blocks=*/true),
      with_expiry_(tool.flags().format, with_expiry_columns(std::move(columns), show_ttl), /*in_blocks=*/true) {}

void RecordPrinter::row(std::vector<daemon::Cell> cells, std::optional<uint64_t> expires_ms) {
  if (!show_ttl_ && tool_.flags().format != daemon::Format::json) return plain_.row(std::move(cells));
  if (expires_ms) {
    cells.emplace_back(*expires_ms);
    if (show_ttl_) cells.emplace_back(*expires_ms - std::min(*expires_ms, tool_.loop().wall_ms()));
  } else {
    cells.insert(cells.end(), show_ttl_ ? 2 : 1, daemon::Missing{});
  }
  with_expiry_.row(std::move(cells));
}

}  // namespace cantle::partc
