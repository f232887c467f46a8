#include "cmd/respgate/rdb/decoder.h"

#include <liblzf/lzf.h>

#include <algorithm>
#include <bit>
#include <cmath>

#include "cmd/respgate/protocol/numbers.h"

namespace cantle::respgate::rdb {

namespace {

constexpr size_t kLzfWindow = 8192, kLzfLiteralMax = 32;
constexpr const char* kBadLzf = "invalid compressed string";
constexpr const char* kMemberTtls = "set members with TTLs are not supported";

// Moves one LZF instruction to `block`, and returns the size of its output.
size_t copy_lzf_instruction(Input& in, std::string& block) {
  const size_t control = in.peek(), match = control >> 5;
  const auto bytes = in.bytes(match == 0 ? control + 2 : match == 7 ? 3 : 2);
  if (!in.ok()) return 0;
  block += bytes;
  return match == 0 ? control + 1 : match + 2 + (match == 7 ? static_cast<uint8_t>(bytes[1]) : 0);
}

std::string lzf_literals(std::string_view bytes) {
  std::string block;
  for (size_t at = 0; at < bytes.size(); at += kLzfLiteralMax) {
    const auto run = bytes.substr(at, kLzfLiteralMax);
    block.append(1, static_cast<char>(run.size() - 1)).append(run);
  }
  return block;
}

// A module type's ID is nine characters of 6 bits each and a 10-bit version.
std::string module_type_name(uint64_t id) {
  constexpr std::string_view kLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  std::string name;
  for (int shift = 58; shift >= 10; shift -= 6) name += kLetters[id >> shift & 63];
  return name;
}

}  // namespace

void Decoder::value(Tag tag, const ItemSink& sink, const HashTemplates& templates) {
  sink_ = &sink;
  if (version_ > kValkeyVersion && tag == Tag::valkey_path_hash) return skip_path_hash();
  if (version_ >= kValkeyVersion && tag > Tag::valkey_hash_ttls) return unknown("value", tag);
  const bool has_ttl_base = tag == Tag::redis_hash_ttls || tag == Tag::redis_hash_listpack_ttls ||
                            tag == Tag::set_ttls || tag == Tag::set_listpack_ttls;
  ttl_base_ = has_ttl_base ? in_.little(8) : 1;
  switch (tag) {
    case Tag::string: pieces([&](std::string_view piece) { emit(Chunk{std::string(piece)}); }); break;
    case Tag::list:
    case Tag::list_ziplists:
    case Tag::list_listpacks:
    case Tag::set:
    case Tag::zset:
    case Tag::zset_text_scores:
    case Tag::hash: repeat([&] { element(tag); }); break;
    case Tag::redis_hash_ttls:
    case Tag::redis_rc_hash_ttls: repeat([&] { version_ >= kValkeyVersion ? valkey_field() : redis_field(); }); break;
    case Tag::hash_zipmap: zipmap(); break;
    case Tag::list_ziplist: packed(Packing::ziplist, Tag::list); break;
    case Tag::zset_ziplist: packed(Packing::ziplist, Tag::zset); break;
    case Tag::hash_ziplist: packed(Packing::ziplist, Tag::hash); break;
    case Tag::set_listpack: packed(Packing::listpack, Tag::set); break;
    case Tag::zset_listpack: packed(Packing::listpack, Tag::zset); break;
    case Tag::hash_listpack: packed(Packing::listpack, Tag::hash); break;
    case Tag::redis_rc_hash_listpack_ttls:
    case Tag::redis_hash_listpack_ttls: packed(Packing::listpack, Tag::redis_hash_ttls); break;
    case Tag::hash_names_listpack:
    case Tag::hash_template_listpack:
    case Tag::hash_names_values:
    case Tag::hash_template_values: template_hash(tag, templates); break;
    case Tag::set_listpack_ttls: packed(Packing::listpack, Tag::set_ttls); break;
    case Tag::set_ttls: repeat([&] { expiring_member(); }); break;
    case Tag::intset: intset(); break;
    case Tag::stream_v1:
    case Tag::stream_v2:
    case Tag::stream_v3:
    case Tag::stream_v4:
    case Tag::stream_v5: stream(tag); break;
    case Tag::array: skip_array(); break;
    case Tag::bitmap: skip_bitmap(); break;
    case Tag::module_value: module_data(); break;
    default: unknown("value", tag);
  }
  if (!emitted_ && unsupported_.empty()) unsupported_ = "the collection is empty";
}

void Decoder::unknown(const char* kind, Tag tag) {
  auto problem = std::string("unknown ") + kind + " type " + std::to_string(static_cast<int>(tag));
  if (!is_known_version(version_))
    problem += " of RDB version " + std::to_string(version_) +
               "; this release reads the types of Redis 8.12 and Valkey 9.2, so remove newer ones on the source";
  in_.check(base::fail(base::Code::invalid, problem));
}

void Decoder::element(Tag tag) {
  switch (tag) {
    case Tag::list: return emit(ListElement{text()});
    case Tag::list_ziplists: return packed(Packing::ziplist, Tag::list);
    case Tag::list_listpacks: {
      const auto container = in_.length();
      in_.require(container == 1 || container == 2, "unknown list node type");
      return container == 1 ? emit(ListElement{text()}) : packed(Packing::listpack, Tag::list);
    }
    case Tag::set: return emit(SetMember{text()});
    case Tag::zset: return emit(ScoredMember{text(), checked_score(std::bit_cast<double>(in_.little(8)))});
    case Tag::zset_text_scores: {
      auto member = text();
      const auto size = in_.byte();
      const std::string digits(size == 255 ? "-inf" : size == 254 ? "inf" : size == 253 ? "nan" : in_.bytes(size));
      return emit(ScoredMember{std::move(member), parse_score(digits)});
    }
    default: emit(HashField{text(), text()});
  }
}

void Decoder::packed(Packing packing, Tag type) {
  const auto node = text();
  if (!unsupported_.empty()) return;
  for (PackedReader elements(packing, node, in_); elements.more();) {
    switch (type) {
      case Tag::list: emit(ListElement{elements.text()}); break;
      case Tag::set: emit(SetMember{elements.text()}); break;
      case Tag::set_ttls:
        emit(SetMember{elements.text()});
        if (elements.integer() != 0) unsupported_ = kMemberTtls;
        break;
      case Tag::zset: emit(ScoredMember{elements.text(), parse_score(elements.text())}); break;
      default: {
        HashField field{elements.text(), elements.text()};
        const int64_t at_ms = type == Tag::redis_hash_ttls ? elements.integer() : 0;
        emit_field(std::move(field), at_ms != 0 ? std::optional(at_ms) : std::nullopt);
      }
    }
  }
}

void Decoder::intset() {
  const auto node = text();
  if (!unsupported_.empty()) return;
  Input numbers(node);
  const auto width = numbers.little(4), count = numbers.little(4);
  if ((width != 2 && width != 4 && width != 8) || node.size() != 8 + width * count) return in_.fail("invalid intset");
  while (in_.ok() && !numbers.at_end()) emit(SetMember{std::to_string(numbers.signed_little(width))});
}

// The small hashes of Redis 2.4: a count, the fields and an end marker. Unused bytes can follow each value.
void Decoder::zipmap() {
  constexpr uint8_t kLarge = 254, kEnd = 255;
  const auto node = text();
  if (!unsupported_.empty()) return;
  Input map(node);
  const auto size = [&]() -> uint64_t {
    const auto first = map.byte();
    in_.require(first != kEnd, "invalid zipmap");
    return first == kLarge ? map.little(4) : first;
  };
  const auto announced = map.byte();
  uint64_t count = 0;
  for (; map.peek() != kEnd && map.ok(); ++count) {
    HashField field{std::string(map.bytes(size()))};
    const uint64_t used = size(), unused = map.byte();
    field.value = map.bytes(used + unused).substr(0, used);
    if (map.ok()) emit(field);
  }
  in_.require(map.ok() && map.offset() + 1 == node.size() && (announced == count || announced == kLarge),
              "invalid zipmap");
}

std::string Decoder::field_names() {
  ListpackWriter names;
  repeat([&] {
    names.add_text(text());
    if (!unsupported_.empty() || names.bytes() > kNodeBytesMax)
      in_.check(base::fail(base::Code::too_large, "the field names of a hash template exceed 64 MiB"));
  });
  return names.finish();
}

// A DUMP payload carries the field names, and a file refers to a template. The values follow in the same order, either
// as strings or as a listpack that starts with the template's ID.
void Decoder::template_hash(Tag tag, const HashTemplates& templates) {
  const auto names_of = [&](uint64_t id) {
    const auto found = templates.find(id);
    in_.require(found != templates.end(), "a hash refers to an unknown template");
    return found != templates.end() ? std::string_view(found->second) : std::string_view();
  };
  const bool carries_names = tag == Tag::hash_names_listpack || tag == Tag::hash_names_values;
  std::string carried;
  if (carries_names) {
    const auto form = in_.length();
    in_.require(form <= 1, "unknown form of a hash's field names");
    carried = form == 0 ? text() : field_names();
  }
  if (tag == Tag::hash_names_values || tag == Tag::hash_template_values) {
    for (PackedReader names(Packing::listpack, carries_names ? carried : names_of(in_.length()), in_); names.more();)
      emit(HashField{names.text(), text()});
    return;
  }
  const auto node = text();
  if (!unsupported_.empty()) return;
  PackedReader values(Packing::listpack, node, in_);
  const auto id = static_cast<uint64_t>(values.integer());
  for (PackedReader names(Packing::listpack, carries_names ? carried : names_of(id), in_); names.more();)
    emit(HashField{names.text(), values.text()});
  in_.require(!values.more(), "a hash has more values than field names");
}

void Decoder::expiring_member() {
  if (in_.length() != 0) unsupported_ = kMemberTtls;
  emit(SetMember{text()});
}

void Decoder::skip_bitmap() {
  in_.length();  // in bytes
  pieces([](std::string_view) {});
  unsupported_ = "compressed bitmaps are not supported";
}

void Decoder::skip_path_hash() {
  repeat([&] {
    text();  // the path
    repeat([&] {
      text();
      text();
    });
  });
  unsupported_ = "path hashes are not supported";
}

void Decoder::skip_array() {
  enum Element : uint8_t { string, integer, float64, short_string };
  auto left = in_.length();
  if (in_.length() != 0) in_.length();  // the position of ARINSERT
  for (; left > 0 && in_.ok(); --left) {
    in_.length();  // the index
    switch (in_.length()) {
      case integer:
      case float64: in_.bytes(8); break;
      case string:
      case short_string: text(); break;
      default: in_.fail("invalid array element");
    }
  }
  unsupported_ = "arrays are not supported";
}

void Decoder::module_data() {
  unsupported_ = "module type " + module_type_name(in_.length()) + " is not supported";
  skip_module_fields();
}

void Decoder::key_metadata() {
  unsupported_ = "module metadata is not supported";
  repeat([&] {
    in_.bytes(4);  // its class
    skip_module_fields();
  });
}

void Decoder::skip_module_fields() {
  enum Field : uint8_t { end, signed_integer, unsigned_integer, float32, float64, string };
  for (auto field = in_.length(); field != end && in_.ok(); field = in_.length()) {
    switch (field) {
      case signed_integer:
      case unsigned_integer: in_.length(); break;
      case float32: in_.bytes(4); break;
      case float64: in_.bytes(8); break;
      case string: pieces([](std::string_view) {}); break;
      default: in_.fail("invalid module data");
    }
  }
}

void Decoder::emit_field(HashField field, std::optional<int64_t> at_ms) {
  if (!at_ms) return emit(std::move(field));
  in_.require(*at_ms >= 0, "invalid expiry time of a hash field");
  emit(ExpiringField{std::move(field.member), std::move(field.value), std::max<int64_t>(*at_ms, 1)});
}

void Decoder::redis_field() {
  const uint64_t ttl = in_.length();
  int64_t at_ms = 0;
  if (ttl != 0 && __builtin_add_overflow(ttl_base_, ttl - 1, &at_ms)) at_ms = -1;
  emit_field({text(), text()}, ttl != 0 ? std::optional(at_ms) : std::nullopt);
}

void Decoder::valkey_field() {
  HashField field{text(), text()};
  const int64_t at_ms = in_.signed_little(8);
  emit_field(std::move(field), at_ms != -1 ? std::optional(at_ms) : std::nullopt);
}

double Decoder::checked_score(double score) {
  in_.require(!std::isnan(score), "invalid score");
  return score;
}

double Decoder::parse_score(const std::string& digits) { return checked_score(parse_double(digits).value_or(NAN)); }

void Decoder::repeat(const std::function<void()>& read_one) {
  for (auto left = in_.length(); left > 0 && in_.ok(); --left) read_one();
}

void Decoder::emit(const Item& item) {
  emitted_ = true;
  if (in_.ok() && unsupported_.empty()) in_.check((*sink_)(item));
}

std::string Decoder::text() {
  std::string all;
  pieces([&](std::string_view piece) {
    if (all.size() + piece.size() <= kNodeBytesMax) {
      all += piece;
    } else {
      unsupported_ = "an element exceeds " + std::to_string(kNodeBytesMax >> 20) + " MiB";
    }
  });
  return all;
}

void Decoder::pieces(const Pieces& take) {
  if (in_.peek() >= 0xc0) {
    const unsigned encoding = in_.byte() & 0x3fU;
    if (encoding < 3) return take(std::to_string(in_.signed_little(size_t{1} << encoding)));
    return encoding == 3 ? compressed_pieces(take) : in_.fail("unknown string encoding");
  }
  auto left = in_.length();
  do {
    const auto piece = in_.bytes(std::min<uint64_t>(left, kStringChunkBytes));
    left -= piece.size();
    take(piece);
  } while (left > 0 && in_.ok());
}

// liblzf has no streaming interface, so a long string is divided into blocks of whole instructions. Each block starts
// with the end of the previous output, to which its matches can refer.
void Decoder::compressed_pieces(const Pieces& take) {
  auto input_left = in_.length(), output_left = in_.length();
  if (output_left > expanded_left_) return in_.check(base::fail(base::Code::too_large, "the value is too large"));
  expanded_left_ -= output_left;
  std::string output;
  while (input_left > 0 && in_.ok()) {
    const auto history = std::min(output.size(), kLzfWindow);
    auto block = lzf_literals(std::string_view(output).substr(output.size() - history));
    const auto start = block.size();
    size_t size = 0;
    if (std::max(input_left, output_left) <= kStringChunkBytes) {
      block += in_.bytes(input_left);
      size = output_left;
    }
    while (block.size() - start < input_left && size < kStringChunkBytes && in_.ok())
      size += copy_lzf_instruction(in_, block);
    output.resize(history + size);
    if (!in_.ok() || size == 0 || size > output_left || block.size() - start > input_left ||
        lzf_decompress(block.data(), static_cast<unsigned>(block.size()), output.data(),
                       static_cast<unsigned>(output.size())) != output.size())
      return in_.fail(kBadLzf);
    input_left -= block.size() - start;
    output_left -= size;
    take(std::string_view(output).substr(history));
  }
  in_.require(output_left == 0 && !output.empty(), kBadLzf);
}

}  // namespace cantle::respgate::rdb
