#include "cmd/partd/wire/pipe_block.h"

#include "lib/common/base/check.h"
#include "lib/common/wire/block.h"
#include "lib/common/wire/codec.h"

namespace cantle::wire {

using base::Code;

namespace {

constexpr size_t kAround = 512;  // what a message has besides its block and its route, encoded
constexpr size_t kHopSize = 64;

bool is_block(const model::PipeBlock& message, const auto& field) {
  return static_cast<const void*>(&field) == &message.block;
}

// model::PipeBlock, read without copying its block.
struct Fields {
  model::PipeBlock message;
  std::string_view block;
  template <class Visitor>
  void each_field(Visitor&& visitor) {
    message.each_field([&](const char* name, auto& field) {
      if (is_block(message, field))
        visitor(name, block);
      else
        visitor(name, field);
    });
  }
};

// `block` is the last field, so `following` more bytes of it can be sent after the result.
std::string encode_around(const model::PipeBlock& message, std::string_view header, std::string_view payload,
                          size_t following) {
  CHECK(message.block.empty());
  std::string out;
  out.reserve(kAround + message.envelope.table.size() + message.route.size() * kHopSize + header.size() +
              payload.size());
  Writer w(out);
  size_t count = 0;
  message.each_field([&](const char*, const auto&) { ++count; });
  w.map(count);
  message.each_field([&](const char* name, const auto& field) {
    w.str(name);
    if (!is_block(message, field)) return put(w, field);
    w.bin_head(header.size() + payload.size() + following);
    w.raw(header);
    w.raw(payload);
  });
  return out;
}

}  // namespace

std::string encode_pipe_block(const model::PipeBlock& message, std::string_view header, std::string_view payload) {
  return encode_around(message, header, payload, 0);
}

std::string encode_pipe_block_head(const model::PipeBlock& message, const model::BlockHeader& header) {
  char bytes[kBlockHeaderSize];
  encode_header(header, bytes);
  return encode_around(message, {bytes, sizeof bytes}, {}, header.length);
}

base::Result<PipeBlockView> decode_pipe_block(std::string_view params) {
  TRY_ASSIGN(auto fields, decode<Fields>(params));
  auto header = decode_header(fields.block);
  if (!header) return base::fail(std::move(header).error().wrap("field block"));
  if (!model::is_log_block(header->kind)) return base::fail(Code::malformed, "field block: not a log block");
  const auto payload = fields.block.substr(kBlockHeaderSize);
  if (payload.size() != header->length)
    return base::fail(Code::malformed, "field block: payload has " + std::to_string(payload.size()) +
                                           " bytes, but the header specifies " + std::to_string(header->length));
  return PipeBlockView{std::move(fields.message), *header, fields.block, payload};
}

}  // namespace cantle::wire
