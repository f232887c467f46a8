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

class ListpackWriter {
 public:
  void add_text(std::string_view text);
  void add_integer(int64_t number);
  void append(const ListpackWriter& other);
  size_t bytes() const { return body_.size(); }
  std::string finish() const;

 private:
  void end_element(size_t start);

  std::string body_;
  uint64_t count_ = 0;
};

}  // namespace cantle::respgate::rdb
