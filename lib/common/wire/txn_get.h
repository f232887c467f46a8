// The encoding of a record in the reply to txn.get. It has no field names, because they would cost more than the read.
//
//   nil | [] | [stamp] | [stamp, value, expires_ms, length]      unanswered, locked, absent or found
//
// Like codec.h, include it in .cc files only.
#pragma once

#include "lib/common/model/messages/txn_get.h"
#include "lib/common/wire/codec.h"

namespace cantle::model {

inline void put(wire::Writer& w, const TxnGetRecord& record) {
  using State = TxnGetRecord::State;
  if (record.state == State::unanswered) return w.nil();
  if (record.state == State::locked) return w.array(0);
  w.array(record.state == State::found ? 4 : 1);
  w.bin(record.stamp.view());
  if (record.state == State::absent) return;
  w.bin(record.value);
  w.uint(record.expires_ms);
  w.uint(record.length);
}

inline bool get(wire::codec::Decoder& d, TxnGetRecord& record) {
  using State = TxnGetRecord::State;
  uint32_t count = 0;
  if (!d.in.array(&count)) return d.in.nil() || d.wrong("array");
  record.state = count == 0 ? State::locked : count == 1 ? State::absent : State::found;
  if (count == 0) return true;
  if (!wire::get(d, record.stamp)) return false;
  return count == 1 ||
         (count == 4 && d.in.text(&record.value) && d.in.uint(&record.expires_ms) && d.in.uint(&record.length)) ||
         d.wrong("stamp, value, expiry time and length");
}

}  // namespace cantle::model
