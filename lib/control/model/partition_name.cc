#include "lib/control/model/partition_name.h"

#include <utility>
#include <vector>

#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/space/point.h"

namespace cantle::model {

using base::Code;

namespace {

constexpr size_t kIdPrefixDigitsMin = 4;

std::string quoted_region(Region region) { return "'#" + to_string(region) + "'"; }

bool region_was_used(const Metadata& map, Region region) { return region.value != 0 && region < map.next_region; }

std::vector<const Partition*> with_id_prefix(const Metadata& map, const std::string& word) {
  std::vector<const Partition*> found;
  if (word.size() < kIdPrefixDigitsMin) return found;
  for (const auto& p : map.partitions)
    if (to_string(p.id).starts_with(word)) found.push_back(&p);
  return found;
}

base::Result<NamedPartition> named_by_region(const Metadata& map, Region region) {
  if (const auto* p = map.partitions.get(region)) return NamedPartition{p};
  return base::fail(Code::not_found, "table " + map.name + " has no region #" + to_string(region) +
                                         (region_was_used(map, region) ? "; it may have been split or merged" : "") +
                                         "; see partc route " + map.name);
}

base::Result<NamedPartition> named_by_id(const Metadata& map, const std::string& word) {
  const auto found = with_id_prefix(map, word);
  for (const auto& e : map.ended) {
    if (!to_string(e.id).starts_with(word)) continue;
    return base::fail(Code::conflict,
                      "partition " + to_string(e.id) +
                          (e.was_merged() ? " was merged into " + to_string(e.into)
                                          : " was split into " + to_string(e.low) + " and " + to_string(e.high)));
  }
  if (found.size() == 1) return NamedPartition{found.front()};
  if (found.empty())
    return base::fail(Code::not_found, base::excerpt(word) + " matches no partition of table " + map.name +
                                           "; see zkctl tree, or write a key as key:KEY");
  return base::fail(Code::usage, base::excerpt(word) + " matches more than one partition of table " + map.name +
                                     "; give more digits");
}

base::Result<NamedPartition> named_by_key(const Metadata& map, const std::string& key) {
  const auto* p = find_by_key(map, key);
  if (p == nullptr) return base::fail(Code::not_found, "no partition holds the key " + base::excerpt(key));
  return NamedPartition{p, key};
}

base::Result<NamedPartition> named_by_point(const Metadata& map, const std::string& word) {
  const auto code = parse_point_code(dimensions(map.keyspace), word.substr(word.find(':') + 1));
  if (!code) return base::fail(Code::usage, word + ": " + code.error().text);
  const auto* p = map.find(*code);
  if (p == nullptr) return base::fail(Code::not_found, "no partition holds " + word);
  return NamedPartition{p};
}

base::Result<NamedPartition> read_number_shorthand(const Metadata& map, const std::string& word) {
  if (word.starts_with("point:")) return named_by_point(map, word);
  if (word.starts_with("key:")) {
    if (dimensions(map.keyspace) == 0) return named_by_key(map, word.substr(word.find(':') + 1));
    return base::fail(Code::usage, map.name + " is a spatial table; select a partition with point:X,Y");
  }
  const auto region = parse_region_number(word);
  if (region && region_was_used(map, *region)) {
    auto named = named_by_region(map, *region);
    if (with_id_prefix(map, word).empty()) return named;
    const auto hint = word + " is read as a region number; for the ID that starts with it, give more digits";
    if (!named) return base::fail(named.error().code, named.error().text + "; " + hint);
    named->hint = hint;
    return named;
  }
  if (word.size() < kIdPrefixDigitsMin)
    return base::fail(Code::not_found, base::excerpt(word) + " is not a region number of table " + map.name +
                                           "; a partition ID needs at least four digits, and a key is written key:KEY");
  TRY_ASSIGN(auto named, named_by_id(map, word));
  if (region)
    named.hint = word + " is read as the start of the ID of " + quoted_region(named.partition->region) +
                 ", not as a region number";
  return named;
}

base::Result<NamedPartition> read_key_shorthand(const Metadata& map, const std::string& word) {
  TRY_ASSIGN(auto named, named_by_key(map, word));
  const auto other = read_number_shorthand(map, word);
  if (parse_region_number(word))
    named.hint = "region " + word + " is written #" + word;
  else if (parse_id<PartitionId>(word))
    named.hint = "no current partition has this ID";
  else if (other && other->partition != named.partition)
    named.hint = (other->key ? "without the prefix key: it is in " : "the partition whose ID starts with it is ") +
                 quoted_region(other->partition->region);
  return named;
}

}  // namespace

std::optional<Region> parse_region_number(std::string_view word) {
  if (word.starts_with('#')) word.remove_prefix(1);
  const auto number = base::parse_integer<uint32_t>(word);
  return number ? std::optional(Region{*number}) : std::nullopt;
}

base::Result<NamedPartition> resolve_partition_name(const Metadata& map, const std::string& word,
                                                    PartitionShorthand shorthand) {
  if (const auto region = parse_region_number(word); region && word.starts_with('#'))
    return named_by_region(map, *region);
  if (const auto id = parse_id<PartitionId>(word))
    if (auto named = named_by_id(map, to_string(*id)); named || named.error().code != Code::not_found) return named;
  if (word.starts_with("point:") && dimensions(map.keyspace) != 0) return named_by_point(map, word);
  return shorthand == PartitionShorthand::key ? read_key_shorthand(map, word) : read_number_shorthand(map, word);
}

}  // namespace cantle::model
