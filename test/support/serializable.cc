#include "test/support/serializable.h"

#include <algorithm>
#include <deque>
#include <map>
#include <set>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::serializable {
namespace {

std::string describe_list(const List& list) {
  std::string text;
  for (const auto element : list) text += (text.empty() ? "" : " ") + std::to_string(element);
  return "[" + text + "]";
}

class HistoryChecker {
 public:
  explicit HistoryChecker(const std::vector<Transaction>& history)
      : history_(history), committed_(history.size()), edges_(history.size()) {}

  Verdict run() {
    for (size_t t = 0; t < history_.size(); ++t) {
      for (size_t i = 0; i < history_[t].appends.size(); ++i)
        CHECK(writers_.emplace(history_[t].appends[i].element, Writer{t, i}).second);
      for (const auto& append : history_[t].appends) keys_.try_emplace(append.key);
      if (history_[t].outcome == Outcome::ok) note_committed(t);
    }
    while (!unread_.empty()) {
      const size_t t = unread_.front();
      unread_.pop_front();
      for (const auto& read : history_[t].reads) observe(t, read);
      for (const auto& scan : history_[t].scans) observe_scan(t, scan);
    }
    if (verdict_.anomaly == Anomaly::none) add_dependencies();
    if (verdict_.anomaly != Anomaly::none) return verdict_;
    add_real_time();
    find_cycle();
    return verdict_;
  }

 private:
  struct Writer {
    size_t transaction = 0, index = 0;
  };
  struct Key {
    List order;  // the longest read
    size_t longest_reader = 0;
    std::vector<std::pair<size_t, size_t>> reads;  // transaction and length
  };
  struct Edge {
    size_t to = 0;
    const char* kind = "";
  };

  void report(Anomaly anomaly, const std::string& text) {
    if (verdict_.anomaly == Anomaly::none) verdict_ = {anomaly, text};
  }

  std::string describe(size_t t) const {
    const auto& txn = history_[t];
    std::string text = "transaction " + std::to_string(t) + " (" + std::to_string(txn.begin) + "..";
    text += txn.outcome == Outcome::unknown ? "unknown" : std::to_string(txn.end);
    for (const auto& read : txn.reads) text += ", read " + read.key + " " + describe_list(read.list);
    for (const auto& scan : txn.scans) {
      text += ", scan " + scan.begin + ".." + scan.end;
      for (const auto& row : scan.rows) text += " " + row.key + " " + describe_list(row.list);
    }
    for (const auto& append : txn.appends) text += ", append " + append.key + " " + std::to_string(append.element);
    return text + ")";
  }

  void note_committed(size_t t) {
    if (!committed_[t]) unread_.push_back(t);
    committed_[t] = true;
  }

  // Extends the key's order by the new elements of a committed read.
  void observe(size_t t, const Read& read) {
    auto& key = keys_[read.key];
    key.reads.emplace_back(t, read.list.size());
    const auto [known, fresh] = std::ranges::mismatch(key.order, read.list);
    if (known != key.order.end() && fresh != read.list.end())
      return report(Anomaly::diverged,
                    describe(t) + " and " + describe(key.longest_reader) + " disagree on " + read.key);
    for (auto at = fresh; at != read.list.end(); ++at) {
      const auto fault = [&](Anomaly anomaly, const std::string& what) {
        report(anomaly, describe(t) + " reads element " + std::to_string(*at) + what);
      };
      const auto found = writers_.find(*at);
      if (found == writers_.end()) return fault(Anomaly::unwritten, ", which was never appended");
      const auto [writer, index] = found->second;
      const auto& appends = history_[writer].appends;
      if (appends[index].key != read.key) return fault(Anomaly::unwritten, ", which was appended to another key");
      if (history_[writer].outcome == Outcome::fail) return fault(Anomaly::aborted, " of failed " + describe(writer));
      if (!observed_.insert(*at).second) return fault(Anomaly::duplicate, " twice");
      for (size_t i = 0; i < index; ++i)
        if (appends[i].key == read.key && !observed_.contains(appends[i].element))
          return fault(Anomaly::reordered, " before an earlier append of " + describe(writer));
      note_committed(writer);
      key.order.push_back(*at);
      key.longest_reader = t;
    }
  }

  void observe_scan(size_t t, const Scan& scan) {
    std::set<std::string> found;
    for (const auto& row : scan.rows) {
      if (row.key < scan.begin || row.key >= scan.end || row.list.empty() || !found.insert(row.key).second)
        return report(Anomaly::stray_row, describe(t) + " cannot have found the row " + row.key);
      observe(t, row);
    }
    for (auto it = keys_.lower_bound(scan.begin); it != keys_.end() && it->first < scan.end; ++it)
      if (!found.contains(it->first)) it->second.reads.emplace_back(t, 0);
  }

