// Box: the keys of a spatial table whose points lie within inclusive bounds.
//
// In key order a box is a series of runs with gaps between them. skip_gap() finds the next run without listing them
// (the BIGMIN and LITMAX search of Tropf and Herzog, 1981).
//
// Immutable, so any thread may use it.
#pragma once

#include <array>

#include "lib/common/model/interval.h"
#include "lib/common/model/space/point.h"

namespace cantle::model {

class Box {
 public:
  // Parses "5:15,47:55", one range per dimension of the table. A bound may be omitted or infinite.
  static base::Result<Box> parse(size_t dimensions, std::string_view text);

  Point low() const { return decode_point(dimensions_, low_code_); }
  Point high() const { return decode_point(dimensions_, high_code_); }
  bool contains(std::string_view key) const;
  // Moves the start of `keys` (in reverse: its end) to the nearest key in the box. False if `keys` holds none.
  bool skip_gap(Interval& keys, bool reverse) const;

 private:
  using Words = std::array<uint64_t, kDimensionsMax>;  // a Z-order code, most significant word first

  Box(const Point& low, const Point& high);
  Words words_of(std::string_view key) const;
  std::string code_of(const Words& z) const;
  bool holds(const Words& z) const;
  std::optional<Words> at_or_after(const Words& z, Words low, Words high) const;
  std::optional<std::string> first_from(const std::string& begin) const;
  std::optional<std::string> end_below(const std::string& end) const;

  size_t dimensions_;
  std::string low_code_, high_code_;
  Words low_, high_;
  std::array<Words, kDimensionsMax> masks_{};  // the bits of each dimension
};

// The text for Box::parse() and ScanRequest::box. Both corners have the same number of coordinates.
std::string format_box(std::span<const double> low, std::span<const double> high);

}  // namespace cantle::model
