#include "lib/common/daemon/access/roles_file.h"

#include <gtest/gtest.h>

#include "lib/common/base/random.h"
#include "lib/common/model/access/rules.h"

namespace cantle::daemon {
namespace {

namespace access = model::access;

base::Result<access::Policy> roles(const std::string& text) {
  return parse_roles(text, [](const std::string& user) { return user == "ops" ? std::optional(7U) : std::nullopt; });
}

TEST(RolesFile, identifies_by_token_before_certificate_and_user) {
  const auto hash = access::hash_token("t");
  const auto policy = roles("[a]\ntoken-sha256 = " + hash + "\n[b]\ncertificate = db1\n[c]\nuser = ops, 8\n").value();
  EXPECT_EQ(policy.identify({hash, "db1", 7})->name, "a");
  EXPECT_EQ(policy.identify({"", "db1", {}})->name, "b");
  EXPECT_EQ(policy.identify({"", "", 7})->name, "c");
  EXPECT_EQ(policy.identify({"", "", 8})->name, "c");
  EXPECT_TRUE(policy.identify({"", "db10", 0})->anonymous());
  EXPECT_EQ(policy.identify({access::hash_token(hash), "db1", 7}), nullptr);
}

TEST(RolesFile, everyone_has_the_anonymous_tables_but_is_not_permissive) {
  const auto policy =
      roles("[a]\nuser = 1\n[anonymous]\nreader = news\npermissive = True\n[a]\nwriter = log-*").value();
  const auto& who = *policy.identify({.uid = 1});
  EXPECT_TRUE(policy.anonymous->permissive);
  EXPECT_FALSE(who.permissive);
  EXPECT_TRUE(allows(who, access::rule_for("get"), "news"));
  EXPECT_TRUE(allows(who, access::rule_for("get"), "log-1"));
  EXPECT_FALSE(allows(who, access::rule_for("put"), "news"));
  EXPECT_FALSE(allows(who, access::rule_for("get"), "newsroom"));
  EXPECT_FALSE(allows(who, access::rule_for("get"), "log"));
}

TEST(RolesFile, refuses_mistakes_with_their_line) {
  for (const std::string text :
       {"\nreader = t", "[a]\nreader = a*b", "[a]\nreader =", "[a]\noperator = yes", "[a]\noperator", "[a.b]\nuser = 1",
        "[a]\ntoken-sha256 = abcd", "[a]\nuser = stranger", "[a]\nuser = 4294967296", "[a]\ncertificate = \"\"",
        "[anonymous]\nserver = true", "a.user = 7\nb.user = ops"}) {
    const auto policy = roles(text);
    ASSERT_FALSE(policy) << text;
    EXPECT_TRUE(policy.error().text.starts_with("line 2: ")) << policy.error().text;
  }
  EXPECT_FALSE(roles("# empty\n"));
}

// A reload relies on this to keep a connection open.
TEST(RolesFile, a_principal_with_the_roles_of_another_may_make_all_its_calls) {
  const char* lines[] = {"reader = a",  "reader = a*", "reader = ab*", "reader = *",      "writer = ab",
                         "writer = a*", "writer = b",  "writer = *",   "operator = true", "server = true"};
  base::SeededRandom random(1);
  const auto draw = [&] {
    std::string text = "[p]\nuser = 1\n";
    for (auto n = random.below(4); n > 0; --n) text.append(lines[random.below(std::size(lines))]).append("\n");
    return *roles(text)->identify({.uid = 1});
  };
  for (int round = 0; round < 500; ++round) {
    const auto before = draw(), after = draw();
    bool lost = false;
    for (const char* method : {"get", "put", "route", "servers", "status", "drain", "pipe.open"})
      for (const char* table : {"a", "ab", "abc", "ac", "b", "c"})
        lost |= allows(before, access::rule_for(method), table) && !allows(after, access::rule_for(method), table);
    EXPECT_EQ(after.has_roles_of(before), !lost) << round;
  }
}

}  // namespace
}  // namespace cantle::daemon
