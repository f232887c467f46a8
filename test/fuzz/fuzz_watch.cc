// Watch cursors and messages. A cursor is refused, or survives being written and read again.
#include "lib/client/watch/logic/cursor.h"
#include "lib/common/base/check.h"
#include "lib/common/wire/codec.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cantle;
  std::string bytes(reinterpret_cast<const char*>(data), size);
  (void)wire::decode<model::WatchRequest>(bytes);
  (void)wire::decode<model::WatchReply>(bytes);
  (void)proto::watch::parse_cursor(bytes);
  base::put_u32_be(bytes, base::crc32c(bytes));
  if (const auto cursor = proto::watch::parse_cursor(base::to_hex(bytes)))
    CHECK(proto::watch::parse_cursor(format_cursor(*cursor)) == *cursor);
  return 0;
}
