#include "cmd/respgate/protocol/reply.h"

#include <array>
#include <charconv>
#include <string_view>

namespace cantle::respgate {

namespace {

// Line ends in the text would let a client's data pass for another reply.
void put_line(std::string& out, char type, std::string_view text) {
  out += type;
  for (const char c : text) out += c == '\r' || c == '\n' ? ' ' : c;
  out += "\r\n";
}

template <class T>
void put_number_line(std::string& out, char type, T number) {
  std::array<char, 24> line{type};
  char* end = std::to_chars(line.data() + 1, line.data() + line.size() - 2, number).ptr;
  *end++ = '\r';
  *end++ = '\n';
  out.append(line.data(), static_cast<size_t>(end - line.data()));
}

void put_sized(std::string& out, char type, std::string_view text) {
  put_number_line(out, type, text.size());
  out.reserve(out.size() + text.size() + 2);
  out.append(text).append("\r\n");
}

}  // namespace

Reply Reply::array(std::initializer_list<Reply> elements, Kind as) {
  Reply out{.kind = as};
  for (const auto& element : elements) out.add(element);
  return out;
}

bool Reply::add(Reply item) {
  item_bytes += item.bytes();
  if (oversized()) return false;
  built_bytes += sizeof(Reply) + item.text.size();
  items.push_back(std::move(item));
  return true;
}

bool Reply::add_pair(Reply first, Reply second, bool resp3) {
  if (resp3) return add(array({std::move(first), std::move(second)}));
  return add(std::move(first)) && add(std::move(second));
}

void encode_reply(const Reply& reply, bool resp3, std::string& out) {
  using enum Reply::Kind;
  const std::string_view text = reply.text;
  switch (reply.kind) {
    case null: out += resp3 ? "_\r\n" : "$-1\r\n"; return;
    case null_array: out += resp3 ? "_\r\n" : "*-1\r\n"; return;
    case status: return put_line(out, '+', text);
    case error: return put_line(out, '-', text);
    case integer: return put_number_line(out, ':', reply.number);
    case boolean:
      return put_line(out, resp3 ? '#' : ':', (resp3 ? std::string_view("ft") : "01").substr(reply.number, 1));
    case bulk: return put_sized(out, '$', text);
    case real: return resp3 ? put_line(out, ',', text) : put_sized(out, '$', text);
    case big_number: return resp3 ? put_line(out, '(', text) : put_sized(out, '$', text);
    case verbatim: return resp3 ? put_sized(out, '=', text) : put_sized(out, '$', text.substr(4));
    case array: put_number_line(out, '*', reply.items.size()); break;
    case set: put_number_line(out, resp3 ? '~' : '*', reply.items.size()); break;
    case map: put_number_line(out, resp3 ? '%' : '*', reply.items.size() / (resp3 ? 2 : 1)); break;
    case push: put_number_line(out, resp3 ? '>' : '*', reply.items.size()); break;
    case sequence: break;
  }
  for (const auto& item : reply.items) encode_reply(item, resp3, out);
}

}  // namespace cantle::respgate
