#include "cmd/partc/formats/input_point.h"

#include <absl/strings/str_join.h>

#include <cctype>
#include <sstream>

#include "cmd/partc/formats/json_record.h"
#include "lib/client/json/json.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/model/space/point.h"

namespace cantle::client {
namespace {

using Numbers = std::vector<std::string>;

// Enough to reject a point with too many coordinates, even after a measure is dropped.
constexpr size_t kPointNumbersMax = model::kDimensionsMax + 2;

std::unexpected<base::Error> bad_point(std::string_view text, const std::string& problem) {
  return base::fail(base::Code::invalid, "point " + base::excerpt(text) + " " + problem);
}

std::string comma_separated(const Numbers& numbers) { return absl::StrJoin(numbers, ","); }

// A table with two dimensions has no place for the altitude of a geometry.
Numbers without_altitude(Numbers numbers, size_t dimensions) {
  if (dimensions == 2 && numbers.size() == 3) numbers.pop_back();
  return numbers;
}

base::Result<Numbers> array_numbers(std::string_view text) {
  TRY_ASSIGN(const auto elements, parse_json_array(text, 0, kPointNumbersMax));
  Numbers numbers;
  for (const auto& element : elements) {
    if (element.kind == JsonMember::Kind::nested || element.text.contains(','))
      return bad_point(text, "must be an array of numbers with decimal points");
    numbers.push_back(element.text);
  }
  return numbers;
}

base::Result<Numbers> geometry_numbers(std::string_view text) {
  TRY_ASSIGN(const auto members, parse_input_object(text));
  std::string type, coordinates;
  for (const auto& member : members) {
    if (member.name == "type") type = member.text;
    if (member.name == "coordinates") coordinates = member.json;
  }
  if (type.empty()) return bad_point(text, "is an object but no GeoJSON geometry; name its fields in --point-fields");
  if (type != "Point")
    return base::fail(base::Code::invalid, "the GeoJSON geometry is a " + base::excerpt(type) + ", not a Point");
  if (!coordinates.starts_with('[')) return bad_point(text, "has no array of coordinates");
  return array_numbers(coordinates);
}

// POINT (x y), with optional Z and M coordinates and the SRID prefix of PostGIS. A measure (M) is dropped.
base::Result<Numbers> wkt_numbers(std::string_view text) {
  const size_t open = text.find('(');
  std::string tag;
  for (const char c : text.substr(0, open))
    if (c != ' ') tag += static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  if (tag.starts_with("SRID=")) tag.erase(0, tag.find(';') + 1);
  if (!text.ends_with(')') || text.contains(',') ||
      (tag != "POINT" && tag != "POINTZ" && tag != "POINTM" && tag != "POINTZM"))
    return bad_point(text, "is not a WKT point, such as POINT (13.4 52.52)");
  std::istringstream words(std::string(text.substr(open + 1, text.size() - open - 2)));
  Numbers numbers;
  for (std::string word; numbers.size() < kPointNumbersMax && words >> word;) numbers.push_back(word);
  if (!numbers.empty() && (tag.ends_with('M') || numbers.size() == 4)) numbers.pop_back();
  return numbers;
}

base::Result<std::string> whole_point(std::string_view text, size_t dimensions) {
  if (text.starts_with('[')) return array_numbers(text).transform(comma_separated);
  if (dimensions > 1 && text.starts_with('(') && text.ends_with(')'))
    return std::string(text.substr(1, text.size() - 2));
  TRY_ASSIGN(auto numbers, text.starts_with('{') ? geometry_numbers(text) : wkt_numbers(text));
  return comma_separated(without_altitude(std::move(numbers), dimensions));
}

base::Result<std::string> with_decimal_point(std::string_view field, bool decimal_comma) {
  std::string text(base::trim_blanks(field));
  const size_t comma = text.find(',');
  if (comma == std::string::npos) return text;
  const auto refuse = [&](const char* problem) {
    return base::fail(base::Code::invalid, "coordinate " + base::excerpt(text) + " " + problem);
  };
  if (comma != text.rfind(',') || text.contains('.'))
    return refuse("has several separators; write it with one decimal point");
  if (!decimal_comma && may_separate_thousands(text, ','))
    return refuse("may have a decimal comma or a thousands separator; use --decimal-comma, or a decimal point");
  text[comma] = '.';
  return text;
}

}  // namespace

bool may_separate_thousands(std::string_view number, char separator) {
  const size_t at = number.find(separator), first_digit = number.find_first_of("0123456789");
  return at != std::string_view::npos && number.size() == at + 4 && first_digit < at && at - first_digit <= 3 &&
         number[first_digit] != '0';
}

base::Status DecimalSeparators::add(const std::vector<std::string_view>& coordinates) {
  for (const auto text : coordinates) {
    const bool comma = text.contains(','), point = text.contains('.');
    saw_comma_ = saw_comma_ || (comma && !point);
    saw_point_ = saw_point_ || (point && !comma);
  }
  for (const auto text : coordinates)
    if (saw_comma_ && may_separate_thousands(base::trim_blanks(text), '.'))
      return base::fail(base::Code::invalid, "coordinate " + base::excerpt(text) +
                                                 " may have a thousands separator, because the file has decimal "
                                                 "commas; remove it, or write a comma");
  return base::ok();
}

base::Result<std::string> input_point(const std::vector<std::string_view>& fields, size_t dimensions,
                                      bool decimal_comma) {
  if (fields.size() == 1) {
    const auto text = base::trim_blanks(fields.front());
    if (text.find_first_of("[{(") != std::string_view::npos) return whole_point(text, dimensions);
    if (dimensions > 1) return std::string(text);
  }
  Numbers numbers;
  for (const auto field : fields) {
    TRY_ASSIGN(numbers.emplace_back(), with_decimal_point(field, decimal_comma));
  }
  return comma_separated(numbers);
}

}  // namespace cantle::client
