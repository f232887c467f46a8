// Geospatial commands. They work on sorted sets whose scores encode positions.
#include "cmd/respgate/data/geo.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <tuple>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

using GeoArgs = std::span<const std::string>;

base::Result<GeoPoint> geo_point_args(GeoArgs args) {
  GeoPoint point;
  TRY_ASSIGN(point.longitude, score_arg(args[0]));
  TRY_ASSIGN(point.latitude, score_arg(args[1]));
  if (point.valid()) return point;
  return refuse("invalid longitude,latitude pair " + std::to_string(point.longitude) + ',' +
                std::to_string(point.latitude));
}

// In metres.
base::Result<double> geo_unit_arg(std::string_view arg) {
  if (is_word(arg, "m")) return 1.0;
  if (is_word(arg, "km")) return 1000.0;
  if (is_word(arg, "ft")) return 0.3048;
  if (is_word(arg, "mi")) return 1609.34;
  return refuse("unsupported unit provided. please use M, KM, FT, MI");
}

std::optional<GeoPoint> geo_position(const SortedSet& places, const std::string& member) {
  const auto score = places.score(member);
  return score ? std::optional(GeoPoint::from_score(*score)) : std::nullopt;
}

Reply geo_distance_reply(double distance) {
  std::array<char, 32> text{};
  return Reply::bulk({text.data(), static_cast<size_t>(std::snprintf(text.data(), text.size(), "%.4f", distance))});
}

Reply geo_point_reply(GeoPoint point) {
  return Reply::array({{.kind = Reply::Kind::real, .text = format_long_double(point.longitude)},
                       {.kind = Reply::Kind::real, .text = format_long_double(point.latitude)}});
}

Outcome geoadd(const Call& call) {
  Args args{"zadd", call.key()};
  auto rest = std::span(call.args).subspan(2);
  bool nx = false, xx = false;
  for (; !rest.empty(); rest = rest.subspan(1)) {
    const auto option = lower(rest[0]);
    if (option != "nx" && option != "xx" && option != "ch") break;
    nx = nx || option == "nx";
    xx = xx || option == "xx";
    args.push_back(option);
  }
  if (rest.empty() || rest.size() % 3 != 0 || (nx && xx)) return syntax_error();
  for (; !rest.empty(); rest = rest.subspan(3)) {
    call.view.check_time();
    TRY_ASSIGN(const auto point, geo_point_args(rest));
    args.push_back(std::to_string(point.score()));
    args.push_back(rest[2]);
  }
  return run_handler({*find_command("zadd"), args, call.view, call.resp3});
}

Outcome geodist(const Call& call) {
  if (call.args.size() > 5) return syntax_error();
  TRY_ASSIGN(const auto unit, call.args.size() == 5 ? geo_unit_arg(call.args[4]) : 1.0);
  TRY_ASSIGN(const auto* places, call.view.open<SortedSet>(call.key()));
  const auto from = geo_position(*places, call.args[2]), to = geo_position(*places, call.args[3]);
  return from && to ? geo_distance_reply(from->distance_to(*to) / unit) : Reply::null();
}

// Also GEOHASH.
Outcome geopos(const Call& call) {
  TRY_ASSIGN(const auto* places, call.view.open<SortedSet>(call.key()));
  const auto members = std::span(call.args).subspan(2);
  auto out = Reply::array();
  for (size_t i = 0; i < members.size(); ++i) {
    call.view.check_time();
    places->prefetch(batch_at(members, i));
    const auto point = geo_position(*places, members[i]);
    if (call.command.name == "geopos")
      out.add(point ? geo_point_reply(*point) : Reply::null_array());
    else
      out.add(point ? Reply::bulk(point->geohash()) : Reply::null());
  }
  return out;
}

struct GeoQuery {
  GeoArea area{};
  double unit = 1;
  int order = 0;  // 1: nearest first; -1: farthest first
  size_t count = SIZE_MAX;
  bool any = false, with_distance = false, with_hash = false, with_point = false, store_distance = false;
  const std::string* destination = nullptr;

  bool has_details() const { return with_distance || with_hash || with_point; }
};

// Parses the arguments of GEOSEARCH, GEORADIUS and their variants.
class GeoQueryParser {
 public:
  GeoQueryParser(const Call& call, const SortedSet& places)
      : call_(call),
        places_(places),
        rest_(std::span(call.args).subspan(1)),
        is_search_(call.command.name.starts_with("geosearch")) {}

