#include "cmd/respgate/transfer/reply_reader.h"

#include "cmd/respgate/protocol/parser.h"

namespace cantle::respgate::transfer {

namespace {

constexpr int kNestingMax = 8;
constexpr const char* kBadReply = "the reply is not valid RESP; check the port, and whether it needs rediss://";

Reply read_nested(rdb::Input& in, int depth) {
  const auto type = static_cast<char>(in.byte());
  in.require(std::string_view("+-:$*").contains(type) && depth <= kNestingMax, kBadReply);
  const auto line = read_line(in);
  if (type == '+' || type == '-') return type == '+' ? Reply::status(line) : Reply::error(line);
  const auto parsed = parse_integer(line);
  const auto number = parsed.value_or(0);
  in.require(parsed && (type == ':' || std::cmp_less_equal(number, kReplyBytesMax)), kBadReply);
  if (type == ':') return Reply::integer(number);
  if (number < 0) return Reply::null();
  if (type == '$') {
    auto bulk = Reply::bulk(std::string(in.bytes(number)));
    in.require(in.bytes(2) == "\r\n", kBadReply);
    return bulk;
  }
  auto array = Reply::array();
  for (auto left = number; left > 0 && in.ok(); --left)
    in.require(array.add(read_nested(in, depth + 1)), "the reply is too large");
  return array;
}

}  // namespace

std::string read_line(rdb::Input& in) {
  std::string line;
  for (auto c = in.byte(); in.ok() && c != '\n'; c = in.byte()) {
    line += static_cast<char>(c);
    in.require(line.size() <= kLineBytesMax, kBadReply);
  }
  if (line.ends_with('\r')) line.pop_back();
  return line;
}

Reply read_reply(rdb::Input& in) { return read_nested(in, 0); }

}  // namespace cantle::respgate::transfer
