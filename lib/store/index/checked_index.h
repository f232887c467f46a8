// Row checksums on top of any Index. open_lmdb() and MemIndexFactory apply this wrapper, so no reader can bypass it.
// design/store.md describes the stored format.
//
// Invariants, once WriteTxn::add_checksums() has finished
//   * A row is returned only if its key and value match their checksums.
//   * A key is reported missing only if the rows on both sides of it are intact and in order.
//   * Readers fail on a damaged record and in a quarantined range. Write transactions do not: a lookup deletes the
//     damaged row and quarantines every key that it could have had, and a cursor skips it.
//   * Any other damage condemns the index, except that damaged samples are skipped.
//
// Threads: as index.h.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "lib/store/index/index.h"
#include "lib/store/index/row_checksum.h"

namespace cantle::store {

constexpr size_t kDamagedRangesMax = 1024;  // more condemn the index

// The damage state of one snapshot or write transaction, for a layer that keeps rows of Db::records elsewhere.
class Integrity {
 public:
  virtual ~Integrity() = default;
  virtual bool writes() const = 0;
  virtual const IndexHeader& header() const = 0;
  virtual IndexHeader& change_header() = 0;
  virtual base::Error condemn(const std::string& why) = 0;
  // Noted keys are in IndexHealth::damaged until they are quarantined.
  virtual void note(const model::Interval& keys) = 0;
  virtual std::vector<model::Interval> noted() = 0;
  virtual base::Status quarantine(const model::Interval& keys) = 0;
  virtual bool is_quarantined(std::string_view key) const = 0;
};

std::unique_ptr<Index> with_checksums(std::unique_ptr<Index> raw);

}  // namespace cantle::store
