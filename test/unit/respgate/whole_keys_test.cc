#include "lib/control/partc/key_audit.h"
#include "lib/redis/damage_list.h"
#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

class WholeKeys : public RespHarness {
 protected:
  void push(const std::string& key, size_t count, size_t bytes) {
    Args args{"rpush", key};
    args.insert(args.end(), count, std::string(bytes, 'v'));
    ASSERT_EQ(show(args), std::to_string(count));
  }

  DamageList audit() const {
    model::Metadata table;
    table.options[model::kRedisFormatOption] = model::kRedisPagedValue;
    partc::KeyAudit keys(table);
    for (const auto& [key, state] : store_.records) EXPECT_TRUE(keys.add(key, state.value));
    DamageList list;
    const auto damaged = keys.finish();
    for (const auto& key : damaged.value()) list.emplace(key.stored_key, key.tree);
    return list;
  }
};

TEST_F(WholeKeys, the_audit_names_the_key_of_each_missing_or_changed_record) {
  push("deep", 900, 200);
  ASSERT_GT(top_of_record(store_.records.at("deep").value).children.at(0).level, 0);
  db_ = 3;
  push(std::string(1000, 'n'), 1, kPagePartBytes + 100);
  EXPECT_EQ(audit(), DamageList());
  const auto intact = store_.records;
  for (const auto& [key, state] : intact) {
    if (!model::is_redis_tree_key(key)) continue;
    const auto tree = tree_of_stored(key, state.value);
    const DamageList expected{{intact.at(owner_key(tree)).value, tree}};
    store_.records[key].value[0] ^= 1;
    ASSERT_EQ(audit(), expected);
    store_.records.erase(key);
    ASSERT_EQ(audit(), expected);
    store_.records[key] = state;
  }
  store_.records.erase("deep");
  EXPECT_EQ(audit(), DamageList());
}

TEST_F(WholeKeys, a_listed_key_can_be_read_from_the_cache_and_deleted_but_not_changed) {
  push("list", 200, 200);
  store_.records.erase(store_.records.lower_bound(std::string(kPageKeyPrefix)));
  store_.page_cache().damaged = decode_damage_list(encode_damage_list(audit()));
  for (const auto& change : {Args{"rpush", "list", "x"}, Args{"rename", "list", "other"}})
    EXPECT_NE(show(change).find("missing or damaged"), std::string::npos);
  EXPECT_EQ(show({"copy", "list", "saved"}), "1");
  EXPECT_EQ(show({"del", "list"}), "1");
  push("list", 200, 200);
  EXPECT_EQ(show({"rpush", "list", "x"}), "201");
  EXPECT_EQ(audit(), DamageList());
}

TEST_F(WholeKeys, deleting_a_second_head_of_a_tree_leaves_the_owner_intact) {
  push("list", 200, 200);
  const auto head = store_.records.at("list").value;
  store_.put("twin", head);
  EXPECT_EQ(audit(), (DamageList{{"twin", top_of_record(head).tree}}));
  EXPECT_EQ(show({"del", "twin"}), "1");
  EXPECT_EQ(audit(), DamageList());
}

}  // namespace
}  // namespace cantle::respgate
