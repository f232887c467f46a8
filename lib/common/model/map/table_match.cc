#include "lib/common/model/map/table_match.h"

#include <map>

#include "lib/common/base/printable.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/map/table_options.h"

namespace cantle::model {
namespace {

// One spelling for all the values that mean the same.
base::Result<std::string> canonical_value(const std::string& name, const std::string& value) {
  using Kind = OptionValues::Kind;
  const auto* row = find_option(name);
  const auto kind = row != nullptr ? row->values.kind : Kind::text;
  const auto valid = validate_option(name, value);
  if (kind == Kind::ttl || (kind == Kind::seconds && !valid))
    if (const auto ms = parse_ttl_option(value)) return std::to_string(*ms);
  TRY(valid);
  if (kind != Kind::number && kind != Kind::seconds) return with_current_redis_format(name, value);
  Metadata holder;
  holder.options[name] = value;
  return std::to_string(number_option(holder, name) * (kind == Kind::seconds ? 1000 : 1));
}

base::Status differs(const Metadata& table, const std::string& name, const std::string& has,
                     const std::string& wanted) {
  return base::fail(base::Code::exists, "table " + table.name + " already exists with " + name + "=" +
                                            base::printable(has) + ", not " + base::printable(wanted) +
                                            "; change it with zkctl table set, omit it, or use another name");
}

}  // namespace

base::Status check_same_settings(const Metadata& table, uint32_t replicas, const std::vector<std::string>& options) {
  if (replicas != 0 && replicas != table.replicas)
    return differs(table, "replicas", std::to_string(table.replicas), std::to_string(replicas));
  std::map<std::string, std::string> last;
  for (const auto& word : options) last[word.substr(0, word.find('='))] = word.substr(word.find('=') + 1);
  for (const auto& [name, value] : last) {
    TRY_ASSIGN(const auto wanted, canonical_value(name, value));
    const auto has = option(table, name);
    if (canonical_value(name, has).value_or(has) != wanted) return differs(table, name, has, value);
  }
  return base::ok();
}

}  // namespace cantle::model
