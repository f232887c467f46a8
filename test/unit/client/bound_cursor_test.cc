#include "lib/client/scan/logic/bound_cursor.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/client/scan/logic/instant_cursor.h"
#include "lib/client/scan/logic/token.h"
#include "lib/common/base/random.h"
#include "lib/common/model/prefix.h"
#include "lib/common/model/scan_filter.h"

namespace cantle::client {
namespace {

// A table of three tenants, and a random scan of it. Its server reads three rows for a page, and stops at the next row
// whether or not the scan selects it.
class TenantScan {
 public:
  using Keys = std::vector<std::string>;

  TenantScan(model::Keyspace keyspace, uint64_t seed) : random(seed) {
    map.keyspace = keyspace;
    const auto dimensions = model::dimensions(keyspace);
    for (int i = 0; i < 60; i++) {
      model::Point point(dimensions);
      for (auto& coordinate : point) coordinate = static_cast<double>(random.below(8));
      const auto name = any_name();
      const auto key = model::join_point_key(dimensions, point, name).value();
      if (names_.insert(name).second) rows_[model::key_mapping(map).routing_key(key)] = key;
    }
    scan.table = "t";
    scan.reverse = keyspace != model::Keyspace::hash && random.chance(0.5);
    if (dimensions != 0) {
      scan.box = std::to_string(random.below(4)) + ":4,2:" + std::to_string(2 + random.below(4));
      return;
    }
    const auto prefix = any_name().substr(0, 5);
    const auto begin = random.chance(0.3) ? any_name() + "!" : "";
    const auto keys = model::select_keys(prefix, begin, random.chance(0.3) ? any_name() + "!" : "");
    scan.begin = keys.begin;
    scan.end = keys.end;
  }

  bool selects(const std::string& key) const {
    return scan.box ? model::Box::parse(2, *scan.box)->contains(key)
                    : model::Interval{scan.begin, scan.end}.contains(key);
  }
  // The routing keys of all rows, in the order of the scan.
  Keys positions() const {
    Keys all;
    for (const auto& row : rows_) all.push_back(row.first);
    if (scan.reverse) std::reverse(all.begin(), all.end());
    return all;
  }
  Keys selected() const {
    Keys keys;
    for (const auto& position : positions())
      if (selects(rows_.at(position))) keys.push_back(rows_.at(position));
    return keys;
  }
  // The name of a record outside the scan that occurs in `bytes`, or nothing. A bound is not a secret.
  std::string foreign_name_in(const std::string& bytes) const {
    for (const auto& row : rows_) {
      const std::string name(model::split_point_key(model::dimensions(map.keyspace), row.second).name);
      if (selects(row.second) || scan.begin.starts_with(name) || scan.end.starts_with(name)) continue;
      if (bytes.contains(name)) return name;
    }
    return {};
  }

  // Adds one page to `found`, and returns the cursor that the application gets.
  base::Result<std::string> read(const std::string& cursor, Keys& found) const {
    auto request = scan;
    TRY_ASSIGN(request.cursor, import_cursor(scan, cursor));
    model::ScanFilter filter(model::key_mapping(map), request);
    TRY_ASSIGN(const auto start, model::scan_start(request));
    const auto rest = scan.reverse ? model::Interval{request.begin, start.bound}  //
                                   : model::Interval{start.bound, request.end};
    int examined = 0;
    for (const auto& position : positions()) {
      if (!rest.contains(position)) continue;
      if (examined++ == 3)
        return export_cursor(map, scan, model::encode_cursor({scan.reverse, position + after_marker(), {}}));
      if (const auto key = filter.accept(position); key && (!scan.box || selects(position))) found.emplace_back(*key);
    }
    return std::string();
  }

  // A cursor with any contents, and with the binding and the checksum of a real one.
  std::string forge(char tag, const std::string& contents) const {
    const auto real = encode_page_token(scan, "k");
    return TokenWriter(tag).number(TokenReader('P', real).number()).text(contents).finish();
  }

  base::SeededRandom random;
  model::Metadata map;
  model::ScanRequest scan;

 private:
  std::string after_marker() const { return std::string(scan.reverse ? 1 : 0, '\0'); }
  std::string any_name() {
    const auto tenant = Keys{"acme/", "bolt/", "cove/"}[random.below(3)];
    return tenant + std::to_string(100000 + random.below(900000));
  }

