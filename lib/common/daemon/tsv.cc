#include "lib/common/daemon/tsv.h"

#include <algorithm>

#include "lib/common/base/text.h"

namespace cantle::daemon {

static bool is_signed_number(std::string_view text) {
  if (text.starts_with('-') || text.starts_with('+')) text.remove_prefix(1);
  const size_t end = text.find_first_not_of("0123456789.");
  if (end == std::string_view::npos) return true;
  if (end == 0 || (text[end] != 'e' && text[end] != 'E')) return false;
  text.remove_prefix(end + 1);
  if (text.starts_with('-') || text.starts_with('+')) text.remove_prefix(1);
  return text.find_first_not_of("0123456789") == std::string_view::npos;
}

bool starts_formula(std::string_view text) {
  constexpr size_t kNumbersBytesMax = 256;  // holds any point, and keeps a scan of every position linear
  constexpr std::string_view kSigns[] = {"=", "+", "-", "@", "\uff1d", "\uff0b", "\uff0d", "\uff20"};
  if (std::ranges::none_of(kSigns, [&](auto sign) { return text.starts_with(sign); })) return false;
  return text.size() > kNumbersBytesMax || !std::ranges::all_of(base::split(text, ','), is_signed_number);
}

std::string escape_tsv(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  if (text.starts_with("\ufeff")) out += '\\';  // readers drop a byte order mark at the start of a file
  bool cell_start = true;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    const char letter = c == '\t' ? 't' : c == '\n' ? 'n' : c == '\r' ? 'r' : c;
    if (letter != c || c == '\\' || (cell_start && starts_formula(text.substr(i)))) out += '\\';
    out += letter;
    // A spreadsheet may also split at commas and semicolons, and it skips spaces and quotes.
    cell_start = c == ',' || c == ';' || (cell_start && (c == ' ' || c == '"'));
  }
  return out;
}

}  // namespace cantle::daemon
