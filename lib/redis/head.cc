#include "lib/redis/head.h"

#include "lib/common/base/bytes.h"
#include "lib/redis/field_ttls.h"
#include "lib/redis/keys.h"
#include "lib/redis/page_records.h"

namespace cantle::respgate {

constexpr size_t kHeadRootsMax = 8;

std::optional<DecodedHead> decode_head_body(std::string_view body) {
  if (body.size() < sizeof(TreeId)) return std::nullopt;
  DecodedHead head{base::get_u64_be(body.data())};
  body.remove_prefix(sizeof(TreeId));
  const auto metadata = take_sized(body);
  if (!metadata) return std::nullopt;
  head.metadata = *metadata;
  while (!body.empty()) {
    const auto level = static_cast<uint8_t>(body[0]);
    body.remove_prefix(1);
    const auto encoding = take_sized(body);
    if (!encoding || (level > 0 && head.tree == 0) || head.roots.size() == kHeadRootsMax) return std::nullopt;
    auto root = Page::decode(level, *encoding);
    if (!root) return std::nullopt;
    head.roots.push_back(std::move(*root));
  }
  return head;
}

bool is_tagged(std::string_view record) { return record.starts_with(kValueTag); }

TreeTop top_of_record(std::string_view record) {
  if (record.size() < kValueHeader || !is_tagged(record)) return {};
  const char letter = record[kValueTag.size()];
  if (letter == '-' || !kHeadLetters.contains(letter)) return {};
  const auto head = decode_head_body(record.substr(kValueHeader));
  if (!head) return {};
  TreeTop top{head->tree};
  for (const auto& root : head->roots) add_children(top.children, root);
  return top;
}

TreeTop top_of_stored(std::string_view key, std::string_view value) {
  return top_of_record(is_schedule_key(key) ? value : split_record(key, value).value_or(NamedRecord{}).value);
}

TreeId tree_of_stored(std::string_view key, std::string_view value) {
  if (const auto page = parse_page_key(key)) return page->tree;
  if (const auto tree = parse_owner_key(key)) return *tree;
  return top_of_stored(key, value).tree;
}

std::string describe_stored(std::string_view key, std::string_view value) {
  auto text = std::string("'").append(base::escape(split_record(key, value).value_or(NamedRecord{key}).name)) + "'";
  if (const int db = database_of(key).value_or(0); db != 0) text += " in database " + std::to_string(db);
  return text;
}

}  // namespace cantle::respgate
