#include "cmd/respgate/rdb/payload.h"

#include <optional>

#include "cmd/respgate/rdb/decoder.h"

namespace cantle::respgate {

namespace {

constexpr size_t kPayloadFooterBytes = 10;
constexpr size_t kPayloadExpandedMax = size_t{64} << 20;
constexpr size_t kPayloadLibrariesMax = 100000;

std::string with_payload_footer(std::string payload, unsigned version = rdb::kWrittenVersion) {
  rdb::put_little(payload, version, 2);
  rdb::put_little(payload, rdb::crc64(payload), 8);
  return payload;
}

// Removes the footer and returns the version, if both are valid.
std::optional<unsigned> take_payload_footer(std::string_view& payload) {
  if (payload.size() < kPayloadFooterBytes) return std::nullopt;
  rdb::Input in(payload);
  payload = in.bytes(payload.size() - kPayloadFooterBytes);
  const auto version = in.little(2), checksum = in.checksum();
  if (!rdb::is_known_version(version) || in.little(8) != checksum) return std::nullopt;
  return static_cast<unsigned>(version);
}

auto payload_error(const std::string& text) { return base::fail(base::Code::invalid, "ERR " + text); }

}  // namespace

std::string dump_payload(rdb::Encoder& encoder) {
  encoder.finish();
  encoder.body.insert(0, static_cast<char>(encoder.type()) + encoder.head());
  const bool field_ttls = encoder.type() == rdb::Tag::redis_hash_ttls;
  return with_payload_footer(std::move(encoder.body), field_ttls ? rdb::kFieldTtlVersion : rdb::kWrittenVersion);
}

base::Status read_payload(std::string_view payload, const rdb::ItemSink& sink) {
  const auto version = take_payload_footer(payload);
  if (!version) return payload_error("DUMP payload version or checksum are wrong");
  rdb::Input in(payload);
  rdb::Decoder decoder(in, *version, kPayloadExpandedMax);
  decoder.value(rdb::Tag{in.byte()}, sink);
  if (!in.ok() && in.status().error().code == base::Code::too_large)
    return payload_error("the payload decompresses to more than 64 MiB; use respgate import");
  if (!in.ok() || !in.at_end()) return payload_error("Bad data format");
  if (!decoder.unsupported().empty()) return payload_error("Bad data format: " + decoder.unsupported());
  return base::ok();
}

std::string dump_functions(const std::vector<std::string>& codes) {
  std::string payload;
  for (const auto& code : codes) {
    rdb::put_tag(payload, rdb::Tag::function);
    rdb::put_text(payload, code);
  }
  return with_payload_footer(std::move(payload));
}

base::Result<std::vector<std::string>> restore_functions(std::string_view payload) {
  const auto version = take_payload_footer(payload);
  if (!version) return payload_error("DUMP payload version or checksum are wrong");
  rdb::Input in(payload);
  rdb::Decoder decoder(in, *version, kPayloadExpandedMax);
  std::vector<std::string> codes;
  while (!in.at_end()) {
    if (rdb::Tag{in.byte()} != rdb::Tag::function) return payload_error("given type is not a function");
    if (codes.size() == kPayloadLibrariesMax) return payload_error("the payload has more than 100000 libraries");
    codes.push_back(decoder.text());
  }
  if (!in.ok() || !decoder.unsupported().empty()) return payload_error("Failed loading library payload");
  return codes;
}

}  // namespace cantle::respgate
