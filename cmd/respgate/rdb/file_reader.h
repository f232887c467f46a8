// FileReader: reads an RDB file record by record.
//
// Errors name the offset and the key. The checksum is at the end, so read the whole file before acting on its data.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cmd/respgate/rdb/input.h"
#include "cmd/respgate/rdb/item.h"

namespace cantle::respgate::rdb {

struct Record {
  enum class Kind : uint8_t { key, library, module_data };
  Kind kind = Kind::key;
  uint64_t index = 0, offset = 0, db = 0;
  std::string text{};  // the key, or the code of a function library
  std::optional<int64_t> expiry_ms{};
  std::string unsupported{};  // why it cannot be stored; final after read_value()

  std::string describe() const;
};

class FileReader {
 public:
  explicit FileReader(Input::Source source) : in_(std::move(source)) {}

  // False at the end of an intact file. Skips the previous value if it has not been read.
  base::Result<bool> next();
  const Record& record() const { return record_; }
  // Returns the sink's errors unchanged. Only a key has a value.
  base::Status read_value(const ItemSink& sink);
  bool has_checksum() const { return has_checksum_; }  // known at the end

 private:
  base::Status read_header();
  bool read_annotation(Tag tag);
  base::Result<bool> read_footer();
  tl::unexpected<base::Error> damage(const char* relation) const;

  Input in_;
  unsigned version_ = 0;
  Record record_, next_;
  std::optional<Tag> unread_;
  bool has_checksum_ = false;
};

}  // namespace cantle::respgate::rdb