  base::Result<GeoQuery> parse() {
    if (call_.command.name == "geosearchstore") query_.destination = take(1).data();
    take(1);
    if (call_.command.name.starts_with("georadiusbymember")) {
      TRY(parse_member());
      // Redis ignores an invalid radius if the key is absent.
      if (auto parsed = parse_radius(); !parsed && !places_.empty()) return base::fail(parsed.error());
    } else if (!is_search_) {
      TRY(parse_point());
      TRY(parse_radius());
    }
    while (!rest_.empty()) TRY(parse_option(lower(take(1)[0])));
    TRY(check_combination());
    if (query_.count != SIZE_MAX && !query_.any && query_.order == 0) query_.order = 1;
    return query_;
  }

 private:
  GeoArgs take(size_t count) { return std::exchange(rest_, rest_.subspan(count)).first(count); }

  base::Status parse_option(const std::string& option) {
    const bool stores = call_.command.has(Command::write);
    if (option == "withdist") {
      query_.with_distance = true;
    } else if (option == "withhash") {
      query_.with_hash = true;
    } else if (option == "withcoord") {
      query_.with_point = true;
    } else if (option == "any") {
      query_.any = true;
    } else if (option == "asc" || option == "desc") {
      query_.order = option == "asc" ? 1 : -1;
    } else if (option == "count" && !rest_.empty()) {
      TRY_ASSIGN(const auto count, integer_arg(take(1)[0]));
      if (count <= 0) return refuse("COUNT must be > 0");
      query_.count = count;
    } else if (stores && is_search_ && option == "storedist") {
      query_.store_distance = true;
    } else if (stores && !is_search_ && (option == "store" || option == "storedist") && !rest_.empty()) {
      query_.store_distance = option == "storedist";
      query_.destination = take(1).data();
    } else {
      return is_search_ ? parse_area_option(option) : syntax_error();
    }
    return base::ok();
  }

  base::Status parse_area_option(const std::string& option) {
    auto& previous = option.starts_with("from") ? centre_option_ : shape_option_;
    if (!previous.empty() && previous != option) return syntax_error();
    previous = option;
    if (option == "frommember" && !rest_.empty()) return parse_member();
    if (option == "fromlonlat" && rest_.size() >= 2) return parse_point();
    if (option == "byradius" && rest_.size() >= 2) return parse_radius();
    if (option == "bybox" && rest_.size() >= 3) return parse_box();
    return syntax_error();
  }

  base::Status parse_member() {
    const auto point = geo_position(places_, take(1)[0]);
    if (!point && !places_.empty()) return refuse("could not decode requested zset member");
    query_.area.centre = point.value_or(GeoPoint{});
    return base::ok();
  }

  base::Status parse_point() {
    TRY_ASSIGN(query_.area.centre, geo_point_args(take(2)));
    return base::ok();
  }

  base::Status parse_radius() {
    const auto args = take(2);
    const auto radius = parse_double(args[0]);
    if (!radius) return refuse("need numeric radius");
    if (*radius < 0) return refuse("radius cannot be negative");
    TRY_ASSIGN(query_.unit, geo_unit_arg(args[1]));
    query_.area.half_width = query_.area.half_height = *radius * query_.unit;
    return base::ok();
  }

  base::Status parse_box() {
    const auto args = take(3);
    const auto width = parse_double(args[0]), height = parse_double(args[1]);
    if (!width || !height) return refuse(width ? "need numeric height" : "need numeric width");
    if (*width < 0 || *height < 0) return refuse("height or width cannot be negative");
    TRY_ASSIGN(query_.unit, geo_unit_arg(args[2]));
    query_.area = {query_.area.centre, *width * query_.unit / 2, *height * query_.unit / 2, true};
    return base::ok();
  }

  base::Status check_combination() const {
    if (query_.destination != nullptr && query_.has_details())
      return refuse(std::string(is_search_ ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS") +
                    " is not compatible with WITHDIST, WITHHASH and WITHCOORD options");
    if (is_search_ && centre_option_.empty())
      return refuse("exactly one of FROMMEMBER or FROMLONLAT can be specified for " + call_.args[0]);
    if (is_search_ && shape_option_.empty())
      return refuse("exactly one of BYRADIUS and BYBOX can be specified for " + call_.args[0]);
    if (query_.any && query_.count == SIZE_MAX) return refuse("the ANY argument requires COUNT argument");
    return base::ok();
  }

  const Call& call_;
  const SortedSet& places_;
  GeoArgs rest_;
  bool is_search_;
  std::string centre_option_, shape_option_;
  GeoQuery query_;
};

struct GeoMatch {
  double distance = 0, score = 0;
  std::string member{};

