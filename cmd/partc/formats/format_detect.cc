// Infers the format from the start of the input. File names play no part, so a file and a pipe give the same result.
#include <algorithm>
#include <cctype>
#include <vector>

#include "cmd/partc/formats/ambiguity.h"
#include "cmd/partc/formats/format.h"
#include "cmd/partc/formats/scan_row.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"

namespace cantle::client {
namespace {

constexpr size_t kSampleLines = 100;
constexpr size_t kSampleBytes = size_t{1} << 20;

// Looks past the bracket, so that TSV keys such as "{user}:1" and "[a,b]" are not taken for JSON.
std::optional<Format> json_format(std::string_view line, bool complete) {
  line = base::trim_blanks(line);
  const auto rest = base::trim_blanks(line.substr(1));
  if (line.front() == '[' && (rest.empty() || rest == "]" || rest.front() == '{')) return Format::json;
  if (line.front() != '{' || !(rest.empty() || rest == "}" || rest.front() == '"')) return std::nullopt;
  const bool continues = complete && (line.back() == '{' || line.back() == '[' || line.back() == ',');
  return continues ? Format::json : Format::jsonl;
}

// The start of the first JSON object, with the names of its members and the values of "type" only.
struct JsonOutline {
  std::string text;  // such as {"type":"Feature","id":,"geometry":}
  bool complete = false;
};

JsonOutline outline_of(const std::vector<std::string>& lines) {
  JsonOutline outline;
  auto& text = outline.text;
  size_t depth = 0;
  bool in_string = false, escaped = false, keep = true;
  for (const auto& line : lines)
    for (const char c : line) {
      if (in_string) {
        in_string = escaped || c != '"';
        escaped = !escaped && c == '\\';
        if (keep) text += c;
      } else if (c == '"') {
        in_string = true;
        keep = depth == 1 && (!text.ends_with(':') || text.ends_with(R"("type":)"));
        if (keep) text += c;
      } else if (c == '{' || (c == '[' && depth > 0)) {
        if (++depth == 1) text += c;
      } else if ((c == '}' || c == ']') && depth > 0 && --depth == 0) {
        return {text + c, true};
      } else if (depth == 1 && (c == ':' || c == ',')) {
        text += c;
      }
    }
  return outline;
}

// Recognizes the exports of other programs, unless the options say how to read the objects.
std::optional<Format> known_export(const std::vector<std::string>& lines, bool array, const ParserOptions& options) {
  const auto outline = outline_of(lines).text;
  const auto has = [&](std::string_view part) { return outline.contains(part); };
  const bool spatial = options.dimensions != 0, unnamed = options.key_field.empty();
  if (!options.records.empty()) return std::nullopt;
  if (!array && has(R"("type":"FeatureCollection")")) return Format::geojson;
  // With sorted members, the type of a long collection comes after the sample.
  const auto has_geometry = [](const std::string& line) { return line.contains(R"("geometry")"); };
  if (!array && outline.ends_with(R"("features":)") && (spatial || unnamed || std::ranges::any_of(lines, has_geometry)))
    return Format::geojson;
  const bool property_key = !options.key_field.contains('.') && !has('"' + options.key_field + "\":");
  if (has(R"("type":"Feature")") && (unnamed || property_key || (spatial && options.point_fields.empty())))
    return Format::geojson;
  if (!unnamed) return std::nullopt;
  if (!array && has(R"("header":)") && (has(R"("kvs":)") || outline == R"({"header":})")) return Format::etcd;
  if (array && has(R"("key":)") && has(R"("flags":)") && has(R"("value":)") &&
      std::count(outline.begin(), outline.end(), ':') == 3 + has(R"("namespace":)") + has(R"("partition":)"))
    return Format::consul;
  return std::nullopt;
}

// "Package: bash", but not "user: 1<TAB>value".
bool is_deb822_field(std::string_view line) {
  const size_t end = line.find_first_of(": \t,;|\"");
  return end != 0 && end != std::string_view::npos && line[end] == ':' &&
         (end + 1 == line.size() || (line[end + 1] == ' ' && !line.contains('\t')));
}

class DetectingParser final : public Parser {
 public:
  DetectingParser(const ParserOptions& options, Sink sink) : Parser({}, options), target_(std::move(sink)) {}

  void feed(std::string_view bytes) override {
    while (!inner_ && !error() && !bytes.empty()) {
      const size_t n =
          std::min(std::min(bytes.find_first_of("\r\n"), bytes.size() - 1) + 1, kSampleBytes - sample_.size());
      const auto part = bytes.substr(0, n);
      bytes.remove_prefix(n);
      sample_ += part;
      Parser::feed(part);
      if (!inner_ && sample_.size() == kSampleBytes) Parser::finish();
    }
    if (inner_) inner_->feed(bytes);
  }
  void finish() override {
    if (!inner_) Parser::finish();
    if (inner_) inner_->finish();
  }
  const std::optional<base::Error>& error() const override { return inner_ ? inner_->error() : Parser::error(); }

 private:
  // The first line decides, unless it is a comment or starts a JSON object that continues.
  void line(std::string_view text, std::string_view ending) override {
    if (inner_ || base::trim_blanks(text).empty()) return;
    lines_.emplace_back(text);
    if (lines_.size() == 1) {
      first_line_ = line_number();
      if (options().key_field.empty() && options().delimiter == 0 && parse_scan_row(text, options().dimensions != 0))
        return choose(Format::tsv);
      if (!has_row_options()) json_ = json_format(text, !ending.empty());
    }
    const bool decided = json_ ? json_ == Format::jsonl || outline_of(lines_).complete : !text.starts_with('#');
    if (decided || lines_.size() == kSampleLines) end();
  }

  void end() override {
    if (inner_) return;
    const bool pairs = options().key_field.empty();
    if (json_) {
      const bool array = base::trim_blanks(lines_.front()).starts_with('[');
      return choose(known_export(lines_, array, options()).value_or(*json_));
    }
    if (lines_.empty()) return choose(!pairs || has_row_options() ? Format::csv : Format::tsv);
    if (!has_row_options() && is_deb822_field(lines_.back())) return choose(Format::deb822);
    const bool tabs = options().delimiter == 0 ? lines_.front().contains('\t') : options().delimiter == '\t';
    const bool for_json = !options().records.empty() || (pairs && !options().value_field.empty());
    if (lines_.front().contains('\0') && options().encoding.empty() && (for_json || (pairs && !tabs)))
      return stop(first_line_, kHasNul);
    if (for_json || (pairs && !tabs && lines_.front().starts_with('[')))
      return stop(first_line_, "cannot infer the format from " + base::excerpt(lines_.front()) +
                                   "; use --format, --key-field, or --skip-lines if it is a title");
    choose(pairs && tabs ? Format::tsv : Format::csv);
  }

  bool has_row_options() const { return options().delimiter != 0 || options().header || options().escapes; }

  void choose(Format format) {
    auto parser = make_parser(format, options(), std::move(target_));
    if (!parser) return stop(first_line_, parser.error().text, parser.error().code);
    inner_ = std::move(*parser);
    inner_->feed(sample_);
  }

  Sink target_;
  std::string sample_;
  std::vector<std::string> lines_;  // the non-blank lines of the sample
  uint64_t first_line_ = 1;
  std::optional<Format> json_;  // by the first line; the first object may show a more specific format
  std::unique_ptr<Parser> inner_;
};

}  // namespace

std::unique_ptr<Parser> detail::detecting_parser(const ParserOptions& options, Sink sink) {
  return std::make_unique<DetectingParser>(options, std::move(sink));
}

}  // namespace cantle::client
