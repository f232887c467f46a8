// Name records: the names of long keys, for the event `expired`.
//
// A long name is stored in its key's value, which is gone when the event occurs. So while the event is enabled, a
// commit that gives such a key a TTL also copies the name to a record that expires a little later.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "lib/common/model/messages/txn_messages.h"

namespace cantle::respgate {

class Workspace;

std::string name_record_key(std::string_view digest_key);
// Appends the writes for the keys that the run has written. Call it before their values are saved. Throws RunStopped.
void write_name_records(Workspace& run, std::vector<model::TxnOp>& ops);

}  // namespace cantle::respgate
