// Positions on the Earth, and their encoding as the scores of a sorted set, as in Redis.
//
// A score interleaves 26 bits of each coordinate, so a cell of the grid at any level is one range of scores.
// Units: degrees and metres.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace cantle::respgate {

struct GeoPoint {
  double longitude = 0, latitude = 0;

  static GeoPoint from_score(double stored);  // the centre of its cell; any score gives a valid point
  bool valid() const;
  uint64_t score() const;
  std::string geohash() const;
  double distance_to(GeoPoint other) const;
};

// A circle, or a box whose width is measured at each point's latitude.
struct GeoArea {
  GeoPoint centre{};
  double half_width = 0, half_height = 0;  // both are the radius of a circle
  bool box = false;

  std::optional<double> distance_if_inside(GeoPoint point) const;
  // At most 16 disjoint ranges [begin, end) in ascending order, which include the score of every point inside.
  std::vector<std::pair<uint64_t, uint64_t>> score_ranges() const;
};

}  // namespace cantle::respgate