  std::set<std::string> names_;
  std::map<std::string, std::string> rows_;  // user keys by routing key
};

template <class Check>
void for_each_tenant_scan(const Check& check) {
  for (const auto keyspace : {model::Keyspace::range, model::Keyspace::hash, model::Keyspace::space2})
    for (uint64_t seed = 1; seed <= 40; seed++) {
      SCOPED_TRACE("keyspace " + std::to_string(static_cast<int>(keyspace)) + ", seed " + std::to_string(seed));
      TenantScan table(keyspace, seed);
      check(table);
    }
}

TEST(BoundCursor, pages_return_each_selected_key_once_and_no_cursor_shows_another) {
  for_each_tenant_scan([](TenantScan& table) {
    TenantScan::Keys found;
    std::string cursor;
    int pages = 0;
    do {
      cursor = table.read(cursor, found).value();
      ASSERT_EQ(table.foreign_name_in(cursor), "");
      ASSERT_LE(++pages, 21);
    } while (!cursor.empty());
    EXPECT_EQ(found, table.selected());
  });
}

TEST(BoundCursor, a_forged_cursor_stays_inside_the_scan) {
  for_each_tenant_scan([](TenantScan& table) {
    for (const auto& position : table.positions()) {
      TenantScan::Keys found;
      const auto next = table.read(table.forge('B', model::encode_cursor({table.scan.reverse, position, {}})), found);
      ASSERT_TRUE(next) << next.error().text;
      ASSERT_EQ(table.foreign_name_in(*next), "");
      for (const auto& key : found) ASSERT_TRUE(table.selects(key)) << key;
    }
  });
}

TEST(BoundCursor, a_random_altered_or_foreign_cursor_or_token_is_refused) {
  for_each_tenant_scan([](TenantScan& table) {
    const auto& scan = table.scan;
    const auto key = scan.begin + "k";
    const auto plain = model::encode_cursor({scan.reverse, key, {}});
    const auto cursor = export_cursor(table.map, scan, plain), token = encode_page_token(scan, key);
    ASSERT_TRUE(import_cursor(scan, cursor));
    EXPECT_EQ(unbound_cursor(cursor), import_cursor(scan, cursor).value());
    const auto refused = [](const model::ScanRequest& request, const std::string& bytes) {
      return !import_cursor(request, bytes) && !decode_page_token(request, bytes);
    };
    EXPECT_TRUE(refused(scan, plain));
    EXPECT_FALSE(import_cursor(scan, token));
    EXPECT_FALSE(decode_page_token(scan, cursor));
    for (const auto& real : {cursor, token}) {
      auto altered = real, noise = real;
      auto& byte = altered[table.random.below(real.size())];
      byte = static_cast<char>(static_cast<uint8_t>(byte) ^ (1 + table.random.below(255)));
      for (size_t i = 1; i < noise.size(); i++) noise[i] = static_cast<char>(table.random.below(256));
      for (const auto& bad : {altered, noise, real + "x", real.substr(0, 1 + table.random.below(real.size() - 1))})
        EXPECT_TRUE(refused(scan, bad));

      std::vector<model::ScanRequest> others(5, scan);
      others[0].table = "u";
      others[1].begin += "0";
      others[2].end += "0";
      others[3].box = "0:1,0:1";
      others[4].reverse = !scan.reverse;
      for (const auto& other : others) EXPECT_TRUE(refused(other, real));
    }
  });
}

TEST(BoundCursor, a_token_holds_only_a_key_of_its_range) {
  TenantScan table(model::Keyspace::range, 1);
  table.scan.begin = "bolt/";
  table.scan.end = "bolt0";
  auto later = table.scan;
  later.limit = 7;
  later.keys_only = true;
  EXPECT_EQ(decode_page_token(later, encode_page_token(table.scan, "bolt/1")).value(), "bolt/1");
  EXPECT_TRUE(decode_page_token(later, table.forge('P', "bolt/2")));
  for (const auto& key : TenantScan::Keys{"", "acme/1", "bolt0", "bolt/" + std::string(model::kKeyMax, 'x')})
    EXPECT_FALSE(decode_page_token(later, table.forge('P', key))) << key;
}

TEST(BoundCursor, snapshots_keep_their_selected_keys_and_show_no_others) {
  for_each_tenant_scan([](TenantScan& table) {
    auto positions = table.positions();
    std::sort(positions.begin(), positions.end());
    InstantCursor before;
    before.position = model::encode_cursor({table.scan.reverse, positions[7], {}});
    for (size_t i = 0; i < positions.size(); i += 5) before.snapshots.push_back({positions[i], {"p1"}, i + 1});
    const auto cursor = export_cursor(table.map, table.scan, encode_instant_cursor(before));
    EXPECT_EQ(table.foreign_name_in(cursor), "");
    const auto after = decode_instant_cursor(import_cursor(table.scan, cursor).value()).value();
    for (const auto& key : table.selected()) {
      const auto position = model::key_mapping(table.map).routing_key(key);
      for (const auto& start : {model::ScanStart{position, false}, model::ScanStart{position + '\0', true}})
        EXPECT_EQ(snapshot_at(after.snapshots, start)->number, snapshot_at(before.snapshots, start)->number);
    }
  });
}

TEST(BoundCursor, a_hash_position_skips_only_unselected_keys_of_its_hash) {
  const model::Interval keys{"bolt/", "bolt0"};
  EXPECT_EQ(public_hash_position(keys, "1234acme/1"), "1234bolt/");
  EXPECT_EQ(public_hash_position(keys, "1234bolt/1"), "1234bolt/1");
  EXPECT_EQ(public_hash_position(keys, "1234cove/1"), "1235");
  EXPECT_EQ(public_hash_position(keys, "1234"), "1234");
  const std::string last(4, '\xff');
  EXPECT_EQ(public_hash_position(keys, last + "cove/1"), std::string(model::kRoutingKeyMax + 1, '\xff'));
}

TEST(BoundCursor, only_a_hash_table_refuses_a_reverse_scan) {
  for_each_tenant_scan([](TenantScan& table) {
    table.scan.reverse = true;
    EXPECT_EQ(model::scan_start(model::key_mapping(table.map), table.scan).has_value(),
              table.map.keyspace != model::Keyspace::hash);
  });
}

}  // namespace
}  // namespace cantle::client
