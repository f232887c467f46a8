// Recognizes a JSON reply that is only one page of a longer result.
#pragma once

#include <string>
#include <vector>

#include "lib/client/json/json.h"

namespace cantle::client {

// `members` are those of the object that encloses the records, without the records. Returns the name of a field that
// announces another page, such as DynamoDB's LastEvaluatedKey, or an empty string if this is the last page.
std::string next_page_field(const std::vector<JsonMember>& members);

}  // namespace cantle::client
