#include "lib/common/model/messages/methods.h"

#include <gtest/gtest.h>

#include "cmd/partd/wire/write_methods.h"

namespace cantle::model {
namespace {

static_assert(!std::is_constructible_v<Method<NoFields>, std::string_view, uint8_t, unsigned, Audit>,
              "admission must be declared");
template <unsigned kRoles>
concept CompilesWithRoles = requires {
  typename std::bool_constant<Method<NoFields>("m", kOnPartd, kRoles, Audit::no, Admit::always).served_by(kOnPartd)>;
};
static_assert(CompilesWithRoles<kOperator> && !CompilesWithRoles<0>, "rights must be declared");

TEST(Methods, are_found_by_name_with_their_rights) {
  ASSERT_EQ(all_methods().size(), sizeof(Methods) / sizeof(MethodInfo));
  for (const auto& method : all_methods()) {
    EXPECT_EQ(find_method(method), &method) << method.name();
    EXPECT_NE(access::rule_for(method).roles, 0U) << method.name();
  }
  EXPECT_EQ(access::rule_for("put.other").roles, 0U);
}

TEST(Methods, that_writers_may_call_are_subject_to_overload_control) {
  for (const auto& method : all_methods())
    EXPECT_FALSE((method.rule().roles & kWriter) != 0 && method.admit() == Admit::always) << method.name();
}

TEST(Methods, that_write_stay_in_order_and_agree_with_their_plain_form) {
  for (const auto& method : all_methods()) {
    const auto* write = wire::find_write_method(method);
    EXPECT_EQ(write != nullptr, method.traits().via == Via::forward) << method.name();
    if (write == nullptr) continue;
    EXPECT_EQ(find_method(write->name)->admit(), method.admit()) << method.name();
  }
}

}  // namespace
}  // namespace cantle::model
