#include "cmd/respgate/rdb/file_reader.h"

#include <charconv>

#include "cmd/respgate/rdb/decoder.h"
#include "lib/base/printable.h"

namespace cantle::respgate::rdb {

std::string Record::describe() const {
  const auto place = " at offset " + std::to_string(offset);
  if (kind == Kind::module_data) return "module data" + place;
  if (kind == Kind::library) return "function library " + base::excerpt(text.substr(0, text.find('\n'))) + place;
  return "key " + base::excerpt(text) + " of database " + std::to_string(db) + place;
}

base::Result<bool> FileReader::next() {
  if (version_ == 0) TRY(read_header());
  TRY(read_value([](const Item&) { return base::ok(); }));
  Tag tag{};
  do {
    next_.offset = in_.offset();
    tag = Tag{in_.byte()};
  } while (read_annotation(tag));
  if (tag == Tag::end) return read_footer();
  Decoder decoder(in_, version_);
  if (tag == Tag::module_data) {
    next_.kind = Record::Kind::module_data;
    decoder.module_data();
  } else {
    if (tag == Tag::function) next_.kind = Record::Kind::library;
    next_.text = decoder.text();
  }
  if (!in_.ok()) return damage("after");
  next_.unsupported = decoder.unsupported();
  record_ = std::exchange(next_, Record{.index = next_.index + 1, .db = next_.db});
  if (record_.kind == Record::Kind::key) unread_ = tag;
  return true;
}

base::Status FileReader::read_value(const ItemSink& sink) {
  const auto tag = std::exchange(unread_, std::nullopt);
  if (!tag) return base::ok();
  Decoder decoder(in_, version_);
  base::Status accepted;
  decoder.value(*tag, [&](const Item& item) { return accepted = sink(item); });
  if (accepted && !in_.ok()) return damage("in");
  if (record_.unsupported.empty()) record_.unsupported = decoder.unsupported();
  return accepted;
}

base::Status FileReader::read_header() {
  constexpr size_t kHeaderBytes = 9;
  std::string header;
  while (header.size() < kHeaderBytes && !in_.at_end()) header += in_.bytes(1);
  TRY(in_.status());
  const size_t magic = header.starts_with("REDIS") ? 5 : header.starts_with("VALKEY") ? 6 : 0;
  const char* end = header.c_str() + header.size();
  if (magic == 0 || header.size() < kHeaderBytes || std::from_chars(header.c_str() + magic, end, version_).ptr != end)
    return base::fail(
        base::Code::invalid,
        "not an RDB file: " + (header.empty() ? "it is empty" : "it starts with " + base::excerpt(header)) +
            "; expected a file written by SAVE, optionally compressed with gzip or zstd");
  if (version_ == 0 || !is_known_version(version_))
    return base::fail(base::Code::invalid, "RDB version " + std::to_string(version_) +
                                               " is not supported; the newest are 12 (Redis 7.4) and 80 (Valkey 9)");
  return base::ok();
}

// Returns false if the tag starts a record or ends the file.
bool FileReader::read_annotation(Tag tag) {
  constexpr Tag kControlTagMin{240};
  const auto skip_lengths = [&](int count) {
    while (count-- > 0) in_.length();
  };
  switch (tag) {
    case Tag::database: next_.db = in_.length(); break;
    case Tag::expiry_ms: next_.expiry_ms = in_.signed_little(8); break;
    case Tag::expiry_seconds: next_.expiry_ms = in_.signed_little(4) * 1000; break;
    case Tag::frequency: in_.byte(); break;
    case Tag::idle_time: skip_lengths(1); break;
    case Tag::table_sizes: skip_lengths(2); break;
    case Tag::slot_info: skip_lengths(3); break;
    case Tag::property:
      for (int i = 0; i < 2; ++i) Decoder(in_, version_).text();
      break;
    case Tag::function:
    case Tag::module_data:
    case Tag::end: return false;
    default:
      in_.require(tag != Tag::valkey_slot_import || version_ != kValkeyVersion,
                  "the file holds an unfinished slot migration; save it again after the migration");
      if (tag >= kControlTagMin) in_.fail("unknown record type " + std::to_string(static_cast<int>(tag)));
      return false;
  }
  return true;
}

base::Result<bool> FileReader::read_footer() {
  constexpr unsigned kFirstVersionWithChecksum = 5;
  const auto computed = in_.checksum(), stored = version_ >= kFirstVersionWithChecksum ? in_.little(8) : 0;
  has_checksum_ = stored != 0;
  if (has_checksum_ && stored != computed)
    return base::fail(base::Code::corrupt, "the checksum at offset " + std::to_string(in_.offset() - 8) +
                                               " does not match, so any key may be damaged; use another copy");
  in_.require(in_.at_end(), "data follows the end of the snapshot; load an append-only file into Redis and run SAVE");
  if (!in_.ok()) return damage("after");
  return false;
}

tl::unexpected<base::Error> FileReader::damage(const char* relation) const {
  const auto record = next_.index == 0 ? "before the first key" : std::string(relation) + " " + record_.describe();
  return base::fail(base::Error(in_.status().error()).wrap("offset " + std::to_string(in_.offset()) + ", " + record));
}

}  // namespace cantle::respgate::rdb
