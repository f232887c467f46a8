#include "cmd/respgate/commands/collections.h"

#include <algorithm>
#include <numeric>
#include <vector>

namespace cantle::respgate {

namespace {

// An estimate for one element of one tree, with its header and the unused space in its page.
size_t element_memory(size_t bytes) { return (bytes + 10) * 3 / 2; }

}  // namespace

Reply array_for(uint64_t count, Reply::Kind kind) {
  Reply out{.kind = kind};
  if (count > kReplyBytesMax / sizeof(Reply))
    out.item_bytes = kReplyBytesMax;
  else
    out.items.reserve(count);
  return out;
}

Reply array_of_two(Reply first, Reply second) {
  auto out = array_for(2);
  out.add(std::move(first));
  out.add(std::move(second));
  return out;
}

void sort_items(View& view, Reply& reply, size_t stride) {
  if (reply.oversized()) return;
  Budget budget(view);
  const auto group = [&](size_t index) { return reply.items.data() + (index * stride); };
  std::vector<uint32_t> order(reply.items.size() / stride);
  std::iota(order.begin(), order.end(), 0);
  std::sort(order.begin(), order.end(), [&](uint32_t a, uint32_t b) {
    budget.step();
    return group(a)->text < group(b)->text;
  });
  // Applies the permutation cycle by cycle, because a second copy of the reply can be large.
  for (uint32_t start = 0; start < order.size(); ++start) {
    uint32_t at = start;
    while (order[at] != start) {
      budget.step();
      std::swap_ranges(group(at), group(at) + stride, group(order[at]));
      at = std::exchange(order[at], at);
    }
    order[at] = at;
  }
}

Reply set_reply(View& view, const Set& members) {
  auto out = array_for(members.size(), Reply::Kind::set);
  members.for_each([&](std::string_view member) { return out.add(bulk_of(member)); });
  sort_items(view, out, 1);
  return out;
}

Reply scored_reply(View& view, const SortedSet& members, Slice ranks, Direction direction, bool with_scores,
                   bool nested) {
  Budget budget(view);
  auto out = array_for(ranks.size() * (with_scores && !nested ? 2 : 1));
  members.visit(ranks.begin, ranks.end, direction, [&](std::string_view member, double score) {
    budget.step(member.size());
    return with_scores ? out.add_pair(bulk_of(member), Reply::real(score), nested) : out.add(bulk_of(member));
  });
  return out;
}

void add_result(Budget& budget, Set& result, std::string_view member, double /*unused_score*/) {
  budget.hold(result.insert(member) ? element_memory(member.size()) : 0);
}

void add_result(Budget& budget, SortedSet& result, std::string_view member, double score) {
  const bool added = result.set(member, score + 0.0);  // turns -0 into 0
  budget.hold(added ? 2 * element_memory(member.size() + sizeof(score)) : 0);
}

}  // namespace cantle::respgate
