#include "cmd/partc/top/layout.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "lib/common/base/bytes.h"

namespace cantle::partc {
namespace {

struct TopColumn {
  std::string_view heading;
  std::string_view sort{};  // the value of --sort that selects it
};
constexpr std::array<TopColumn, 10> kTopColumns{{{"partition"},
                                                 {"table"},
                                                 {"region"},
                                                 {"server"},
                                                 {"%", "requests"},
                                                 {"reads/s", "reads"},
                                                 {"writes/s", "writes"},
                                                 {"bytes/s", "bytes"},
                                                 {"mean_ms", "latency"},
                                                 {"keys"}}};
// Indexes of kTopColumns.
constexpr size_t kTableColumn = 1, kServerColumn = 3, kKeysColumn = 9;
constexpr std::array<size_t, 8> kOmissionOrder{kKeysColumn, 2, 7, kServerColumn, 8, 6, 5, 4};

constexpr size_t kColumnGap = 2;
constexpr size_t kShortenedWidthMin = 16;

using ColumnWidths = std::array<size_t, kTopColumns.size()>;  // 0: omitted

// Escaping everything else makes each byte one terminal column.
std::string as_ascii(std::string_view text) {
  std::string out;
  for (const char c : text) out += c >= ' ' && c <= '~' ? std::string(1, c) : base::escape({&c, 1});
  return out;
}

std::string shortened_to(std::string text, size_t width) {
  constexpr std::string_view kEllipsis = "...";
  if (text.size() <= width) return text;
  if (width <= kEllipsis.size()) return text.substr(0, width);
  return text.substr(0, width - kEllipsis.size()).append(kEllipsis);
}

void narrow_columns(ColumnWidths& widths, size_t width, std::string_view sort) {
  const auto excess = [&] {
    size_t total = 0;
    for (const size_t column : widths) total += column == 0 ? 0 : column + kColumnGap;
    return total - std::min(total, width + kColumnGap);
  };
  const auto shorten = [&](size_t& column) {
    if (column > kShortenedWidthMin) column -= std::min(excess(), column - kShortenedWidthMin);
  };
  shorten(widths[kKeysColumn]);
  for (const size_t column : kOmissionOrder) {
    if (excess() > 0 && (kTopColumns[column].sort.empty() || kTopColumns[column].sort != sort)) widths[column] = 0;
    shorten(widths[kServerColumn]);
    shorten(widths[kTableColumn]);
  }
}

// The headings and the first `count` rows.
std::vector<std::string> table_lines(const TopList& list, size_t count, size_t width) {
  std::vector<std::vector<std::string>> cells(count + 1);
  for (const auto& column : kTopColumns) cells[0].emplace_back(column.heading);
  for (size_t i = 0; i < count; i++)
    for (const auto& cell : list.rows[i]) cells[i + 1].push_back(as_ascii(cell.plain()));
  ColumnWidths widths{};
  for (const auto& row : cells)
    for (size_t i = 0; i < widths.size(); i++) widths[i] = std::max(widths[i], row[i].size());
  narrow_columns(widths, width, list.sort);

  std::vector<std::string> lines;
  for (const auto& row : cells) {
    std::string line;
    for (size_t i = 0; i < widths.size(); i++) {
      if (widths[i] == 0) continue;
      const auto text = shortened_to(row[i], widths[i]);
      const std::string padding(widths[i] - text.size(), ' ');
      line.append(list.rows.front()[i].numeric() ? padding + text : text + padding).append(kColumnGap, ' ');
    }
    lines.push_back(line.substr(0, line.find_last_not_of(' ') + 1));
  }
  return lines;
}

}  // namespace

std::string fit_list(const TopList& list, size_t width, size_t height) {
  constexpr size_t kHeadLines = 2;  // the summary and the headings
  const size_t body = height - std::min(height, kHeadLines);
  // Warnings take at most a quarter of the lines that rows could use.
  const size_t warnings = std::min(list.warnings.size(), std::max(body / 4, body - std::min(body, list.rows.size())));
  std::vector<std::string> lines;
  if (!list.rows.empty()) lines = table_lines(list, std::min(list.rows.size(), body - warnings), width);
  lines.insert(lines.begin(), list.summary);
  for (size_t i = 0; i < warnings; i++) lines.push_back(as_ascii(list.warnings[i]));
  lines.resize(std::min(lines.size(), height));
  std::string text;
  for (const auto& line : lines) text += shortened_to(line, width) + "\n";
  return text;
}

}  // namespace cantle::partc
