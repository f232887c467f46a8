#include "cmd/partd/wire/write_methods.h"

#include <algorithm>
#include <array>

#include "lib/common/model/messages/method_list.h"

namespace cantle::wire {
namespace {

constexpr auto kWriteMethods = std::to_array<WriteMethod>({
    {kRpc.put, decode_put},
    {kRpc.del, decode_delete},
    {kRpc.batch, decode_batch},
    {kRpc.cas, decode_cas},
    {kRpc.append, decode_append},
    {kRpc.incr, decode_incr},
    {kRpc.update, decode_update},
    {kRpc.touch, decode_touch},
    {"expire", decode_expire},
});

// An alias such as put.ttl has the row of its plain method. Clients of 1.0.0 send these for writes that set an expiry.
// With -fsanitize=undefined, string_view::find() is not a constant expression.
constexpr auto write_method_of(std::string_view method) {
  const std::string_view name(method.begin(), std::ranges::find(method, '.'));
  return std::ranges::find(kWriteMethods, name, &WriteMethod::name);
}

constexpr bool has_decoder_if_it_writes(const model::MethodInfo& method) {
  const bool writes = method.admit() == model::Admit::write || method.admit() == model::Admit::batch;
  return writes == (write_method_of(method) != kWriteMethods.end());
}
static_assert(std::ranges::all_of(model::kMethodList, has_decoder_if_it_writes),
              "a method needs a row here exactly if it is admitted as a write or a batch");

}  // namespace

const WriteMethod* find_write_method(std::string_view method) {
  const auto* found = write_method_of(method);
  return found == kWriteMethods.end() ? nullptr : found;
}

}  // namespace cantle::wire
