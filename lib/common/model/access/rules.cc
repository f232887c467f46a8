#include "lib/common/model/access/rules.h"

#include "lib/common/model/messages/method.h"

namespace cantle::model::access {

Rule rule_for(std::string_view method) {
  const auto* found = find_method(method);
  return found == nullptr ? Rule{} : found->rule();
}

bool allows_all_tables(const Principal& principal, Rule rule) { return allows(principal, rule, "*"); }

bool allows(const Principal& principal, Rule rule, std::string_view table) {
  const auto accepts = [&](unsigned role) { return (rule.roles & role) != 0; };
  return accepts(kAnyone) || (accepts(kServer) && principal.is_server) ||
         (accepts(kOperator) && principal.is_operator) || (accepts(kAnyReader) && !principal.reads.empty()) ||
         (accepts(kReader) && principal.reads.contains(table)) ||
         (accepts(kWriter) && principal.writes.contains(table));
}

std::string least_role(Rule rule) {
  if ((rule.roles & (kReader | kAnyReader)) != 0) return "reader";
  if ((rule.roles & kWriter) != 0) return "writer";
  return (rule.roles & kOperator) != 0 ? "operator" : "server";
}

}  // namespace cantle::model::access
