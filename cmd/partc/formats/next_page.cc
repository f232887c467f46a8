#include "cmd/partc/formats/next_page.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <string_view>

#include "cmd/partc/formats/json_record.h"

namespace cantle::client {
namespace {

// Ignores case and punctuation, so that nextPageToken and next_page_token are the same name.
bool is_paging_name(std::string name) {
  static constexpr std::string_view kNames[] = {"continuationtoken",
                                                "continue",
                                                "exceededtransferlimit",
                                                "hasmore",
                                                "hasnextpage",
                                                "istruncated",
                                                "lastevaluatedkey",
                                                "more",
                                                "next",
                                                "nextcontinuationtoken",
                                                "nextcursor",
                                                "nextlink",
                                                "nextmarker",
                                                "nextpage",
                                                "nextpagetoken",
                                                "nextpageurl",
                                                "nextrecordsurl",
                                                "nexttoken",
                                                "odatanextlink"};
  std::erase_if(name, [](unsigned char c) { return !absl::ascii_isalpha(c); });
  absl::AsciiStrToLower(&name);
  return std::ranges::contains(kNames, name);
}

struct PagingFields {
  std::string set;
  std::string set_to_true;  // the reply may have several lists, of which only some are complete
  bool last_page = false;   // a field such as has_more is false; some services still send a cursor then
};

// Also searches nested objects, for fields such as links.next and data.users.pageInfo.hasNextPage.
void find_paging_fields(const std::vector<JsonMember>& members, int levels, PagingFields* found) {
  for (const auto& m : members) {
    if (is_paging_name(m.name)) {
      const bool is_false = m.kind == JsonMember::Kind::boolean && m.text == "false";
      const auto& text = m.kind == JsonMember::Kind::nested ? m.json : m.text;
      found->last_page = found->last_page || is_false;
      if (m.kind == JsonMember::Kind::boolean && !is_false) found->set_to_true = m.name;
      if (m.kind != JsonMember::Kind::null && !text.empty() && text != "0" && text != "{}" && text != "[]")
        found->set = m.name;
    } else if (levels > 0 && m.json.starts_with('{')) {
      if (const auto inner = parse_input_object(m.json)) find_paging_fields(*inner, levels - 1, found);
    }
  }
}

}  // namespace

std::string next_page_field(const std::vector<JsonMember>& members) {
  constexpr int kLevelsMax = 16;
  PagingFields found;
  find_paging_fields(members, kLevelsMax, &found);
  return found.last_page ? found.set_to_true : found.set;
}

}  // namespace cantle::client
