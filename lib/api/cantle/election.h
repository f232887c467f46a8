// Leader election; see libcantle(3).
//
//   cantle::Election election(client, "locks", "scheduler", {.value = my_url});
//   election.run([](cantle::Term& term) -> cantle::Status {
//     while (term.held())
//       if (auto status = term.transact(release_due_jobs); !status) return status;
//     return std::monostate();
//   }, [&] { return stopping.load(); }).value();
#pragma once

#include "client.h"

namespace cantle {
inline namespace v0 {

struct ElectionOptions {
  std::string value{};                      // for observers, up to 256 bytes; empty: the host name and process ID
  Duration ttl = std::chrono::seconds(15);  // a dead leader is replaced after this long; 1 second to 24 hours
};

struct Leader {
  std::string value;
  Version token;  // of its term
};

// One period of leadership. Any thread may use it until the function that got it returns.
class Term {
 public:
  Term(const Term&) = delete;
  Term& operator=(const Term&) = delete;

  // The fencing token, which is greater for every later term.
  const Version& token() const;
  // False once the term may have ended, or `stop` returns true. Does not block.
  bool held() const;
  // A check that holds while the servers still have this term. For any transaction.
  TxnOp check() const;
  // Client::transact() with that check as number 0. If it fails, the error is condition_failed and held() is false.
  Status transact(const std::function<Status(Transaction&)>& body, const TxnOptions& options = {});

 private:
  friend class Election;
  struct Impl;
  explicit Term(Impl& impl) : impl_(impl) {}
  Impl& impl_;
};

// The candidates and observers of one key in a quorum table. Any number of threads may share it.
class Election {
 public:
  using Stop = std::function<bool()>;  // called every 50 ms during a wait, and by Term::held()

  // Sends nothing. `client` must outlive it.
  Election(Client& client, std::string table, Key key, ElectionOptions options = {});

  // Waits to be elected, calls `lead` on this thread, and resigns. It campaigns again if the term was lost, or if
  // `lead` returns unavailable, overloaded or outcome_unknown. Otherwise it returns the result of `lead`, or passes on
  // its exception. It also returns when `stop` returns true, and when the table, key or options are wrong.
  Status run(const std::function<Status(Term&)>& lead, const Stop& stop = {}) const;
  // Unset: there is no leader at the moment.
  Result<std::optional<Leader>> leader() const;
  // Calls `on_leader` on this thread with the current leader and each new one, until `stop` returns true. It waits
  // through outages, and can miss a short term.
  Status observe(const std::function<void(const Leader&)>& on_leader, const Stop& stop = {}) const;

 private:
  Client& client_;
  std::string table_;
  Key key_;
  ElectionOptions options_;
};

}  // namespace v0
}  // namespace cantle
