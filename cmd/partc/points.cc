#include "cmd/partc/points.h"

#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"

namespace cantle::partc {

base::Result<size_t> table_dimensions(Tool& tool, const CommonFlags& flags) {
  constexpr auto kPause = std::chrono::milliseconds(100);
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY(tool.client({.deadline = timeout}));
  auto& loop = tool.loop();
  const auto deadline = loop.refresh_now() + timeout;
  for (;;) {
    const auto map = tool.map(flags.table, deadline - loop.now() + kSlack);
    if (map) return model::dimensions((*map)->keyspace);
    const int status = daemon::exit_status(map.error());
    const bool temporary =
        status == daemon::kExitTemporary || status == daemon::kExitUnavailable || status == daemon::kExitUnknown;
    if (!temporary || loop.refresh_now() + kPause >= deadline) return base::fail(map.error());
    loop.run_for(kPause, [] { return false; });
  }
}

base::Result<size_t> add_point(Tool& tool, const CommonFlags& flags, std::span<std::string> keys) {
  if (!flags.point) return 0;
  const auto usage = [](const base::Error& e) {
    return e.code == base::Code::invalid ? base::Error(base::Code::usage, "--point: " + e.text) : e;
  };
  TRY_ASSIGN(const auto point, model::parse_point(*flags.point).transform_error(usage));
  TRY_ASSIGN(const size_t dimensions, table_dimensions(tool, flags));
  for (auto& key : keys) {
    TRY_ASSIGN(key, model::join_point_key(dimensions, point, key).transform_error(usage));
  }
  return dimensions;
}

std::vector<std::string> KeyColumns::header(std::vector<std::string> rest) const {
  if (dimensions != 0) rest.emplace(rest.begin(), "point");
  rest.emplace(rest.begin(), "key");
  return rest;
}

std::vector<daemon::Cell> KeyColumns::row(std::string_view key, std::vector<daemon::Cell> rest) const {
  const auto [point, name] = model::split_point_key(dimensions, key);
  std::vector<daemon::Cell> cells;
  cells.reserve(rest.size() + 2);
  cells.emplace_back(daemon::Bytes{std::string(name)});
  if (dimensions != 0 && format == daemon::Format::json)
    cells.emplace_back(daemon::JsonValue{std::string("[").append(model::format_point(point)).append("]")});
  else if (dimensions != 0)
    cells.emplace_back(model::format_point(point));
  for (auto& cell : rest) cells.push_back(std::move(cell));
  return cells;
}

KeyColumns::Members KeyColumns::object(std::string_view key, Members rest) const {
  const auto names = header({});
  const auto cells = row(key, {});
  for (size_t i = names.size(); i-- > 0;) rest.emplace(rest.begin(), names[i], cells[i]);
  return rest;
}

std::string KeyColumns::describe(std::string_view key) const {
  return dimensions != 0 ? model::describe_point_key(key) : base::escape(key);
}

}  // namespace cantle::partc
