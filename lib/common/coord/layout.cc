#include "lib/common/base/integer.h"
#include "lib/common/coord/layout.h"

namespace cantle::coord {

using base::Code;
using base::fail;

std::string distribution(model::Keyspace keyspace, std::string_view table) {
  return (keyspace == model::Keyspace::range ? "1_" : "0_") + std::string(table);
}

std::string table_directory(std::string_view table) { return distribution(model::Keyspace::range, table); }

base::Result<Distribution> parse_distribution(std::string_view name) {
  Distribution d;
  if (name.starts_with("1_"))
    d.keyspace = model::Keyspace::range;
  else if (name.starts_with("0_"))
    d.keyspace = model::Keyspace::hash;
  else
    return fail(Code::invalid, "invalid distribution name: " + std::string(name));
  d.table = name.substr(2);
  TRY(model::validate_table_name(d.table));
  return d;
}

base::Result<std::string> find_distribution(const std::vector<std::string>& names, std::string_view table) {
  for (const auto& name : names) {
    const auto parsed = parse_distribution(name);
    if (parsed && parsed->table == table) return name;
  }
  return fail(Code::no_such_table, "no table " + std::string(table));
}

std::vector<std::string> Layout::skeleton() const {
  return {root_, nodes(), active(), versions(), infos(), arrivals(), distributions(), tasks(), dropped()};
}

std::vector<std::string> Layout::table_skeleton(std::string_view d) const {
  return {table(d), nameprefixqueue(d), observed(d), bell(d), regions(d)};
}

base::Status validate_cluster_name(std::string_view name) {
  if (name == "zookeeper") return fail(Code::invalid, "the cluster name zookeeper is reserved; choose another");
  auto valid = model::validate_server_id(name);
  if (!valid)
    return fail(Code::invalid, "cluster name must match [a-z0-9][a-z0-9_.-]{0,62}, not \"" + std::string(name) + "\"");
  return base::ok();
}

base::Result<uint32_t> sequence_of(std::string_view path) {
  constexpr size_t kDigits = 10;
  const auto n = base::parse_integer<uint64_t>(path.size() < kDigits ? "" : path.substr(path.size() - kDigits));
  if (!n) return fail(Code::invalid, "no sequence number: " + std::string(path));
  // An exhausted counter repeats its maximum or turns negative, so these numbers are not unique.
  if (*n >= INT32_MAX || path.substr(0, path.size() - kDigits).ends_with("--"))
    return fail(Code::invalid, "ZooKeeper's sequence counter has overflowed at " + std::string(path));
  return static_cast<uint32_t>(*n);
}

}  // namespace cantle::coord
