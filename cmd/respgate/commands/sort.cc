// SORT and SORT_RO.
#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdlib>
#include <deque>
#include <tuple>
#include <vector>

#include "cmd/respgate/commands/collections.h"
#include "cmd/respgate/commands/string_value.h"

namespace cantle::respgate {

namespace {

constexpr size_t kSortBatch = 512;  // elements whose BY or GET keys are read together

// The argument of BY or GET: `#`, or `prefix*suffix` and optionally `->field`. Any other pattern finds nothing.
class SortPattern {
 public:
  explicit SortPattern(std::string_view text) : key_(text), star_(text.find('*')) {
    const size_t arrow = text.find("->", star_);
    if (arrow == std::string_view::npos || arrow + 2 == text.size()) return;
    key_ = text.substr(0, arrow);
    field_ = text.substr(arrow + 2);
  }

  bool names_keys() const { return star_ != std::string_view::npos; }
  std::string key_for(std::string_view element) const { return std::string(key_).replace(star_, 1, element); }

  // Null if the key is absent or has another type.
  Reply look_up(View& view, const std::string& element) const {
    if (!names_keys()) return key_ == "#" ? Reply::bulk(element) : Reply::null();
    const auto key = key_for(element);
    if (field_.empty()) {
      const auto value = StringValue::find(view, key);
      return value ? value->reply() : Reply::null();
    }
    const auto* hash = view.find<Hash>(key).value_or(nullptr);
    return hash != nullptr ? optional_bulk(hash->get(field_)) : Reply::null();
  }

 private:
  std::string_view key_, field_;
  size_t star_;
};

struct SortOptions {
  bool alpha = false, descending = false, unsorted = false;
  int64_t offset = 0, count = -1;
  std::optional<SortPattern> by{};
  std::vector<SortPattern> gets{};
  size_t store_at = 0;  // the destination's index in the arguments
};

base::Result<SortOptions> sort_options(const Args& args, bool may_store) {
  SortOptions options;
  for (size_t i = 2; i < args.size(); ++i) {
    const auto word = lower(args[i]);
    const size_t rest = args.size() - i - 1;
    if (word == "asc" || word == "desc") {
      options.descending = word == "desc";
    } else if (word == "alpha") {
      options.alpha = true;
    } else if (word == "limit" && rest >= 2) {
      TRY_ASSIGN(options.offset, integer_arg(args[++i]));
      TRY_ASSIGN(options.count, integer_arg(args[++i]));
    } else if (word == "by" && rest >= 1) {
      if (!options.by.emplace(args[++i]).names_keys()) options.unsorted = true;
    } else if (word == "get" && rest >= 1) {
      options.gets.emplace_back(args[++i]);
    } else if (word == "store" && rest >= 1 && may_store) {
      options.store_at = ++i;
    } else {
      return syntax_error();
    }
  }
  if (options.unsorted) options.by.reset();
  if (options.gets.empty()) options.gets.emplace_back("#");
  return options;
}

std::vector<size_t> sort_destination(const Args& args) {
  const auto options = sort_options(args, true);
  if (!options || options->store_at == 0) return {};
  return {options->store_at};
}

struct SortItem {
  double score = 0;      // with ALPHA, 1 if the BY value exists
  std::string weight{};  // with ALPHA, the BY value
  std::string element{};

  size_t memory() const { return sizeof(SortItem) + weight.size() + element.size(); }
  auto order() const { return std::tie(score, weight, element); }
};

// Selects the elements of the result. With LIMIT, it keeps only those that can still be part of it.
class ElementSorter {
 public:
  ElementSorter(View& view, SortOptions options) : view_(view), budget_(view), options_(std::move(options)) {}

  template <class T>
  base::Status select(const T& source) {
    const auto window = limit_slice({0, source.size()}, std::max<int64_t>(options_.offset, 0), options_.count);
    // A set has no order of its own, and the result should be repeatable.
    if (std::is_same_v<T, Set> && std::exchange(options_.unsorted, false)) options_.alpha = true;
    if (options_.unsorted) {
      const auto ranks = options_.descending ? window.mirrored(source.size()) : window;
      source.visit(ranks.begin, ranks.end, direction_of(options_.descending), [&](std::string_view element, auto...) {
        append(element);
        return true;
      });
      return base::ok();
    }
    base::Status status = base::ok();
    source.for_each([&](std::string_view element, auto...) {
      append(element);
      if (items_.size() - weighed_ < kSortBatch) return true;
      status = weigh_batch();
      if (items_.size() > 2 * window.end) keep_first(window.end);
      return status.has_value();
    });
    TRY(status);
    TRY(weigh_batch());
    keep_first(window.end);
    items_.erase(items_.begin(), items_.begin() + static_cast<ptrdiff_t>(window.begin));
    return base::ok();
  }

