// Strings as arrays of bits and of packed integers. Bit 0 is the highest bit of the first byte.
#include <absl/numeric/int128.h>

#include <algorithm>
#include <bit>
#include <vector>

#include "cmd/respgate/commands/collections.h"
#include "cmd/respgate/commands/string_value.h"

namespace cantle::respgate {

namespace {

constexpr size_t kBitBlockBytes = size_t{256} << 10;  // a long string is processed in blocks

struct BitField {
  uint64_t offset = 0;
  int width = 1;
  bool is_signed = false;

  uint64_t first_byte() const { return offset / 8; }
  uint64_t end_byte() const { return (offset + width + 7) / 8; }
  absl::int128 values() const { return absl::int128(1) << width; }
  absl::int128 lowest() const { return is_signed ? -(values() >> 1) : 0; }
  absl::int128 highest() const { return lowest() + values() - 1; }
  int64_t wrap(absl::int128 value) const {
    return static_cast<int64_t>(((value - lowest()) & (values() - 1)) + lowest());
  }
};

base::Result<uint64_t> bit_offset_arg(std::string_view arg, int scale = 1) {
  const auto offset = parse_integer(arg);
  if (!offset || *offset < 0 || *offset > UINT32_MAX / scale)
    return refuse("bit offset is not an integer or out of range");
  return *offset * scale;
}

std::string bytes_of_field(const StringValue& value, const BitField& field) {
  return value.read_padded(field.first_byte(), field.end_byte() - field.first_byte());
}

int64_t read_bits(const StringValue& value, const BitField& field) {
  absl::int128 bits = 0;
  for (const char byte : bytes_of_field(value, field)) bits = (bits << 8) | static_cast<uint8_t>(byte);
  return field.wrap(bits >> static_cast<int>((field.end_byte() * 8) - field.offset - field.width));
}

base::Status write_bits(StringValue& value, const BitField& field, uint64_t bits) {
  auto bytes = bytes_of_field(value, field);
  for (int i = field.width - 1; i >= 0; --i, bits >>= 1) {
    const size_t at = (field.offset % 8) + i;
    const int mask = 0x80 >> (at % 8);
    bytes[at / 8] = static_cast<char>((bits & 1) != 0 ? bytes[at / 8] | mask : bytes[at / 8] & ~mask);
  }
  return value.write(field.first_byte(), bytes);
}

Outcome getbit(const Call& call) {
  TRY_ASSIGN(const auto offset, bit_offset_arg(call.args[2]));
  TRY_ASSIGN(const auto value, StringValue::find(call.view, call.key()));
  return Reply::integer(read_bits(value, {offset}));
}

Outcome set_one_bit(const Call& call) {
  TRY_ASSIGN(const auto offset, bit_offset_arg(call.args[2]));
  if (call.args[3] != "0" && call.args[3] != "1") return refuse("bit is not an integer or out of range");
  TRY_ASSIGN(auto value, StringValue::find(call.view, call.key()));
  const int64_t old = read_bits(value, {offset}), bit = call.args[3][0] - '0';
  if (old != bit || offset / 8 >= value.size()) TRY(write_bits(value, {offset}, bit));
  return Reply::integer(old);
}

struct FieldOperation {
  enum class Kind : uint8_t { get, set, incrby };
  enum class Overflow : uint8_t { wrap, saturate, fail };

  Kind kind = Kind::get;
  Overflow overflow = Overflow::wrap;
  BitField field{};
  int64_t operand = 0;

