// Values that respgate has stored: flat records, heads and pages. It reads, changes and saves whatever decodes.
//
// The input is a sequence of strings with LEB128 lengths: a record without its first six bytes, then pages 1, 2 and so
// on of its tree, all with tag 0.
#include <cstdint>

#include "test/support/page_store.h"

namespace {

using namespace cantle::respgate;

constexpr auto kContinue = [](const auto&...) { return true; };

template <class T>
void read_ranks(const T& collection) {
  collection.visit(0, 1000, Direction::backward, kContinue);
  collection.at(collection.size() / 2);
}

template <class T>
void read_members(const T& collection) {
  read_ranks(collection);
  collection.prefetch(std::vector<std::string>{"a", "b", "c"});
  collection.scan(collection.scan(0, 2, kContinue), 2, kContinue);
}

// Changes the value with `text`, which the input controls.
struct Exercise {
  std::string text;

  void operator()(std::monostate) const { CHECK(false); }
  void operator()(std::string& string) const { string += text; }
  void operator()(Hash& hash) const {
    read_members(hash);
    hash.erase(hash.at(0).key);
    hash.set(text, text);
  }
  void operator()(Set& set) const {
    read_members(set);
    set.erase_range(1, text.size() % 8);
    set.insert(text);
  }
  void operator()(List& list) const {
    read_ranks(list);
    list.set(0, text);
    list.erase_range(1, text.size() % 8);
    for (int i = 0; i < 6; ++i) list.insert(list.size() / 2, text);
  }
  void operator()(SortedSet& set) const {
    read_members(set);
    set.rank(set.at(0).member);
    set.count_below_member(text, true);
    set.erase_range(0, set.count_below(0, true));
    set.set(text, 1);
  }
  void operator()(Stream& stream) const {
    stream.each_entry({}, kContinue, 1000);
    for (const auto& group : stream.groups()) {
      stream.each_pending(group.name, {}, {}, kContinue, 1000);
      for (const auto& consumer : stream.consumers(group.name)) stream.erase_consumer(group.name, consumer.name);
      stream.erase_group(group.name);
    }
  }
  void operator()(Schedule& schedule) const {
    schedule.take_due(schedule.first_ms(), text.size() % 8);
    schedule.add({1, 1, 0, text.substr(0, 100)});
  }
  void operator()(LongString& string) const {
    string.read(1, 100000);
    string.write(string.size() / 2, text);
  }
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (const auto key = parse_page_key(input)) CHECK(page_key(*key) == input);
  if (const auto tree = parse_owner_key(input)) CHECK(owner_key(*tree) == input);

  auto rest = input;
  const auto record = std::string("\xff\xfeRESP").append(take_sized(rest).value_or(input));
  const auto top = top_of_record(record);
  PageCache cache(size % 2 << 20);
  // Seeded by the input, so that the fuzzer cannot learn the IDs of new pages.
  PageStore store(cache, std::hash<std::string_view>()(input));
  store.uses_left = 2000;
  PageId id = 0;
  while (const auto page = take_sized(rest))
    store.records[page_key({top.tree, ++id, 0})] = std::string(kPageTagBytes, '\0').append(*page);

  auto value = decode_value(record, store);
  CHECK(is_present(value) && (tree_of(value) == 0 || tree_of(value) == top.tree));
  try {
    stored_bytes(value);
    if (size % 3 == 0) value = copy_value(value);
    std::visit(Exercise{std::string(input)}, value);
    store.commit(value, size % 5 == 0);
  } catch (const BadTestPage&) {
    return 0;
  }
  return 0;
}