  size_t memory() const { return (2 * sizeof(GeoMatch)) + member.size(); }  // in a growing vector
};

// Keeps the best matches in a heap, so COUNT bounds the memory.
std::vector<GeoMatch> geo_matches(View& view, const SortedSet& places, const GeoQuery& query) {
  const auto precedes = [&](const GeoMatch& a, const GeoMatch& b) {
    if (query.order != 0 && a.distance != b.distance) return (a.distance < b.distance) == (query.order > 0);
    return std::tie(a.score, a.member) < std::tie(b.score, b.member);
  };
  std::vector<GeoMatch> matches;
  size_t bytes = 0;
  const auto consider = [&](std::string_view member, double score) {
    const auto distance = query.area.distance_if_inside(GeoPoint::from_score(score));
    if (!distance) return true;
    matches.push_back({*distance / query.unit, score, std::string(member)});
    bytes += matches.back().memory();
    std::ranges::push_heap(matches, precedes);
    if (matches.size() > query.count) {
      std::ranges::pop_heap(matches, precedes);
      bytes -= matches.back().memory();
      matches.pop_back();
    }
    if (bytes > kReplyBytesMax)
      view.exceed("the matches of a search are limited to 64 MiB; use COUNT or a smaller area");
    view.check_time();
    return !query.any || matches.size() < query.count;
  };
  const auto rank = [&](uint64_t score) { return places.count_below(static_cast<double>(score), false); };
  for (const auto& [low, high] : query.area.score_ranges()) {
    const auto begin = rank(low);
    if (!places.visit(begin, rank(high), Direction::forward, consider)) break;
  }
  for (auto end = matches.end(); end != matches.begin(); --end) {
    view.check_time();
    std::pop_heap(matches.begin(), end, precedes);
  }
  return matches;
}

Reply geo_match_reply(const GeoQuery& query, const GeoMatch& match) {
  if (!query.has_details()) return Reply::bulk(match.member);
  auto out = Reply::array({Reply::bulk(match.member)});
  if (query.with_distance) out.add(geo_distance_reply(match.distance));
  if (query.with_hash) out.add(Reply::integer(match.score));
  if (query.with_point) out.add(geo_point_reply(GeoPoint::from_score(match.score)));
  return out;
}

Outcome geosearch(const Call& call) {
  TRY_ASSIGN(const auto* places, call.view.open<SortedSet>(call.args[call.command.name == "geosearchstore" ? 2 : 1]));
  TRY_ASSIGN(const auto query, GeoQueryParser(call, *places).parse());
  auto out = Reply::array();
  SortedSet result;
  for (const auto& match : geo_matches(call.view, *places, query)) {
    call.view.check_time();
    if (query.destination != nullptr)
      result.set(match.member, query.store_distance ? match.distance : match.score);
    else if (!out.add(geo_match_reply(query, match)))
      break;
  }
  if (query.destination == nullptr) return out;
  return store_result({call.command, {call.args[0], *query.destination}, call.view}, std::move(result));
}

std::vector<size_t> georadius_destination(const Args& args) {
  std::vector<size_t> positions;
  for (size_t i = 5; i + 1 < args.size(); ++i)
    if (is_word(args[i], "store") || is_word(args[i], "storedist")) positions.assign(1, ++i);
  return positions;
}

}  // namespace

Commands geo_commands() {
  constexpr Command::Keys kRadiusKeys{1, 1, 1, 0, georadius_destination};
  return {
      {"geoadd", -5, kWrite, kOneKey, geoadd, WriteKind::adds, change_event('z', "zadd")},
      {"geodist", -4, kRead, kOneKey, geodist},
      {"geohash", -2, kRead, kOneKey, geopos},
      {"geopos", -2, kRead, kOneKey, geopos},
      {"georadius", -6, kWrite, kRadiusKeys, geosearch, WriteKind::adds, result_event('z', "georadiusstore")},
      {"georadius_ro", -6, kRead, kOneKey, geosearch},
      {"georadiusbymember", -5, kWrite, kRadiusKeys, geosearch, WriteKind::adds, result_event('z', "georadiusstore")},
      {"georadiusbymember_ro", -5, kRead, kOneKey, geosearch},
      {"geosearch", -7, kRead, kOneKey, geosearch},
      {"geosearchstore", -8, kWrite | Command::stores, kTwoKeys, geosearch, WriteKind::adds,
       result_event('z', "geosearchstore")},
  };
}

}  // namespace cantle::respgate