  // The value to store; none if it overflows under FAIL.
  std::optional<int64_t> apply(int64_t old) const {
    absl::int128 exact = operand;
    if (kind == Kind::incrby) exact += old;
    if (kind == Kind::set && !field.is_signed) exact = static_cast<uint64_t>(operand);
    const auto clamped = std::clamp(exact, field.lowest(), field.highest());
    if (clamped != exact && overflow == Overflow::fail) return std::nullopt;
    return field.wrap(overflow == Overflow::saturate ? clamped : exact);
  }
};

base::Result<BitField> bit_field_arg(std::string_view type, std::string_view offset) {
  const bool is_signed = type.starts_with('i');
  const auto width = is_signed || type.starts_with('u') ? parse_integer(type.substr(1)).value_or(0) : 0;
  if (width < 1 || width > (is_signed ? 64 : 63))
    return refuse("Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.");
  BitField field{.width = static_cast<int>(width), .is_signed = is_signed};
  TRY_ASSIGN(field.offset,
             offset.starts_with('#') ? bit_offset_arg(offset.substr(1), field.width) : bit_offset_arg(offset));
  return field;
}

base::Result<FieldOperation::Overflow> overflow_arg(std::string_view arg) {
  if (is_word(arg, "wrap")) return FieldOperation::Overflow::wrap;
  if (is_word(arg, "sat")) return FieldOperation::Overflow::saturate;
  if (is_word(arg, "fail")) return FieldOperation::Overflow::fail;
  return refuse("Invalid OVERFLOW type specified");
}

base::Result<std::vector<FieldOperation>> field_operations(const Args& args) {
  using Kind = FieldOperation::Kind;
  std::vector<FieldOperation> operations;
  FieldOperation next;
  for (size_t i = 2; i < args.size(); ++i) {
    const auto word = lower(args[i]);
    if (word == "overflow" && i + 1 < args.size()) {
      TRY_ASSIGN(next.overflow, overflow_arg(args[++i]));
      continue;
    }
    const bool writes = word == "set" || word == "incrby";
    if ((!writes && word != "get") || i + (writes ? 3 : 2) >= args.size()) return syntax_error();
    TRY_ASSIGN(next.field, bit_field_arg(args[i + 1], args[i + 2]));
    i += 2;
    next.kind = Kind::get;
    if (writes) {
      next.kind = word == "set" ? Kind::set : Kind::incrby;
      TRY_ASSIGN(next.operand, integer_arg(args[++i]));
    }
    operations.push_back(next);
  }
  return operations;
}

Outcome bitfield(const Call& call) {
  using Kind = FieldOperation::Kind;
  TRY_ASSIGN(const auto operations, field_operations(call.args));
  uint64_t end = 0;
  for (const auto& operation : operations)
    if (operation.kind != Kind::get) end = std::max(end, operation.field.end_byte());
  if (end > 0 && !call.command.has(Command::write)) return refuse("BITFIELD_RO only supports the GET subcommand");
  TRY_ASSIGN(auto value, StringValue::find(call.view, call.key()));
  const bool grows = end > value.size();
  if (grows) TRY(value.write(end - 1, std::string(1, '\0')));
  bool changed = false;
  Budget budget(call.view);
  auto out = array_for(operations.size());
  for (const auto& operation : operations) {
    budget.step();
    const auto old = read_bits(value, operation.field);
    const auto result = operation.kind == Kind::get ? old : operation.apply(old);
    if (result && *result != old) TRY(write_bits(value, operation.field, *result));
    out.add(result ? Reply::integer(operation.kind == Kind::set ? old : *result) : Reply::null());
    changed = changed || (result && operation.kind != Kind::get && (grows || *result != old));
  }
  if (changed) call.view.add_event('$', "setbit", call.key());
  return out;
}

// The number of bits per index, from an optional BIT or BYTE at args[at].
base::Result<size_t> bit_unit_arg(const Args& args, size_t at) {
  if (at >= args.size() || is_word(args[at], "byte")) return 8;
  if (is_word(args[at], "bit")) return 1;
  return syntax_error();
}

Slice bit_range(const StringValue& value, int64_t start, int64_t stop, size_t unit) {
  const auto range = string_slice(start, stop, value.size() * 8 / unit);
  return {range.begin * unit, range.end * unit};
}

void invert_bytes(std::string& bytes) {
  for (char& byte : bytes) byte = static_cast<char>(~byte);
}

// Visits blocks with their byte offsets. A bit is set in a block if it is in the range and equals `wanted`.
void visit_bits(View& view, const StringValue& value, Slice bits, bool wanted, Visitor<size_t, std::string_view> fn) {
  const size_t first = bits.begin / 8, end = (bits.end + 7) / 8;
  for (size_t at = first; at < end; at += kBitBlockBytes) {
    view.check_time();
    auto block = value.read_padded(at, std::min(kBitBlockBytes, end - at));
    if (!wanted) invert_bytes(block);
    if (at == first) block.front() = static_cast<char>(block.front() & (0xff >> (bits.begin % 8)));
    if (at + block.size() == end) block.back() = static_cast<char>(block.back() & (0xff << ((end * 8) - bits.end)));
    if (!fn(at, block)) return;
  }
}

Outcome bitcount(const Call& call) {
  const auto& args = call.args;
  TRY_ASSIGN(const auto value, StringValue::find(call.view, call.key()));
  if (!value.present()) return Reply::integer(0);
  if (args.size() == 3 || args.size() > 5) return syntax_error();
  TRY_ASSIGN(const auto start, args.size() > 2 ? integer_arg(args[2]) : 0);
  TRY_ASSIGN(const auto stop, args.size() > 2 ? integer_arg(args[3]) : -1);
  if (is_reversed_from_end(start, stop)) return Reply::integer(0);
  TRY_ASSIGN(const auto unit, bit_unit_arg(args, 4));
  int64_t count = 0;
  visit_bits(call.view, value, bit_range(value, start, stop, unit), true, [&](size_t, std::string_view block) {
    for (size_t i = 0; i < block.size(); i += sizeof(uint64_t)) {
      uint64_t word = 0;
      block.copy(reinterpret_cast<char*>(&word), sizeof(word), i);
      count += std::popcount(word);
    }
    return true;
  });
  return Reply::integer(count);
}

Outcome bitpos(const Call& call) {
  const auto& args = call.args;
  TRY_ASSIGN(const auto bit, integer_arg(args[2]));
  if (bit != 0 && bit != 1) return refuse("The bit argument must be 1 or 0.");
  TRY_ASSIGN(const auto value, StringValue::find(call.view, call.key()));
  if (!value.present()) return Reply::integer(-bit);
  if (args.size() > 6) return syntax_error();
  TRY_ASSIGN(const auto start, args.size() > 3 ? integer_arg(args[3]) : 0);
  TRY_ASSIGN(const auto unit, bit_unit_arg(args, 5));
  TRY_ASSIGN(const auto stop, args.size() > 4 ? integer_arg(args[4]) : -1);
  auto range = bit_range(value, start, stop, unit);
  if (args.size() <= 4 && range.size() > 0) ++range.end;  // without an end, a zero bit follows the string
  auto out = Reply::integer(-1);
  visit_bits(call.view, value, range, bit == 1, [&](size_t offset, std::string_view block) {
    const size_t at = block.find_first_not_of('\0');
    if (at == std::string_view::npos) return true;
    out = Reply::integer(((offset + at) * 8) + std::countl_zero(static_cast<uint8_t>(block[at])));
    return false;
  });
  return out;
}

std::string combine_bits(View& view, std::string_view how, std::span<const StringValue> sources, Slice range) {
  Budget budget(view);
  auto block = sources[0].read_padded(range.begin, range.size());
  if (how == "not") invert_bytes(block);
  for (const auto& source : sources.subspan(1)) {
    budget.step(block.size());
    const auto other = source.read_padded(range.begin, range.size());
    const auto merge = [&](auto op) { std::transform(block.begin(), block.end(), other.begin(), block.begin(), op); };
    if (how == "and") merge(std::bit_and<char>());
    if (how == "or") merge(std::bit_or<char>());
    if (how == "xor") merge(std::bit_xor<char>());
  }
  return block;
}

LongString combine_long_bits(View& view, std::string_view how, std::span<const StringValue> sources, size_t size) {
  Budget budget(view);
  LongString result;
  for (size_t at = 0; at < size; at += kBitBlockBytes) {
    view.check_time();
    const auto block = combine_bits(view, how, sources, {at, std::min(at + kBitBlockBytes, size)});
    const size_t first = block.find_first_not_of('\0');
    if (first == std::string::npos) continue;  // sparse bitmaps stay sparse
    const auto used = std::string_view(block).substr(first, block.find_last_not_of('\0') + 1 - first);
    budget.hold(used.size());
    result.write(at + first, used);
  }
  if (result.size() < size) result.write(size - 1, std::string(1, '\0'));
  return result;
}

Outcome bitop(const Call& call) {
  const auto how = lower(call.args[1]);
  if (how != "and" && how != "or" && how != "xor" && how != "not") return syntax_error();
  if (how == "not" && call.args.size() != 4) return refuse("BITOP NOT must be called with a single source key.");
  std::vector<StringValue> sources;
  uint64_t size = 0;
  for (const auto& key : std::span(call.args).subspan(3)) {
    TRY_ASSIGN(const auto source, StringValue::find(call.view, key));
    sources.push_back(source);
    size = std::max(size, source.size());
  }
  if (size > model::kValueMax)
    return store_result(call.view, call.args[2], combine_long_bits(call.view, how, sources, size));
  return store_result(call.view, call.args[2], combine_bits(call.view, how, sources, {0, size}));
}

}  // namespace

Commands bit_commands() {
  return {
      {"bitcount", -2, kRead, kOneKey, bitcount},
      {"bitfield", -2, kWrite, kOneKey, bitfield, WriteKind::adds, kNoEvents},
      {"bitfield_ro", -2, kRead, kOneKey, bitfield},
      {"bitop", -4, kWrite, {2, -1, 1}, bitop, WriteKind::adds, result_event('$', "set")},
      {"bitpos", -3, kRead, kOneKey, bitpos},
      {"getbit", 3, kRead, kOneKey, getbit},
      {"setbit", 4, kWrite, kOneKey, set_one_bit, WriteKind::adds, change_event('$', "setbit")},
  };
}

}  // namespace cantle::respgate
