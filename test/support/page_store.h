// PageStore: the pages of respgate's trees in a map, with counters and an audit for leaked and missing records.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "cmd/respgate/data/value.h"
#include "cmd/respgate/tree/page_cache.h"
#include "lib/common/base/check.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::respgate {

struct BadTestPage {};

class PageStore : public PageSource {
 public:
  static constexpr size_t kRecordMax = size_t{1} << 20;

  explicit PageStore(PageCache& cache, uint64_t seed = 1) : PageSource(cache), random(seed) {}

  std::vector<PageRecord> read_pages(const std::vector<std::string>& keys) override {
    ++batches;
    reads += keys.size();
    std::vector<PageRecord> results(keys.size());
    for (size_t i = 0; i < keys.size(); ++i)
      if (const auto found = records.find(keys[i]); found != records.end()) results[i] = found->second;
    return results;
  }
  void bad_page(TreeId) override { throw BadTestPage(); }
  void page_used(size_t) override {
    if (uses_left-- == 0) throw BadTestPage();
  }

  PageTarget target(bool staged) {
    PageTarget out{*this, random, *mapping, "key", staged};
    out.begin = [this](TreeId tree, bool created) { CHECK(trees.insert(tree).second || !created); };
    const auto put = [this, staged](bool fresh, const std::string& key, std::string record) {
      CHECK(record.size() <= kRecordMax && !deleted_.contains(key) && (fresh ? !records.contains(key) : !staged));
      ++written.records;
      written.bytes += key.size() + record.size();
      records[key] = std::move(record);
    };
    out.put = std::bind_front(put, false);
    out.put_fresh = std::bind_front(put, true);
    return out;
  }

  // False if a key was absent.
  bool erase(const std::vector<std::string>& keys) {
    size_t erased = 0;
    for (const auto& key : keys) erased += records.erase(key);
    deleted_.insert(keys.begin(), keys.end());
    return erased == keys.size();
  }

  // Saves the value and decodes it again. Returns its record, which is empty if there is none.
  std::string commit(Value& value, bool staged = false) {
    const auto bound = unsaved_totals(value, kRecordMax);
    written = {};
    const auto saved = save_value(value, target(staged), kRecordMax);
    auto record = saved.record.value_or("");
    CHECK(record.size() <= kRecordMax && written.records < bound.records &&
          written.bytes + record.size() <= bound.bytes);
    erase(saved.freed);
    if (saved.record) value = decode_value(record, *this);
    return record;
  }

  // The records that none of the trees reaches. Throws if a page is missing or has two parents. Bypasses the cache.
  std::vector<std::string> unreachable(std::vector<TreeTop> tops) const {
    PageCache none(0);
    PageStore rest(none);
    rest.records = records;
    for (auto& [tree, refs] : tops) {
      for (size_t next = 0; next < refs.size(); ++next) {
        const auto page = rest.load_page(tree, refs[next]);
        std::vector<std::string> keys;
        add_page_keys(keys, tree, refs[next]);
        rest.erase(keys);
        add_children(refs, *page);
      }
    }
    std::vector<std::string> keys;
    for (const auto& [key, record] : rest.records) keys.push_back(key);
    return keys;
  }

  base::SeededRandom random;
  const model::KeyMapping* mapping = &model::identity_mapping();
  std::map<std::string, std::string> records;
  std::set<TreeId> trees;
  size_t reads = 0, batches = 0, uses_left = SIZE_MAX;
  PageTotals written;

 private:
  std::set<std::string> deleted_;
};

}  // namespace cantle::respgate
