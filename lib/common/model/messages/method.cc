#include "lib/common/model/messages/method.h"

#include <unordered_map>

#include "lib/common/base/check.h"
#include "lib/common/model/messages/method_list.h"

namespace cantle::model {

std::span<const MethodInfo> all_methods() { return kMethodList; }

const MethodInfo* find_method(std::string_view name) {
  static const auto by_name = [] {
    std::unordered_map<std::string_view, const MethodInfo*> map;
    for (const auto& method : all_methods()) CHECK(map.emplace(method.name(), &method).second);
    return map;
  }();
  const auto found = by_name.find(name);
  return found == by_name.end() ? nullptr : found->second;
}

}  // namespace cantle::model
