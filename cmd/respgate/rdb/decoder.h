// Decoder: turns one RDB value into items as it reads it. Damage and the sink's errors are reported to the Input.
//
// It holds one element or packed node at a time, plus the consumers and pending entries of one consumer group. It does
// not detect duplicate members.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "cmd/respgate/rdb/item.h"
#include "cmd/respgate/rdb/packed.h"

namespace cantle::respgate::rdb {

constexpr size_t kNodeBytesMax = size_t{64} << 20;  // of a name, an element or a packed node

// The field names that the hashes of a file share, by template ID. Each value is a listpack.
using HashTemplates = std::map<uint64_t, std::string>;

class Decoder {
 public:
  // `expanded_max` limits the total size of the decompressed strings.
  Decoder(Input& input, unsigned version, uint64_t expanded_max = UINT64_MAX)
      : in_(input), version_(version), expanded_left_(expanded_max) {}

  std::string text();
  void value(Tag tag, const ItemSink& sink, const HashTemplates& templates = {});
  std::string field_names();  // reads a count and that many names, and returns them as a listpack
  void module_data();
  void key_metadata();
  void unknown(const char* kind, Tag tag);  // fails, because the size of the data is unknown too
  // Why well-formed data cannot be stored, or empty. Such data is read to its end, but its items are incomplete.
  const std::string& unsupported() const { return unsupported_; }

 private:
  using Pieces = std::function<void(std::string_view)>;
  struct StreamBounds {
    StreamId first{}, last{};
    uint64_t entries = 0;
  };

  void pieces(const Pieces& take);
  void compressed_pieces(const Pieces& take);
  void repeat(const std::function<void()>& read_one);
  void emit(const Item& item);
  void element(Tag tag);
  void packed(Packing packing, Tag type);
  void intset();
  void zipmap();
  void template_hash(Tag tag, const HashTemplates& templates);
  void skip_array();
  void skip_bitmap();
  void skip_path_hash();
  void expiring_member();
  void skip_module_fields();
  void emit_field(HashField field, std::optional<int64_t> at_ms);
  void redis_field();
  void valkey_field();
  double checked_score(double score);
  double parse_score(const std::string& digits);

  // In stream_decoder.cc.
  void stream(Tag tag);
  void stream_node(StreamBounds& bounds);
  void stream_group(Tag tag, const StreamBounds& bounds, StreamId last_id);
  void group_members(Tag tag, const std::string& group);
  void skip_producers();

  Input& in_;
  unsigned version_;
  uint64_t expanded_left_;
  uint64_t ttl_base_ = 1;  // the Unix time of a field whose stored TTL is 1
  const ItemSink* sink_ = nullptr;
  bool emitted_ = false;
  std::string unsupported_;
};

}  // namespace cantle::respgate::rdb
