// FileReader: reads an RDB file record by record.
//
// Errors name the offset and the key. The checksum is at the end, so read the whole file before acting on its data.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cmd/respgate/rdb/decoder.h"
#include "cmd/respgate/rdb/input.h"
#include "cmd/respgate/rdb/item.h"

namespace cantle::respgate::rdb {

struct Record {
  enum class Kind : uint8_t { key, library, module_data };
  Kind kind = Kind::key;
  uint64_t index = 0, offset = 0, db = 0;  // the offset is 0 if the record is the result of a replay
  std::string text{};                      // the key, or the code of a function library
  std::optional<int64_t> expiry_ms{};
  std::string unsupported{};  // why it cannot be stored; final after read_value()

  std::string describe() const;
};

class RecordReader {
 public:
  virtual ~RecordReader() = default;
  virtual const Record& record() const = 0;
  // Returns the sink's errors unchanged. Only a key has a value.
  virtual base::Status read_value(const ItemSink& sink) = 0;
};

struct FileProperties {
  bool aof_base = false;       // written by an AOF rewrite of Redis 7 or later
  int64_t created_ms = 0;      // rounded down to a second; 0 if unknown
  uint64_t ignored_bytes = 0;  // unrecognized bytes after the snapshot
};

class FileReader final : public RecordReader {
 public:
  explicit FileReader(Input::Source source) : in_(std::move(source)) {}

  // False at the end of an intact snapshot. Skips the previous value if it has not been read.
  base::Result<bool> next();
  const Record& record() const override { return record_; }
  base::Status read_value(const ItemSink& sink) override;
  Input& input() { return in_; }  // in an append-only file, commands follow the snapshot
  const FileProperties& properties() const { return properties_; }
  bool has_checksum() const { return has_checksum_; }  // known at the end

 private:
  base::Status read_header();
  bool read_annotation(Tag tag);
  void read_property();
  void read_template();
  base::Result<bool> read_footer();
  void skip_trailer();
  std::unexpected<base::Error> damage(const char* relation) const;

  Input in_;
  unsigned version_ = 0;
  Record record_, next_;
  std::optional<Tag> unread_;
  FileProperties properties_;
  HashTemplates templates_;
  size_t template_bytes_ = 0;
  bool has_checksum_ = false;
};

}  // namespace cantle::respgate::rdb
