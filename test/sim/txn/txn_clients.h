// TxnClients: transactions on the tables of a QuorumWorld, mixed with plain appends, gets and scans.
//
// Most keys hold lists, and their history must be strictly serializable. Each key takes only a few appends before a
// fresh one replaces it, so that values stay short and absent keys stay common. Transactions also scan ranges and
// insert into them. A few mirror keys are always put, incremented and deleted together, and every read must find them
// equal. Each write to them also appends to a log, so a check that a mirror is unchanged counts as a read of that log.
//
// Under all faults, about half of the partitions have no leader, and their transactions keep busy keys locked. So
// single operations probe the cluster, and a commit starts a burst unless the commit rate is met. Many transactions
// write rarely used keys, and most avoid partitions without a leader: requests that can only fail show little.
//
// A write is retried with its sequence number until it is answered or, now and then, abandoned. Copies of it arrive
// late at other servers. Violations are reported to the world.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/common/model/messages/txn_messages.h"
#include "test/sim/quorum/quorum_world.h"
#include "test/sim/rpc.h"
#include "test/support/serializable.h"

namespace cantle::sim {

// Describes a server's locks or decisions; empty if all servers run and none has any.
std::string txn_leftovers(QuorumWorld& world);

class TxnClients {
 public:
  // Of answers. The first three are of transactions across partitions.
  struct Counts {
    uint64_t commits = 0, checked_commits = 0, reads = 0, refusals = 0, repeats = 0, abandoned = 0;
    // Of successful transactions, by what they used.
    uint64_t ranges = 0, stamps = 0, compares = 0, results = 0, reserved = 0, large = 0;
  };
  static std::vector<std::string> split_keys() { return {"k1", "k2", "k3", "k4"}; }

  TxnClients(QuorumWorld& world, uint64_t seed);

  void start(uint64_t commits_per_second);    // across partitions
  void stop() { running_ = false; }           // like a crash of all clients
  void use_pieces() { uses_pieces_ = true; }  // send most writes as large transactions
  // Runs the world until a transaction on every partition of the range table and on the hash table has committed.
  void commit_everywhere(Duration limit);
  // Reads every key and checks the history. The faults must have ended.
  void verify();
  const Counts& counts() const { return counts_; }

 private:
  using Key = std::pair<std::string, std::string>;  // table and key
  struct Write {
    model::TxnRequest request{};
    bool plain = false;  // sent as `append`
    size_t entry = 0;    // in the history
    Instant began{};
    bool sent = false;
    bool maybe = false;  // an earlier request or a copy may still take effect
  };
  struct Client {
    Client(Scheduler& scheduler, uint64_t number)
        : process(scheduler, "t" + std::to_string(number), "client"), id(number) {}
    Process process;
    uint64_t id, series = 0;
    std::string server, last_error;
    bool persistent = false;  // never abandons a write, and starts nothing by itself
    bool busy = false;
    std::optional<model::Reservation> reservation;  // of the current run
    Write write;
  };

  Duration up_to(Duration most);
  int64_t now() const { return world_.scheduler.now().since_boot.count(); }
  std::string any_server();
  QuorumHost* leader_of(const Key& key);
  Key key_at(size_t table, size_t slot);
  std::vector<Key> draw_keys(size_t most);
  std::vector<Key> draw_cold_pair();
  std::vector<Key> mirrors();
  bool crosses_partitions(const std::vector<model::TxnOp>& ops) const;
  template <class Request>
  void route(Request& request, const std::string& table);
  void call(Client& client, const Key& home, Rpc rpc, Network::Reply done);

  void tick();
  void plan_burst();
  void start_operations(uint64_t count);
  void act(Client& client);
  void think(Client& client, std::function<void()> then);

  void get(Client& client, const Key& key);
  void scan(Client& client, const Key& key);
  using Values = std::vector<model::TxnValue>;
  // `done` gets no values if the read failed.
  void read(Client& client, const std::vector<Key>& keys, std::function<void(const Values&)> done);
  void read_lists(Client& client, const std::vector<Key>& keys, std::function<void(const Values&)> done);
  struct Scanned {
    std::vector<model::TxnOp> checks;  // one per page
    std::vector<serializable::Read> rows;
  };
  // `done` is not called if a page fails.
  void scan_pages(Client& client, model::ScanRequest request, Scanned scanned,
                  const std::function<void(Scanned)>& done);
  void check_mirrors(const Values& values);
  void record_read(int64_t begin, const Key& key, const std::string& value);

  void add_append(std::vector<model::TxnOp>& ops, serializable::Transaction& entry, const Key& key);
  void append(Client& client, const std::vector<Key>& keys, bool plain);
  void check_and_append(Client& client, const std::vector<Key>& keys, const Values& values);
  void scan_and_insert(Client& client);
  void watch_mirror(Client& client);
  void append_if_unchanged(Client& client, const std::vector<model::TxnOp>& checks);
  void write_mirrors(Client& client);
  void begin_write(Client& client, std::vector<model::TxnOp> ops, serializable::Transaction entry, bool plain);
  Rpc encode_write(const Write& write);
  void send(Client& client);
  void send_pieces(Client& client);
  void answered(Client& client, const Network::Answer& answer);
  void committed(Client& client, const model::TxnReply& reply);
  void check_results(const Write& write, const model::TxnReply& reply);
  void refused(Client& client, const model::TxnReply& reply);
  void retry(Client& client);
  void end_write(Client& client, serializable::Outcome outcome);

  QuorumWorld& world_;
  base::SeededRandom random_;
  size_t slots_;  // keys in use at a time, in each table
  std::deque<Client> clients_;
  Client closer_;
  bool running_ = false, uses_pieces_ = false;
  uint64_t commits_per_second_ = 0;
  Instant started_{};
  bool burst_planned_ = false;
  std::map<std::pair<size_t, size_t>, uint64_t> uses_;  // by table and slot
  std::set<Key> written_;
  uint64_t elements_ = 0;
  std::vector<serializable::Transaction> history_;
  Counts counts_;
};

}  // namespace cantle::sim