  Reply reply() {
    auto out = array_for(items_.size() * options_.gets.size());
    drain([&](Reply value) { return out.add(std::move(value)); });
    return out;
  }

  List list() {
    List out;
    drain([&](const Reply& value) {
      budget_.hold(value.bytes());
      out.push_back(value.text);
      return true;
    });
    return out;
  }

 private:
  void append(std::string_view element) {
    items_.push_back({.element = std::string(element)});
    budget_.hold(items_.back().memory());
  }

  void prefetch_batch(const SortPattern& pattern, size_t first) {
    if (!pattern.names_keys()) return;
    Budget names(view_);
    std::vector<std::string> keys;
    for (size_t i = first; i < std::min(first + kSortBatch, items_.size()); ++i)
      names.hold(keys.emplace_back(pattern.key_for(items_[i].element)).size());
    view_.prefetch(keys);
  }

  Reply look_up(const SortPattern& pattern, const std::string& element) {
    auto value = pattern.look_up(view_, element);
    if (value.oversized()) view_.exceed("a BY or GET value of SORT is larger than 64 MiB");
    budget_.step(value.bytes());
    return value;
  }

  base::Status weigh_batch() {
    if (options_.by) prefetch_batch(*options_.by, weighed_);
    for (; weighed_ < items_.size(); ++weighed_) {
      auto& item = items_[weighed_];
      const auto found = options_.by ? look_up(*options_.by, item.element) : Reply::null();
      if (options_.alpha) {
        item.score = found.kind == Reply::Kind::null ? 0 : 1;
        item.weight = found.text;
        budget_.hold(item.weight.size());
        continue;
      }
      // Unlike a score, a weight may be empty or start with white space.
      char* end = nullptr;
      errno = 0;
      item.score = std::strtod((options_.by ? found.text : item.element).c_str(), &end);
      if (*end == '\0' && errno != ERANGE && !std::isnan(item.score)) continue;
      items_.clear();
      return refuse("One or more scores can't be converted into double");
    }
    return base::ok();
  }

  void keep_first(size_t count) {
    std::sort(items_.begin(), items_.end(), [&](const SortItem& a, const SortItem& b) {
      budget_.step();
      return options_.descending ? b.order() < a.order() : a.order() < b.order();
    });
    for (; items_.size() > count; items_.pop_back()) budget_.release(items_.back().memory());
    weighed_ = items_.size();
  }

  // Passes the GET values of each element to `sink`.
  void drain(Visitor<Reply> sink) {
    for (size_t done = 0; !items_.empty(); ++done, items_.pop_front()) {
      for (const auto& pattern : options_.gets) {
        if (done % kSortBatch == 0) prefetch_batch(pattern, 0);
        if (!sink(look_up(pattern, items_.front().element))) return;
      }
      budget_.release(items_.front().memory());
    }
  }

  View& view_;
  Budget budget_;
  SortOptions options_;
  std::deque<SortItem> items_;
  size_t weighed_ = 0;  // the leading items that have their weights
};

base::Status select_sorted(const Call& call, ElementSorter& sorter) {
  if (const auto list = call.view.open<List>(call.key())) return sorter.select(**list);
  if (const auto members = call.view.open<Set>(call.key())) return sorter.select(**members);
  TRY_ASSIGN(const auto* scored, call.view.open<SortedSet>(call.key()));
  return sorter.select(*scored);
}

Outcome sort_elements(const Call& call) {
  TRY_ASSIGN(const auto options, sort_options(call.args, call.command.has(Command::write)));
  List result;
  {  // The sorter releases its memory before the view counts that of the stored list.
    ElementSorter sorter(call.view, options);
    TRY(select_sorted(call, sorter));
    if (options.store_at == 0) return sorter.reply();
    result = sorter.list();
  }
  return store_result(call.view, call.args[options.store_at], std::move(result));
}

}  // namespace

Commands sort_commands() {
  return {
      {"sort",
       -2,
       kWrite | Command::hidden_keys,
       {1, 1, 1, 0, sort_destination},
       sort_elements,
       WriteKind::adds,
       result_event('l', "sortstore")},
      {"sort_ro", -2, kRead | Command::hidden_keys, kOneKey, sort_elements},
  };
}

}  // namespace cantle::respgate
