#include "cmd/respgate/sweep/logic/page_marks.h"

namespace cantle::respgate {

bool PageMarks::mark(uint64_t page, uint64_t tag, uint8_t level) {
  unmarked_.erase(page);
  return level > 0 && !finished_.contains(tag);
}

void PageMarks::expanded(uint64_t tag, uint8_t level) {
  // The walk may still fail below a higher page.
  if (level == 1) finished_.insert(tag);
}

}  // namespace cantle::respgate
