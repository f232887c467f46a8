// Ziplists and listpacks: the compact sequences of strings and integers inside RDB values.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "cmd/respgate/rdb/input.h"

namespace cantle::respgate::rdb {

enum class Packing : uint8_t { ziplist, listpack };

class PackedReader {
 public:
  // Reports damage to `outer`.
  PackedReader(Packing packing, std::string_view bytes, Input& outer);

  bool more();  // at the end, also checks the element count
  std::string text();
  int64_t integer();

 private:
  std::string ziplist_element();
  std::string listpack_element();
  void require(bool condition);

  Packing packing_;
  Input in_;
  Input& outer_;
  uint64_t size_, announced_ = 0, count_ = 0;
};

// A listpack element ends with its size, in groups of 7 bits. If the size exactly fills two or more groups, Redis 7
// needs an extra group and Valkey 9.1 rejects it. PackedReader accepts both forms.
enum class Dialect : uint8_t { redis_7, valkey_9_1 };
bool depends_on_dialect(std::string_view text);

class ListpackWriter {
 public:
  void add_text(std::string_view text, Dialect dialect = Dialect::redis_7);
  void add_integer(int64_t number);
  void append(const ListpackWriter& other);
  size_t bytes() const { return body_.size(); }
  std::string finish() const;

 private:
  void end_element(size_t start, bool extra_group = false);

  std::string body_;
  uint64_t count_ = 0;
};

}  // namespace cantle::respgate::rdb
