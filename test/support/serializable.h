// Checks that a history of multi-key transactions is strictly serializable.
//
// Every record is a list, empty at first. Transactions read whole lists and append elements that are unique in the
// history, so the reads reveal the order of the appends to each key. A plain get or append is a transaction of one
// operation. The history is valid if each key has one order and the dependency graph has no cycle. Its edges are:
//   write-write  an append precedes the next append to the key
//   write-read   an append precedes the reads that end with it
//   read-write   a read precedes the appends that it lacks; a scan also precedes the inserts into its range
//   real time    a transaction precedes those that began after it ended
// The approach follows Adya's isolation graphs and the list-append test of Kingsbury and Alvaro's Elle.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "test/support/linear.h"

namespace cantle::serializable {

using linear::Outcome;
using List = std::vector<uint64_t>;

struct Read {
  std::string key{};
  List list{};
};
// Reads every key from `begin` to before `end`. The keys that `rows` lacks were absent, so their lists were empty.
struct Scan {
  std::string begin{}, end{};
  std::vector<Read> rows{};
};
struct Append {
  std::string key{};
  uint64_t element = 0;
};

// Reads see the state before the transaction's own appends. A check is a read of the list that it expects. With an
// unknown outcome, `end` is ignored, and the transaction counts only if one of its appends was read.
struct Transaction {
  std::vector<Read> reads{};
  std::vector<Append> appends{};
  int64_t begin = 0, end = 0;  // of one clock; equal instants are not ordered
  Outcome outcome = Outcome::ok;
  std::vector<Scan> scans{};
};

enum class Anomaly : uint8_t {
  none,
  unwritten,  // a list has an element that was not appended to it
  aborted,    // a list has an element of a failed transaction
  duplicate,  // a list has an element twice
  diverged,   // of two reads of a key, neither is a prefix of the other
  reordered,  // a transaction's appends to one key are out of order
  lost,       // no read has an append, although one began after it was acknowledged
  cycle,
  stray_row,  // a scan has a row that is outside its range, empty or repeated
};
struct Verdict {
  Anomaly anomaly = Anomaly::none;
  std::string text{};  // names the transactions involved
};

Verdict check(const std::vector<Transaction>& history);

}  // namespace cantle::serializable
