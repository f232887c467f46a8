// Data from Redis: RDB files, append-only files and their manifests, DUMP payloads, parts, HyperLogLog strings and
// replies. Each decoder gets every input.
#include <cstdint>

#include "cmd/respgate/data/hyperloglog.h"
#include "cmd/respgate/rdb/aof.h"
#include "cmd/respgate/rdb/file_reader.h"
#include "cmd/respgate/rdb/payload.h"
#include "cmd/respgate/transfer/reply_reader.h"
#include "lib/common/base/check.h"

namespace {

using namespace cantle;
using namespace cantle::respgate;

rdb::ItemSink into_part(std::string& part) {
  return [&part](const rdb::Item& item) {
    const auto before = part.size();
    rdb::put_item(part, item);
    CHECK(part.size() - before <= rdb::bytes_of(item));
    return base::ok();
  };
}

// A decoded value survives DUMP and RESTORE, unless it has repeated groups or consumers, which RESTORE refuses.
void check_round_trip(const std::string& part) {
  rdb::Encoder encoder;
  rdb::Digest before, after;
  bool has_groups = false;
  CHECK(rdb::read_part(part, [&](const rdb::Item& item) {
    if (std::holds_alternative<rdb::ExpiringField>(item)) encoder.expect_field_ttls();
    return base::ok();
  }));
  const auto encoded = rdb::read_part(part, [&](const rdb::Item& item) {
    has_groups = has_groups || std::holds_alternative<Stream::Group>(item);
    before.add(item);
    return encoder.add(item);
  });
  const auto decoded = read_payload(dump_payload(encoder), [&](const rdb::Item& item) {
    after.add(item);
    return base::ok();
  });
  CHECK(encoded && (has_groups || (decoded && before == after)));
}

std::string read_commands(rdb::Input& in) {
  rdb::CommandReader log(in);
  for (std::string all;;) {
    const auto command = log.next();
    if (!command) return all + command.error().text;
    CHECK(log.complete_bytes() <= in.offset());
    if (!*command) return all + std::to_string(log.complete_bytes());
    CHECK(!(*command)->empty());
    for (const auto& arg : **command) rdb::put_text(all, arg);
  }
}

std::string read_file(std::string_view input, size_t piece) {
  rdb::FileReader file([&] {
    std::string bytes(input.substr(0, piece));
    input.remove_prefix(bytes.size());
    return bytes;
  });
  if (rdb::at_commands(file.input())) return read_commands(file.input());
  for (std::string all;;) {
    const auto more = file.next();
    if (!more || !*more) return all + (more ? read_commands(file.input()) : more.error().text);
    std::string part;
    if (const auto status = file.read_value(into_part(part)); !status) return all + status.error().text;
    if (!part.empty() && file.record().unsupported.empty()) check_round_trip(part);
    all += file.record().describe() + part;
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  CHECK(read_file(input, size) == read_file(input, size % 7 + 1));

  if (const auto names = rdb::parse_manifest(input))
    for (const auto& name : *names) CHECK(!name.empty() && !name.contains('/'));

  std::string payload(input), part;
  rdb::put_little(payload, rdb::kRedisVersionMax, 2);
  rdb::put_little(payload, rdb::crc64(payload), 8);
  if (read_payload(payload, into_part(part))) check_round_trip(part);
  if (const auto codes = restore_functions(payload)) CHECK(restore_functions(dump_functions(*codes)) == codes);

  rdb::Encoder encoder;
  if (rdb::read_part(input, [&](const rdb::Item& item) { return encoder.add(item); })) encoder.finish();

  if (HyperLogLog sketch, copy; HyperLogLog::has_header(input) && sketch.merge(input))
    CHECK(copy.merge(sketch.encode()) && copy.count() == sketch.count());

  rdb::Input replies(input);
  transfer::read_reply(replies);
  return 0;
}
