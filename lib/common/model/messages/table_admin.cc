#include "lib/common/model/messages/table_admin.h"

#include <bit>

#include "lib/common/base/printable.h"
#include "lib/common/model/map/operation.h"
#include "lib/common/model/map/table_config.h"

namespace cantle::model {

base::Status check_request(const TableCreateRequest& request) {
  const auto invalid = [](std::string text) { return base::fail(base::Code::invalid, std::move(text)); };
  if (const auto name = validate_table_name(request.table); !name) return invalid(name.error().text);
  if (const auto keyspace = parse_keyspace(request.keyspace); !keyspace && !request.keyspace.empty())
    return invalid("keyspace " + base::excerpt(request.keyspace) + " " + keyspace.error().text);
  if (!request.replication.empty() && request.replication != "quorum" && request.replication != "push")
    return invalid("replication must be quorum or push, not " + base::excerpt(request.replication));
  if (request.buckets != 0 && request.keyspace != "hash") return invalid("buckets needs the keyspace hash");
  if (request.buckets != 0 && (!std::has_single_bit(request.buckets) || request.buckets > kPartitionsAtCreation))
    return invalid("buckets must be a power of two up to " + std::to_string(kPartitionsAtCreation) + ", not " +
                   std::to_string(request.buckets));
  if (request.replicas > kReplicasMax)
    return invalid("replicas must be at most " + std::to_string(kReplicasMax) + ", not " +
                   std::to_string(request.replicas));
  if (request.options.size() > kCreateOptionsMax)
    return invalid("too many table options (limit " + std::to_string(kCreateOptionsMax) + ")");
  for (const auto& option : request.options) {
    if (option.size() > kCreateOptionBytesMax)
      return invalid("table option " + base::excerpt(option) + " is too long (limit " +
                     std::to_string(kCreateOptionBytesMax) + " bytes)");
    if (!option.contains('=') || option.contains('\0'))
      return invalid("a table option must be NAME=VALUE, such as ttl=30m, not " + base::excerpt(option));
  }
  return base::ok();
}

}  // namespace cantle::model
