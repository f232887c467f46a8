// The limits of the tuple encoding, which cantle(7) describes.
#pragma once

#include <cstddef>

namespace cantle::api {

// Of tuples inside the outermost one. It bounds the recursion.
constexpr size_t kTupleDepthMax = 64;
// Throws Exception.
void check_tuple_depth(size_t depth);

}  // namespace cantle::api
