#include "lib/control/route/place.h"

#include <gtest/gtest.h>

namespace cantle::route {
namespace {

TEST(Place, separates_racks_and_hosts_before_it_considers_load) {
  const std::vector<Candidate> candidates{{{"a"}, "r1", 100, 0, 0, "h1"},
                                          {{"b"}, "r1", 100, 1, 0, "h1"},
                                          {{"c"}, "r1", 100, 2, 0, "h2"},
                                          {{"d"}, "r2", 100, 3, 0, "h3"}};
  EXPECT_EQ(place(candidates, 3).value(), (std::vector<model::ServerId>{{"a"}, {"d"}, {"c"}}));
  EXPECT_EQ(place(candidates, 1, {"r1"}).value().front().name, "d");
  EXPECT_EQ(place(candidates, 1, {"r1", "r2"}, {"h1", "h3"}).value().front().name, "c");
  EXPECT_EQ(place(candidates, 5).error().code, base::Code::unavailable);
}

TEST(Place, uses_every_host_before_it_evens_out_the_racks) {
  const std::vector<Candidate> candidates{{{"a"}, "r1", 100, 0, 0, "h1"}, {{"b"}, "r2", 100, 1, 0, "h4"}};
  EXPECT_EQ(place(candidates, 1, {"r1", "r2", "r2"}, {"h1", "h2", "h3"}).value().front().name, "b");
}

}  // namespace
}  // namespace cantle::route
