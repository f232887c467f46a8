// Reads a dump of one instant so that it survives the loss of its snapshots. See "Dumps" in lib/design/tools.md.
//
// A pipe cannot take back what was printed, and an instant cannot be read again once its snapshots are gone. So the
// records first go to private temporary files, and are printed only when all have been read. After a loss, the read
// continues from new snapshots, and a watch brings the earlier records to their instant, as in a backup.
//
// Invariants
//   * All records that are printed are of one instant, in the order of the scan.
//   * The pages take at most a third of the free space, and the changes another third. If the pages need more, the
//     records so far are printed and the rest follows directly. From then on, a lost snapshot fails the dump.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "lib/common/model/messages/mark_messages.h"
#include "lib/control/partc/pages.h"

namespace cantle::partc {

// One scan, from one set of snapshots.
struct DumpPass {
  std::string cursor;                       // empty: the start of the selection
  bool needs_mark = false;                  // even if the scan could do without
  std::shared_ptr<const model::Mark> mark;  // of the scan; it sets this before it passes a record on

  void apply_to(model::ScanRequest& request) const {
    if (!cursor.empty()) request.cursor = cursor;
    request.consistent = request.consistent || needs_mark;
  }
};

struct DumpSource {
  client::MapPtr map;
  base::Duration timeout{};
  bool may_resume = false;  // it reads the whole table in ascending order; any other read starts over after a loss
  std::function<base::Status(DumpPass&, const client::EachRecord&)> read;
  // Called now and then before printing begins, with the number of records so far. False ends the dump without error.
  std::function<bool(uint64_t)> still_wanted;
};

// Runs the client's loop.
base::Status read_then_print(client::Client& client, const DumpSource& source, const client::EachRecord& print);

}  // namespace cantle::partc
