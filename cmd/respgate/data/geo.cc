#include "cmd/respgate/data/geo.h"

#include <algorithm>
#include <cmath>
#include <numbers>
#include <set>

namespace cantle::respgate {

namespace {

constexpr int kGeoBits = 26;
constexpr double kGeoSteps = 1 << kGeoBits;
constexpr double kLongitudeMax = 180, kLatitudeMax = 85.05112878;
constexpr double kEarthRadius = 6372797.560856;
constexpr double kRadiansPerDegree = std::numbers::pi / 180;
constexpr double kGeoMargin = 1e-5;  // degrees; covers rounding errors
constexpr uint64_t kGeoCellsMax = 16;

// The upper limit itself has the index 2^26.
uint64_t grid_index(double degrees, double limit) {
  return static_cast<uint64_t>((std::clamp(degrees, -limit, limit) + limit) / (2 * limit) * kGeoSteps);
}

double grid_centre(uint64_t index, double limit) {
  const auto edge = [&](uint64_t at) { return (static_cast<double>(at) / kGeoSteps * (2 * limit)) - limit; };
  return std::min((edge(index) + edge(index + 1)) / 2, limit);
}

uint64_t grid_cell(uint64_t column, uint64_t row) {
  uint64_t bits = 0;
  for (int i = kGeoBits; i >= 0; --i) bits = bits << 2 | (column >> i & 1) << 1 | (row >> i & 1);
  return bits;
}

uint64_t even_bits(uint64_t bits) {
  uint64_t out = 0;
  for (int i = kGeoBits; i >= 0; --i) out = out << 1 | (bits >> (2 * i) & 1);
  return out;
}

// Inclusive grid indexes on one axis.
struct GridSpan {
  uint64_t first, last;

  GridSpan(double middle, double reach, double limit)
      : first(grid_index(middle - reach, limit)), last(grid_index(middle + reach, limit)) {}
  uint64_t cells(int shift) const { return (last >> shift) - (first >> shift) + 1; }
};

// The difference in longitude of two points at `latitude` that are `distance` apart.
double longitude_reach(double distance, double latitude) {
  const double half_angle = std::min(distance / kEarthRadius, std::numbers::pi) / 2;
  return 2 * std::asin(std::min(std::sin(half_angle) / std::cos(latitude * kRadiansPerDegree), 1.0)) /
         kRadiansPerDegree;
}

}  // namespace

GeoPoint GeoPoint::from_score(double stored) {
  const auto bits = static_cast<uint64_t>(std::clamp(stored, 0.0, 0x1p63));
  return {grid_centre(even_bits(bits >> 1), kLongitudeMax), grid_centre(even_bits(bits), kLatitudeMax)};
}

bool GeoPoint::valid() const { return std::abs(longitude) <= kLongitudeMax && std::abs(latitude) <= kLatitudeMax; }

uint64_t GeoPoint::score() const {
  return grid_cell(grid_index(longitude, kLongitudeMax), grid_index(latitude, kLatitudeMax));
}

std::string GeoPoint::geohash() const {
  const auto bits = grid_cell(grid_index(longitude, kLongitudeMax), grid_index(latitude, 90));
  std::string text;
  for (int shift = (2 * kGeoBits) - 5; shift >= 0; shift -= 5)
    text += "0123456789bcdefghjkmnpqrstuvwxyz"[bits >> shift & 31];
  return text + '0';  // Redis pads to 11 characters
}

// The haversine formula.
double GeoPoint::distance_to(GeoPoint other) const {
  const double from = latitude * kRadiansPerDegree, to = other.latitude * kRadiansPerDegree;
  const double east = std::sin(((other.longitude * kRadiansPerDegree) - (longitude * kRadiansPerDegree)) / 2);
  if (east == 0) return kEarthRadius * std::abs(to - from);
  const double north = std::sin((to - from) / 2);
  const double haversine = (north * north) + (std::cos(from) * std::cos(to) * east * east);
  return 2 * kEarthRadius * std::asin(std::sqrt(std::min(haversine, 1.0)));
}

std::optional<double> GeoArea::distance_if_inside(GeoPoint point) const {
  const GeoPoint corner{centre.longitude, point.latitude};
  if (box && (centre.distance_to(corner) > half_height || point.distance_to(corner) > half_width)) return std::nullopt;
  const double distance = centre.distance_to(point);
  if (!box && distance > half_width) return std::nullopt;
  return distance;
}

std::vector<std::pair<uint64_t, uint64_t>> GeoArea::score_ranges() const {
  const double north = (half_height / kEarthRadius / kRadiansPerDegree) + kGeoMargin;
  const double east =
      longitude_reach(half_width, std::min(std::abs(centre.latitude) + north, kLatitudeMax)) + kGeoMargin;
  const GridSpan rows(centre.latitude, north, kLatitudeMax);
  std::vector<GridSpan> columns{{centre.longitude, east, kLongitudeMax}};
  if (std::abs(centre.longitude) + east >= kLongitudeMax)  // the area crosses the antimeridian
    columns.emplace_back(centre.longitude - std::copysign(360, centre.longitude), east, kLongitudeMax);

  int shift = 0;
  while (rows.cells(shift) * (columns[0].cells(shift) + (columns.size() > 1 ? columns[1].cells(shift) : 0)) >
         kGeoCellsMax)
    ++shift;
  std::set<uint64_t> cells;
  for (const auto& part : columns)
    for (auto column = part.first >> shift; column <= part.last >> shift; ++column)
      for (auto row = rows.first >> shift; row <= rows.last >> shift; ++row) cells.insert(grid_cell(column, row));

  std::vector<std::pair<uint64_t, uint64_t>> ranges;
  for (const auto cell : cells) {
    if (!cells.contains(cell - 1)) ranges.emplace_back(cell << (2 * shift), 0);
    ranges.back().second = (cell + 1) << (2 * shift);
  }
  return ranges;
}

}  // namespace cantle::respgate
