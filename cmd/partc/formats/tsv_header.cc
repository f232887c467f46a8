#include "cmd/partc/formats/tsv_header.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <string_view>

#include "lib/common/base/text.h"

namespace cantle::client {
namespace {

using TwoCells = std::array<std::string_view, 2>;

TwoCells two_cells(std::string_view line) {
  const size_t tab = std::min(line.find('\t'), line.size());
  return {base::trim_blanks(line.substr(0, tab)), base::trim_blanks(line.substr(tab))};
}

bool has_digit(std::string_view text) { return text.find_first_of("0123456789") != std::string_view::npos; }
bool has_letter(std::string_view text) {
  return std::any_of(text.begin(), text.end(), [](unsigned char c) { return std::isalpha(c) != 0; });
}

// A number, amount, date or address, in any notation.
bool is_figure(std::string_view text) { return has_digit(text) && !has_letter(text); }

bool is_wording(std::string_view text) {
  const bool non_ascii = std::any_of(text.begin(), text.end(), [](unsigned char c) { return c >= 0x80; });
  return (has_letter(text) || non_ascii) && text.find_first_of("0123456789@{[:=/\\") == std::string_view::npos;
}

// Ends with a word that is common in headings: "name", "user_id", "Unit price".
bool is_common_heading(std::string_view text) {
  constexpr std::string_view kWords =
      " address age amount capital category city code comment count country currency data date definition description"
      " email field filename host id item key label language location meaning message name number option parameter"
      " path price product property quantity role score setting size sku source state status target term text time"
      " title token total translation type url user username val value version word ";
  std::string word(text.substr(text.find_last_of(" _-#") + 1));
  for (auto& c : word) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return !word.empty() && kWords.find(" " + word + " ") != std::string_view::npos;
}

// 0: starts in lower case; 1: capitalized; 2: all capitals.
int letter_case(std::string_view text) {
  if (text.empty() || std::isupper(static_cast<unsigned char>(text.front())) == 0) return 0;
  return std::any_of(text.begin(), text.end(), [](unsigned char c) { return std::islower(c) != 0; }) ? 1 : 2;
}

}  // namespace

bool starts_with_tsv_header(const std::vector<std::string>& lines) {
  if (lines.size() < 2 || std::count(lines.front().begin(), lines.front().end(), '\t') != 1) return false;
  const auto first = two_cells(lines.front());
  if (is_common_heading(first[0]) && is_common_heading(first[1])) return true;
  // Holds for nine in ten of the column's filled cells, of which there must be a few.
  const auto below = [&](size_t column, const auto& test) {
    size_t filled = 0, passed = 0;
    for (size_t i = 1; i < lines.size(); ++i) {
      const auto cell = two_cells(lines[i])[column];
      if (cell.empty() || cell == "NA" || cell == "NULL" || cell == "null") continue;
      ++filled;
      if (test(cell)) ++passed;
    }
    return filled >= 2 && 10 * passed >= 9 * filled;
  };
  const auto word_above_figures = [&](size_t c) { return has_letter(first[c]) && below(c, is_figure); };
  if (word_above_figures(1) || (word_above_figures(0) && !is_figure(first[1]))) return true;
  if (!is_wording(first[0]) || !is_wording(first[1])) return false;
  const auto no_wording = [](std::string_view cell) { return !is_wording(cell); };
  const auto other_case = [&](size_t c) {
    return below(c, [&](std::string_view cell) { return letter_case(cell) != letter_case(first[c]); });
  };
  return below(0, no_wording) || below(1, no_wording) || (other_case(0) && other_case(1));
}

}  // namespace cantle::client
