#include "cmd/respgate/commands/string_value.h"

#include <algorithm>
#include <variant>

#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

base::Result<StringValue> StringValue::find(View& view, const std::string& key) {
  StringValue found(view, key);
  if (found.present() && !std::holds_alternative<std::string>(found.entry_->value)) TRY(view.find<LongString>(key));
  return found;
}

uint64_t StringValue::size() const {
  if (!present()) return 0;
  const auto* flat = std::get_if<std::string>(&entry_->value);
  return flat != nullptr ? flat->size() : std::get<LongString>(entry_->value).size();
}

std::string StringValue::read(uint64_t offset, uint64_t length) const {
  if (offset >= size()) return {};
  const auto* flat = std::get_if<std::string>(&entry_->value);
  return flat != nullptr ? flat->substr(offset, length) : std::get<LongString>(entry_->value).read(offset, length);
}

std::string StringValue::read_padded(uint64_t offset, uint64_t length) const {
  auto bytes = read(offset, length);
  bytes.resize(length);
  return bytes;
}

Reply StringValue::reply(Slice range) const {
  if (range.size() > kReplyBytesMax) return {.kind = Reply::Kind::bulk, .item_bytes = range.size()};
  Reply::built_bytes += range.size();
  return Reply::bulk(read(range.begin, range.size()));
}

base::Status StringValue::write(uint64_t offset, std::string_view bytes) {
  constexpr uint64_t kRedisStringMax = uint64_t{512} << 20;
  const uint64_t end = offset + bytes.size();
  if (end > kRedisStringMax) return refuse("string exceeds maximum allowed size (proto-max-bulk-len)");
  if (!present()) {
    view_->put(*key_, std::string());
    entry_ = view_->entry(*key_);
  }
  auto* flat = std::get_if<std::string>(&entry_->value);
  if (flat != nullptr && std::max<uint64_t>(end, flat->size()) <= kSmallStringMax) {
    if (end > flat->size()) {
      view_->charge(end - flat->size());
      flat->resize(end);
    }
    flat->replace(offset, bytes.size(), bytes);
  } else {
    if (flat != nullptr) entry_->value = LongString(*flat);
    auto& paged = std::get<LongString>(entry_->value);
    // Even one byte can add a chunk, so the length of the argument does not bound the memory.
    const size_t before = paged.memory();
    paged.write(offset, bytes);
    view_->charge(std::max(paged.memory(), before) - before);
    view_->check_time();
  }
  view_->changed(*key_);
  return base::ok();
}

Slice string_slice(int64_t start, int64_t stop, size_t size) {
  return slice(start, std::max(stop, -static_cast<int64_t>(size)), size);
}

}  // namespace cantle::respgate
