// Reads a plan that `splitter plan` or `zkctl quorum recover plan` printed, with or without --json.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "lib/client/json/json.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/result.h"
#include "lib/common/base/utf8.h"
#include "lib/common/daemon/json.h"
#include "lib/common/daemon/output.h"

namespace cantle::client {

constexpr size_t kPlanFileBytesMax = size_t{1} << 20;

struct PlanFile {
  std::string text;                   // the plan itself; in JSON, the member "text"
  std::vector<JsonMember> summary{};  // the members of a JSON plan

  static base::Result<PlanFile> parse(const std::string& content);
  // Fails if the summary contradicts `planned`, so that an edit to it is not silently ignored.
  base::Status check_summary(const std::vector<std::pair<std::string, daemon::Cell>>& planned) const;
};

inline base::Result<PlanFile> PlanFile::parse(const std::string& content) {
  const size_t start = content.find_first_not_of(" \t\r\n");
  if (start == std::string::npos || content[start] != '{') return PlanFile{content};
  TRY_ASSIGN(const auto members, parse_json_object(content));
  const auto plan = std::ranges::find(members, "text", &JsonMember::name);
  if (plan == members.end())
    return base::fail(base::Code::invalid, "the JSON has no member 'text'; create the file with the plan subcommand");
  return PlanFile{plan->text, members};
}

inline base::Status PlanFile::check_summary(const std::vector<std::pair<std::string, daemon::Cell>>& planned) const {
  for (const auto& [name, cell] : planned) {
    const auto differs = [this](const std::string& field, const std::string& printed) {
      const auto member = std::ranges::find(summary, field, &JsonMember::name);
      return member != summary.end() && member->text != printed;
    };
    auto printed = cell.plain();
    const auto* bytes = std::get_if<daemon::Bytes>(&cell.value());
    // A plan of release 1.0 has binary keys in %XX form too.
    if (bytes != nullptr) printed = base::is_utf8(bytes->value) ? bytes->value : base::escape(bytes->value);
    if (differs(name, printed) || (bytes != nullptr && differs(name + "_b64", daemon::to_base64(bytes->value))))
      return base::fail(base::Code::invalid,
                        "'" + name + "' differs from the plan in 'text'; make a new plan instead of editing it");
  }
  return base::ok();
}

}  // namespace cantle::client
