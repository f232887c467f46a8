// ReadSet: sends the reads and the commit of a transaction. client::ReadSet and client::Reservations hold its state.
//
// Keys that the run is expected to need wait in a queue, and each request takes as many of them as fit. A run that
// keeps reading keys one by one becomes a trial run, which fills that queue: it sees every unread key as absent.
//
// A transaction reserves after repeated conflicts, in a long run that writes or has conflicted, and in its first
// request if its keys are contended.
//
// Invariants
//   * Within a run, a key keeps the version that the run first used.
//   * Only used keys are checked or count towards a limit, so reading too much causes no conflict or refusal.
//   * A predicted state has no version, so the commit checks its value and expiry time.
//   * Nothing from a trial run is committed or returned.
#pragma once

#include <list>
#include <set>
#include <span>

#include "cmd/respgate/txn/store.h"
#include "lib/client/txn/logic/read_set.h"

namespace cantle::respgate {

model::TxnOp get_op(const std::string& table, const KeyRead& read);
// Sends a small read, because any request makes the client fetch the table's map if it has none or an outdated one.
base::Status fetch_map(Store& store);

class ReadSet {
 public:
  explicit ReadSet(Store& store) : store_(store) {}

  // Reads the first of the keys that it lacks, and queues those that do not fit in the request. Without `may_divide`,
  // too many bytes are an error instead. False: a key whose first bytes were used has changed.
  base::Result<bool> fetch(std::span<const KeyRead> keys, bool may_divide = false);
  const model::TxnValue* use(const std::string& key, bool whole);  // null unless fetched
  const model::TxnValue* peek(const std::string& key) const;       // likewise, but the commit does not check it
  base::Result<model::ScanReply> scan(model::ScanRequest request);

  bool empty() const { return reads_.keys.empty(); }
  size_t size() const { return reads_.keys.size(); }
  size_t bytes() const { return bytes_; }  // in memory
  size_t used_keys() const { return reads_.used_keys; }
  size_t used_bytes() const { return run_.used_bytes; }  // of their names and values
  bool has_ranges() const { return !reads_.ranges.empty(); }
  // Whether everything was read at one instant, so that a run without writes needs no checks.
  bool is_snapshot() const { return reads_.is_snapshot() && !run_.used_prediction; }
  void add_checks(std::vector<model::TxnOp>& ops) const;
  // `drains`: see DrainRule.
  base::Result<model::TxnReply> commit(std::vector<model::TxnOp> ops, bool drains = false);

  // The table has refused a write because it is full. True: another run may get through.
  bool retry_when_full(const base::Error& error, bool drains);
  bool table_full() const { return table_full_.has_value(); }

  // Lets the first run take predictions instead of reading, and trains the predictor with every read.
  void use_predictor(ValuePredictor* predictor) { predictor_ = predictor; }
  bool used_prediction() const { return run_.used_prediction; }

  void allow_trials() { trials_left_ = kTrialsMax; }
  bool is_trial() const { return run_.trial; }
  // Counts a step of the run. True: it is a trial run that should end.
  bool trial_is_over();
  // The run has proved large. If its keys should have been reserved, it becomes a trial run that is over.
  void note_large_run();
  // A trial run would repeat the scan, so there will be none.
  void note_large_scan() {
    trials_left_ = 0;
    expect_long_run();
  }

  // Without this call, it reserves only after conflicts.
  void expect_writes(bool contended);
  // Whether the run has reserved keys, and is younger than the time for which it first reserved them.
  bool reservation_covers_run() const { return reservations_.covers(store_.now()); }
  void renew_if_due();  // may suspend

  // Each of these ends a run.
  void clear();
  void end_trial();
  void refresh();   // queues the keys that this run used
  void conflict();  // likewise, and after repeated conflicts it reserves them
  // Keeps the other keys the first time. That saves a read, so the loser of a conflict can commit next.
  void conflict(const std::string& key, model::TxnValue current);
  uint64_t conflicts() const { return reservations_.conflicts(); }
  // Notes that this version of a head has a bad page. True if an earlier run noted the same.
  bool confirm_damage(const std::string& key, const model::Version& version) {
    return !suspects_.emplace(key, version).second;
  }

 private:
  static constexpr size_t kTrialsMax = 6, kReadsBeforeTrial = 64;
  static constexpr size_t kPredictedBytesMax = size_t{256} << 10;

  struct Read : client::RecordedRead {
    bool whole = false, guessed = false, predicted = false;
  };
  struct Run {
    size_t used_bytes = 0;
    size_t small_requests = 0;
    size_t completions = 0;  // of values whose first bytes had been read
    bool trial = false, used_prediction = false;
    bool unreserved = false;  // it is a trial run only for that reason
    bool validated_in_pieces = false;
    size_t guesses_left = 0, steps_since_guess = 0;
  };

  bool lacks(const KeyRead& read) const;
  void predict(std::span<const KeyRead> keys);
  bool starts_trial();
  void guess(const KeyRead& read);
  std::vector<KeyRead> take_expected(size_t count);
  base::Result<bool> fetch_distinct(std::span<const KeyRead> wanted);
  void set_state(Read& read, model::TxnValue state);
  std::list<KeyRead> used_in_order() const;
  void keep_for_next_run();
  base::Result<bool> update_to_snapshot();
  base::Status add_value_checks(std::vector<model::TxnOp>& ops);
  bool expect_long_run();
  Store::Reserve read_reservation() const;
  base::Result<model::TxnReply> send_reads(std::span<const KeyRead> keys);
  base::Result<model::TxnReply> send_commit(std::vector<model::TxnOp> ops, bool drain);

  Store& store_;
  client::ReadSet<std::string, Read> reads_;
  client::Reservations reservations_;
  std::list<KeyRead> expected_;
  size_t bytes_ = 0;
  size_t request_keys_ = model::kTxnKeysMax;
  Run run_;
  ValuePredictor* predictor_ = nullptr;
  bool first_run_ = true, writes_ = false;
  size_t trials_left_ = 0, reads_before_trial_ = kReadsBeforeTrial;
  std::set<std::pair<std::string, model::Version>> suspects_;
  std::optional<base::Error> table_full_;
  bool checks_values_ = false;
};

}  // namespace cantle::respgate