  size_t writer_of(uint64_t element) const { return writers_.at(element).transaction; }
  void precedes(size_t first, size_t second, const char* kind) {
    if (first != second) edges_[first].push_back({second, kind});
  }

  void add_dependencies() {
    for (const auto& [name, key] : keys_) {
      for (size_t i = 1; i < key.order.size(); ++i)
        precedes(writer_of(key.order[i - 1]), writer_of(key.order[i]), "write-write");
      for (const auto& [reader, length] : key.reads) {
        // A transaction that reads its own append is a cycle too.
        if (length > 0) edges_[writer_of(key.order[length - 1])].push_back({reader, "write-read"});
        if (length < key.order.size()) precedes(reader, writer_of(key.order[length]), "read-write");
      }
    }
    for (const auto& [element, writer] : writers_)
      if (committed_[writer.transaction] && !observed_.contains(element)) add_unobserved(writer);
  }

  // A committed append that was never read follows every read of its key.
  void add_unobserved(const Writer& writer) {
    const auto& txn = history_[writer.transaction];
    const auto& name = txn.appends[writer.index].key;
    for (const auto& [reader, length] : keys_[name].reads) {
      if (txn.outcome == Outcome::ok && txn.end < history_[reader].begin)
        report(Anomaly::lost,
               describe(reader) + " lacks the append to " + name + " of " + describe(writer.transaction));
      precedes(reader, writer.transaction, "read-write");
    }
  }

  // The end of each transaction is an extra node. A chain through them replaces a quadratic number of edges.
  void add_real_time() {
    std::vector<std::pair<int64_t, size_t>> ends;
    for (size_t t = 0; t < history_.size(); ++t)
      if (history_[t].outcome == Outcome::ok) ends.emplace_back(history_[t].end, t);
    std::ranges::sort(ends);
    const size_t first = history_.size();
    edges_.resize(first + ends.size());
    for (size_t i = 0; i < ends.size(); ++i) {
      precedes(ends[i].second, first + i, "real time");
      if (i > 0) precedes(first + i - 1, first + i, "real time");
    }
    for (size_t t = 0; t < history_.size(); ++t) {
      const auto earlier = std::ranges::lower_bound(ends, std::pair(history_[t].begin, size_t{0})) - ends.begin();
      if (committed_[t] && earlier > 0) precedes(first + static_cast<size_t>(earlier) - 1, t, "real time");
    }
  }

  // Depth first: an edge to a node on the path closes a cycle.
  void find_cycle() {
    enum class Mark : uint8_t { unseen, on_path, done };
    std::vector<Mark> marks(edges_.size(), Mark::unseen);
    std::vector<std::pair<size_t, size_t>> path;  // node, and its next edge
    for (size_t root = 0; root < edges_.size(); ++root) {
      if (marks[root] == Mark::unseen) path.emplace_back(root, 0);
      while (!path.empty()) {
        const auto [node, next] = path.back();
        marks[node] = next == edges_[node].size() ? Mark::done : Mark::on_path;
        if (marks[node] == Mark::done) {
          path.pop_back();
          continue;
        }
        ++path.back().second;
        const size_t to = edges_[node][next].to;
        if (marks[to] == Mark::on_path) return report(Anomaly::cycle, "dependency cycle:" + shortest_cycle(to));
        if (marks[to] == Mark::unseen) path.emplace_back(to, 0);
      }
    }
  }

  std::string shortest_cycle(size_t start) const {
    std::map<size_t, Edge> reached_from;
    for (std::deque<size_t> queue{start}; !reached_from.contains(start); queue.pop_front())
      for (const auto& edge : edges_[queue.front()])
        if (reached_from.emplace(edge.to, Edge{queue.front(), edge.kind}).second) queue.push_back(edge.to);
    std::string text;
    size_t node = start;
    do {
      const auto& back = reached_from.at(node);
      node = back.to;
      if (node < history_.size()) text.insert(0, "\n  " + describe(node) + " precedes the next by " + back.kind);
    } while (node != start);
    return text;
  }

  const std::vector<Transaction>& history_;
  std::vector<bool> committed_;
  std::deque<size_t> unread_;  // committed transactions whose reads have not been examined
  std::map<uint64_t, Writer> writers_;
  std::set<uint64_t> observed_;
  std::map<std::string, Key> keys_;
  std::vector<std::vector<Edge>> edges_;
  Verdict verdict_;
};

}  // namespace

Verdict check(const std::vector<Transaction>& history) { return HistoryChecker(history).run(); }

}  // namespace cantle::serializable
