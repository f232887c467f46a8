// Requests of clients as they stand on the wire, decoded by hand without copying: the hot path of a partd.
// The fields are those of lib/model/messages/client_messages.h; unknown ones are ignored, unless they look like
// a condition that the method does not have.
//
// Errors: malformed for a wrong type, with the field's name; invalid for a value that no request may have;
// too_large over the limits of lib/model/record.h. Nothing is stored for a request that is refused here.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::wire {

// What every request has.
struct RequestCommon {
  std::string_view table;
  model::TxnSeq txnseq;
  model::Level level = model::Level::one;
  bool hop = true;
  uint32_t deadline_ms = 0;
  std::shared_ptr<const std::vector<std::string>> routing_keys;  // owns the keys after map_keys()
  bool has_level = false;  // false: the server replaces `level` with the table's default

  base::Duration deadline() const {
    const auto ms = deadline_ms == 0 ? model::kDeadlineDefaultMs : std::min(deadline_ms, model::kDeadlineMaxMs);
    return std::chrono::milliseconds(ms);
  }
};

struct GetView : RequestCommon {
  std::string_view key;
  uint64_t session = 0;  // 0: not said
  model::TableUuid table_uuid{};  // none: any table of that name
};
base::Result<GetView> decode_get(std::string_view params);

using model::ExpectView;
using model::WriteKind;
using model::WriteOp;

struct WriteRequest : RequestCommon {
  WriteKind kind = WriteKind::write;  // put, delete and batch are writes
  std::vector<WriteOp> ops;           // one of cas, append and incr; append: `value` is what is added
  std::vector<std::string_view> keys;
  std::optional<model::Version> version, after;
  ExpectView expect;                                            // cas
  int64_t by = 1;                                               // incr
  uint64_t client = 0, series = 0, series_low = 0, age_ms = 0;  // client 0: none
  uint64_t digest = 0;                                          // of the request, as its client computed it; 0: none
  size_t bytes = 0;                                             // encoded, at most
  std::string_view params;                                      // the whole, for passing on
  std::optional<uint64_t> ttl_ms;                               // absent: the table's default; 0: never expires
  model::TableUuid table_uuid;                                  // none: any table of that name
  bool keep_ttl = false, keep_value = false;                    // update and touch, which are of kind cas
  uint64_t writer = 0;                                          // batch: the closed fence that it names
  std::optional<uint64_t> before_ms;                            // push tables: assign no version at or after this time
};
base::Result<WriteRequest> decode_put(std::string_view params);
base::Result<WriteRequest> decode_delete(std::string_view params);
base::Result<WriteRequest> decode_batch(std::string_view params);
base::Result<WriteRequest> decode_cas(std::string_view params);
base::Result<WriteRequest> decode_append(std::string_view params);
base::Result<WriteRequest> decode_incr(std::string_view params);
base::Result<WriteRequest> decode_update(std::string_view params);
base::Result<WriteRequest> decode_touch(std::string_view params);
// stale_route: the request was made for another table of the same name.
base::Status check_table(const model::TableUuid& requested, const model::Metadata& map);
inline base::Status check_table(const WriteRequest& request, const model::Metadata& map) {
  return check_table(request.table_uuid, map);
}
// The same for a request whose decoded form does not keep the field `table_uuid`.
base::Status check_table_field(std::string_view params, const model::Metadata& map);
// The deletion of expired records, which partd submits to itself. `records` is a block payload with their routing keys,
// versions and expiry times.
std::string encode_expire(std::string_view table, std::string_view records);
base::Result<WriteRequest> decode_expire(std::string_view params);

// Replaces the user keys of a decoded request with routing keys; a second call does nothing. The encoded parameters
// keep the user keys, so a request that is decoded again must be mapped again.
void map_keys(const model::KeyMapping& mapping, WriteRequest& request);
void map_keys(const model::KeyMapping& mapping, GetView& request);

// The same request with other values of `hop` and `txnseq`.
std::string pass_on(std::string_view params, model::TxnSeq txnseq);

base::Status check_key(std::string_view key);

}  // namespace cantle::wire
