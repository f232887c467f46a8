#include "cmd/respgate/rdb/file_reader.h"

#include <algorithm>

#include "cmd/respgate/protocol/numbers.h"
#include "cmd/respgate/rdb/aof.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/printable.h"

namespace cantle::respgate::rdb {

std::string Record::describe() const {
  const auto place = offset == 0 ? "" : " at offset " + std::to_string(offset);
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
  if (next_.unsupported.empty()) next_.unsupported = decoder.unsupported();
  record_ = std::exchange(next_, Record{.index = next_.index + 1, .db = next_.db});
  if (record_.kind == Record::Kind::key) unread_ = tag;
  return true;
}

base::Status FileReader::read_value(const ItemSink& sink) {
  const auto tag = std::exchange(unread_, std::nullopt);
  if (!tag) return base::ok();
  Decoder decoder(in_, version_);
  base::Status accepted;
  decoder.value(
      *tag, [&](const Item& item) { return accepted = sink(item); }, templates_);
  if (accepted && !in_.ok()) return damage("in");
  if (record_.unsupported.empty()) record_.unsupported = decoder.unsupported();
  return accepted;
}

base::Status FileReader::read_header() {
  constexpr size_t kHeaderBytes = 9;
  std::string header;
  while (header.size() < kHeaderBytes && !in_.at_end()) header += in_.bytes(1);
  TRY(in_.status());
  if (header.starts_with("VCS\1"))
    return base::fail(base::Code::invalid,
                      "Valkey has compressed this file as a stream; set rdbcompression to yes and save it again, or "
                      "import from the server's URL");
  const size_t magic = header.starts_with("REDIS") ? 5 : header.starts_with("VALKEY") ? 6 : 0;
  version_ = base::parse_integer<decltype(version_)>(header.substr(magic)).value_or(0);
  if (magic == 0 || header.size() < kHeaderBytes || version_ == 0)
    return base::fail(
        base::Code::invalid,
        "not an RDB file: " + (header.empty() ? "it is empty" : "it starts with " + base::excerpt(header)) +
            "; expected a snapshot or append-only file, optionally compressed with gzip or zstd, or a .manifest file");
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
    case Tag::property: read_property(); break;
    case Tag::no_eviction:
    case Tag::hash_template:
      if (version_ >= kValkeyVersion) Decoder(in_, version_).unknown("record", tag);
      if (tag == Tag::hash_template) read_template();
      break;
    case Tag::key_metadata: {  // or valkey_slot_import
      if (version_ >= kValkeyVersion)
        in_.check(base::fail(base::Code::invalid,
                             "the file holds an unfinished slot migration; save it again after the migration"));
      Decoder decoder(in_, version_);
      decoder.key_metadata();
      next_.unsupported = decoder.unsupported();
      break;
    }
    case Tag::function:
    case Tag::module_data:
    case Tag::end: return false;
    default:
      if (tag >= kControlTagMin) Decoder(in_, version_).unknown("record", tag);
      return false;
  }
  return true;
}

void FileReader::read_property() {
  Decoder decoder(in_, version_);
  const auto name = decoder.text();
  const auto number = parse_integer(decoder.text()).value_or(0);
  if (name == "aof-base") properties_.aof_base = number != 0;
  if (name == "ctime") properties_.created_ms = std::clamp<int64_t>(number, 0, UINT32_MAX) * 1000;
}

void FileReader::read_template() {
  constexpr size_t kTemplateBytesMax = size_t{256} << 20, kOverheadBytes = 100;
  const auto id = in_.length();
  const auto [added, is_new] = templates_.emplace(id, Decoder(in_, version_).field_names());
  in_.require(is_new, "two hash templates have the same ID");
  template_bytes_ += added->second.size() + kOverheadBytes;
  if (template_bytes_ > kTemplateBytesMax)
    in_.check(base::fail(base::Code::too_large, "the hash templates exceed 256 MiB; import fewer keys at a time"));
}

base::Result<bool> FileReader::read_footer() {
  constexpr unsigned kFirstVersionWithChecksum = 5;
  const auto computed = in_.checksum(), stored = version_ >= kFirstVersionWithChecksum ? in_.little(8) : 0;
  has_checksum_ = stored != 0;
  if (has_checksum_ && stored != computed)
    return base::fail(base::Code::corrupt, "the checksum at offset " + std::to_string(in_.offset() - 8) +
                                               " does not match, so any key may be damaged; use another copy");
  if (version_ < kFirstVersionWithChecksum) in_.require(in_.at_end(), "data follows the end of the snapshot");
  if (!at_commands(in_)) skip_trailer();
  if (!in_.ok()) return damage("after");
  return false;
}

// Redis ignores whatever follows a snapshot, such as the marker that `redis-cli --rdb -` leaves. That is safe only if
// those bytes hold no keys.
void FileReader::skip_trailer() {
  constexpr size_t kMarkerBytes = 40;
  const auto start = in_.offset();
  std::string recent;
  const auto has = [&](const char* text) { return recent.contains(text); };
  while (!in_.at_end()) {
    if (recent.size() == kMarkerBytes) recent.erase(0, 1);
    recent += in_.bytes(1);
    in_.require(!has("\r\n$"), "the first command after the snapshot is damaged; check the file with redis-check-aof");
    if (has("REDIS0") || has("VALKEY0"))
      in_.check(base::fail(base::Code::invalid, "a second snapshot follows the first; import them separately"));
  }
  const auto size = in_.offset() - start;
  if (size != kMarkerBytes || recent.find_first_not_of("0123456789abcdef") != std::string::npos)
    properties_.ignored_bytes = size;
}

std::unexpected<base::Error> FileReader::damage(const char* relation) const {
  const auto record = next_.index == 0 ? "before the first key" : std::string(relation) + " " + record_.describe();
  return base::fail(base::Error(in_.status().error()).wrap("offset " + std::to_string(in_.offset()) + ", " + record));
}

}  // namespace cantle::respgate::rdb
