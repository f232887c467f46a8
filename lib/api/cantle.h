/* The C interface of the cantle client library; see cantle.h(3).
 *
 *   cantle_client* client = cantle_open(&(cantle_client_options){.endpoints = "db1:7410,db2:7410"});
 *   cantle_future* future = cantle_get(client, "orders", cantle_text_key("2024-001"), NULL);
 *   const cantle_result* result = cantle_future_wait(future, CANTLE_FOREVER);
 *   if (result->code == CANTLE_OK) use(result->records[0].value);
 *   cantle_future_free(future);
 *   cantle_client_free(client);
 *
 * Errors: every request returns a future, never NULL, and reports all errors there, including a NULL or malformed
 *   argument. Functions that create other handles return NULL only if memory or descriptors have run out.
 * Ownership: arguments are copied before a call returns. A result lives as long as its future. Free each handle once,
 *   in any order; freeing NULL does nothing.
 * Threads: any thread may use any handle, but not while another thread frees it. Only cantle_future_wait() waits for
 *   the cluster, and the library never calls application code.
 * Cancellation: cantle_future_cancel() stops a request. Freeing a future only discards its result.
 * Fork: in the child, requests on inherited handles fail with CANTLE_CANCELLED. Free them and open a new client.
 *
 * In options, zero selects the default, and NULL selects all defaults. Times are in milliseconds.
 * Later releases may add fields to the end of cantle_result and of the structures that have a `size` field; the others
 * do not change. Set `size` to the sizeof of the structure. 0 means the layout of release 1.0, which ends there.
 */
#ifndef CANTLE_H
#define CANTLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct cantle_client cantle_client;
typedef struct cantle_consumer cantle_consumer;
typedef struct cantle_future cantle_future;
typedef struct cantle_lock cantle_lock;
typedef struct cantle_queue cantle_queue;
typedef struct cantle_scanner cantle_scanner;
typedef struct cantle_txn cantle_txn;
typedef struct cantle_watch cantle_watch;
typedef struct cantle_writer cantle_writer;

/* As a TTL: the record never expires. As a wait: no limit. */
#define CANTLE_FOREVER INT64_MAX

/* A write that fails with any code but CANTLE_OUTCOME_UNKNOWN had no effect. */
typedef int32_t cantle_code;
enum {
  CANTLE_OK,
  CANTLE_NOT_FOUND,
  CANTLE_CONDITION_FAILED,
  CANTLE_NO_SUCH_TABLE,
  CANTLE_INVALID,
  CANTLE_TOO_LARGE,
  CANTLE_DENIED,
  CANTLE_UNAVAILABLE,
  CANTLE_OVERLOADED,
  CANTLE_OUTCOME_UNKNOWN,
  CANTLE_EXPIRED,
  CANTLE_CANCELLED,
  CANTLE_SERVER_ERROR,
  CANTLE_CONFLICT = 100 /* run the transaction again */
};

/* The release of the library, such as "1.0.0". */
const char* cantle_version(void);

/* --- Records and results --- */

typedef struct cantle_bytes {
  const char* data; /* may be NULL if size is 0 */
  size_t size;
} cantle_bytes;

typedef struct cantle_key {
  cantle_bytes name;
  const double* point; /* spatial tables only */
  size_t dimensions;
} cantle_key;

/* These two point into `text`. */
static inline cantle_bytes cantle_text(const char* text) {
  const cantle_bytes bytes = {text, text ? strlen(text) : 0};
  return bytes;
}
static inline cantle_key cantle_text_key(const char* text) {
  const cantle_key key = {cantle_text(text), NULL, 0}; /* NOLINT(modernize-use-nullptr) */
  return key;
}

typedef int32_t cantle_state;
enum {
  CANTLE_RECORD_PRESENT, /* in a watch: the record was written */
  CANTLE_RECORD_ABSENT,  /* in a watch: it was deleted */
  CANTLE_RECORD_EXPIRED  /* only in a watch */
};

/* A NUL byte follows the name and the value. An absent record of a read has only its state. */
typedef struct cantle_record {
  cantle_key key;
  cantle_bytes value;
  uint64_t length;    /* of the whole value, which CANTLE_OP_HEAD shortens */
  int64_t expires_ms; /* Unix time; 0: never */
  cantle_state state;
  char version[44]; /* 40 hexadecimal digits; a later version of a key compares greater */
} cantle_record;

typedef struct cantle_page {
  const cantle_record* records;
  size_t record_count;
  cantle_bytes cursor; /* empty: the scan is complete */
} cantle_page;

typedef struct cantle_table {
  const char* name;
  const char* replication;
  const char* keyspace;
  uint64_t partitions;
  int64_t ttl_ms; /* the default for writes; 0: none */
} cantle_table;

/* Each request names the fields that it sets. The others are zero or empty. */
typedef struct cantle_result {
  cantle_code code;
  bool synced;
  bool results_lost;
  const char* message; /* never NULL */
  const char* version; /* never NULL */
  int64_t expires_ms;  /* Unix time; 0: never; -1: not known */
  int64_t number;
  const cantle_record* records;
  size_t record_count;
  cantle_bytes cursor;
  const cantle_page* pages;
  size_t page_count;
  const int64_t* numbers;
  size_t number_count;
  const cantle_table* tables;
  size_t table_count;
  cantle_bytes stamp;
  cantle_bytes retry;
} cantle_result;

/* --- Tuple keys; see cantle(7) --- */

typedef int32_t cantle_element_type;
enum {
  CANTLE_ELEMENT_NULL,
  CANTLE_ELEMENT_BYTES,       /* bytes */
  CANTLE_ELEMENT_TEXT,        /* bytes, in UTF-8 */
  CANTLE_ELEMENT_TUPLE,       /* elements, count */
  CANTLE_ELEMENT_INTEGER,     /* integer */
  CANTLE_ELEMENT_BIG_INTEGER, /* bytes: the magnitude, most significant byte first; integer: -1 if it is negative */
  CANTLE_ELEMENT_FLOAT,       /* real, stored in 32 bits */
  CANTLE_ELEMENT_DOUBLE,      /* real */
  CANTLE_ELEMENT_BOOL,        /* integer: 0 or 1 */
  CANTLE_ELEMENT_UUID         /* bytes: 16 of them */
};

typedef struct cantle_element {
  cantle_element_type type;
  int64_t integer;
  double real;
  cantle_bytes bytes;
  const struct cantle_element* elements;
  size_t count;
} cantle_element;

typedef struct cantle_tuple {
  cantle_code code;
  const char* message;            /* never NULL */
  cantle_bytes packed;            /* a key, bound or tuple prefix. After an error, every request refuses it */
  const cantle_element* elements; /* only from cantle_unpack() */
  size_t count;
} cantle_tuple;

cantle_tuple* cantle_pack(const cantle_element* elements, size_t count);
/* An integer is a CANTLE_ELEMENT_BIG_INTEGER only if it does not fit in int64_t. */
cantle_tuple* cantle_unpack(cantle_bytes key);
void cantle_tuple_free(cantle_tuple* tuple);

/* --- Futures --- */

/* Returns NULL if the result is not ready after `wait_ms`, which may be 0. Signals do not end the wait. */
const cantle_result* cantle_future_wait(cantle_future* future, int64_t wait_ms);
/* Stops a call on a cantle_client, a commit or cantle_consumer_next(): it sends and retries nothing more, but what it
 * has sent may still be applied. The result is then CANTLE_CANCELLED, CANTLE_OUTCOME_UNKNOWN, or that of the last
 * request. Connecting, closing and cantle_end_scan() cannot be cancelled. To stop other calls, free their handle. */
void cantle_future_cancel(cantle_future* future);
void cantle_future_free(cantle_future* future);

/* A queue tells an event loop which futures are ready. Its descriptor is readable while it holds tags. */
cantle_queue* cantle_queue_new(void);
int cantle_queue_fd(const cantle_queue* queue);
/* Adds `tag` to the queue once the future is ready. A later call for the same future replaces this one. If the future
 * is freed first, the tag may or may not arrive. */
cantle_code cantle_queue_add(cantle_queue* queue, cantle_future* future, uint64_t tag);
/* Removes up to `capacity` tags, and returns their number. */
size_t cantle_queue_take(cantle_queue* queue, uint64_t* tags, size_t capacity);
void cantle_queue_free(cantle_queue* queue);

/* --- Clients --- */

typedef struct cantle_client_options {
  const char* endpoints; /* comma-separated partd addresses */
  const char* token;
  const char* tls_ca; /* paths of PEM files; without tls_ca, TLS is off */
  const char* tls_cert;
  const char* tls_key;
  int64_t timeout_ms;   /* for each request, including retries; default: 10 seconds */
  uint64_t max_pending; /* further requests fail with CANTLE_OVERLOADED; default: 4096 */
  bool stored;          /* return encoded Redis values as they are stored; see cantle-redis(7) */
  size_t size;
} cantle_client_options;

/* Connects on first use. If the options are invalid, every request reports that. */
cantle_client* cantle_open(const cantle_client_options* options);
/* Returns that error, or CANTLE_OK. Unless `message` is NULL, it gets a text that lives as long as the client. */
cantle_code cantle_open_error(const cantle_client* client, const char** message);
/* True in a forked child of the process that opened the client. The child needs a new client. */
bool cantle_inherited(const cantle_client* client);
/* Succeeds once an endpoint has answered. Call it to find wrong settings at startup. */
cantle_future* cantle_connect(cantle_client* client);
/* Reads the TLS files again, for new connections. A failure changes nothing. */
cantle_future* cantle_reload_tls(cantle_client* client);
/* Cancels watches and waits for locks, lets the other requests finish, and releases the locks. */
cantle_future* cantle_close(cantle_client* client);
/* Closes the client in the background. Wait for cantle_close() first if the process is about to exit. */
void cantle_client_free(cantle_client* client);

/* --- Tables --- */

typedef struct cantle_table_options {
  const char* keyspace;       /* range (default), hash or space:N */
  const char* replication;    /* quorum (default) or push */
  const char* const* options; /* NAME=VALUE, as in zkctl table create --option */
  size_t option_count;
  uint32_t replicas;
  uint32_t buckets;
  int64_t timeout_ms;
  size_t size;
} cantle_table_options;

/* Also succeeds if the table exists, unless its keyspace or replication differs from one that is given. */
cantle_future* cantle_create_table(cantle_client* client, const char* name, const cantle_table_options* options);
/* Deletes all records of the table. */
cantle_future* cantle_drop_table(cantle_client* client, const char* name, int64_t timeout_ms);
/* tables: those that the client may read or write, sorted by name. */
cantle_future* cantle_list_tables(cantle_client* client, int64_t timeout_ms);

/* --- Reads and writes --- */

/* Consistency levels; see cantle(7). The last three are for reads of quorum tables. */
typedef int32_t cantle_level;
enum {
  CANTLE_LEVEL_DEFAULT,
  CANTLE_LEVEL_ONE,
  CANTLE_LEVEL_MAJORITY,
  CANTLE_LEVEL_ALL,
  CANTLE_LEVEL_LINEARIZABLE,
  CANTLE_LEVEL_SESSION,
  CANTLE_LEVEL_ANY
};

typedef int32_t cantle_expect;
enum { CANTLE_EXPECT_NOTHING, CANTLE_EXPECT_ABSENT, CANTLE_EXPECT_PRESENT, CANTLE_EXPECT_VALUE, CANTLE_EXPECT_VERSION };

/* An option that does not apply to a request is invalid. `expect` and `keep_ttl` need a quorum table. */
typedef struct cantle_options {
  int64_t timeout_ms;
  int64_t ttl_ms; /* default: the table's. Append, increment and keep_ttl use it only for a new record */
  cantle_level level;
  cantle_expect expect;  /* put and delete: fail with CANTLE_CONDITION_FAILED unless this holds */
  cantle_bytes expected; /* the value or version for `expect` */
  bool keep_ttl;         /* put: an existing record keeps its expiry time */
  bool dry_run;          /* delete_prefix and delete_range: only count */
  size_t size;
} cantle_options;

typedef int32_t cantle_op_kind;
enum {
  CANTLE_OP_PUT = 1,      /* value, ttl_ms */
  CANTLE_OP_PUT_KEEP_TTL, /* value, ttl_ms */
  CANTLE_OP_DELETE,
  CANTLE_OP_INCREMENT, /* by `number`; ttl_ms */
  CANTLE_OP_APPEND,    /* value, ttl_ms */
  CANTLE_OP_GET,
  CANTLE_OP_HEAD, /* a get of the first `number` bytes */
  CANTLE_OP_CHECK_ABSENT,
  CANTLE_OP_CHECK_PRESENT,
  CANTLE_OP_CHECK_VALUE,    /* value */
  CANTLE_OP_CHECK_VERSION,  /* the version is in `value` */
  CANTLE_OP_CHECK_NUMBER,   /* the value is a decimal number from `number` to `most`; a missing key counts as 0 */
  CANTLE_OP_CHECK_UNCHANGED /* a stamp of cantle_execute() is in `value`; no table and no key */
};

/* One operation of a batch or a transaction. */
typedef struct cantle_op {
  cantle_op_kind kind;
  const char* table;
  cantle_key key;
  cantle_bytes value;
  int64_t number;
  int64_t most;
  int64_t ttl_ms;
} cantle_op;

/* records[0], or CANTLE_NOT_FOUND. */
cantle_future* cantle_get(cantle_client* client, const char* table, cantle_key key, const cantle_options* options);
/* records: one for each key, in the same order. On a quorum table, all are from one instant. */
cantle_future* cantle_get_many(cantle_client* client, const char* table, const cantle_key* keys, size_t count,
                               const cantle_options* options);
/* version; with keep_ttl, also expires_ms. */
cantle_future* cantle_put(cantle_client* client, const char* table, cantle_key key, cantle_bytes value,
                          const cantle_options* options);
/* version. A missing key is not an error. */
cantle_future* cantle_delete(cantle_client* client, const char* table, cantle_key key, const cantle_options* options);
/* Applies puts and deletes in one partition of one table atomically. The TTL is in `options`, not in the operations.
 * records: only the version of each write. */
cantle_future* cantle_batch(cantle_client* client, const cantle_op* ops, size_t count, const cantle_options* options);
/* As cantle_delete_range(), for a prefix of bytes. */
cantle_future* cantle_delete_prefix(cantle_client* client, const char* table, cantle_bytes prefix,
                                    const cantle_options* options);

/* These four need a quorum table. */
/* number: 1 if the key existed, otherwise 0. */
cantle_future* cantle_delete_existing(cantle_client* client, const char* table, cantle_key key,
                                      const cantle_options* options);
/* number: the new length. */
cantle_future* cantle_append(cantle_client* client, const char* table, cantle_key key, cantle_bytes bytes,
                             const cantle_options* options);
/* number: the new value; version, expires_ms. */
cantle_future* cantle_increment(cantle_client* client, const char* table, cantle_key key, int64_t by,
                                const cantle_options* options);
/* Gives a record the TTL in `options`. version, expires_ms; or CANTLE_NOT_FOUND. */
cantle_future* cantle_touch(cantle_client* client, const char* table, cantle_key key, const cantle_options* options);

/* --- Bulk writes --- */

/* Writes any number of records in parallel batches, with bounded memory. Not atomic; a key's last write wins. The
 * timeout applies to each batch. Only one call may be pending. After a write has failed, every call reports that. */
cantle_writer* cantle_writer_open(cantle_client* client, const char* table, const cantle_options* options);
/* These two are ready when the writer has room for more. The writes may not be stored yet. */
cantle_future* cantle_writer_put(cantle_writer* writer, const cantle_key* keys, const cantle_bytes* values,
                                 size_t count);
cantle_future* cantle_writer_delete(cantle_writer* writer, const cantle_key* keys, size_t count);
/* Ready when all writes so far are stored. */
cantle_future* cantle_writer_flush(cantle_writer* writer);
/* The number of leading writes that are stored. Later ones may be stored too, also after an error. */
uint64_t cantle_writer_written(const cantle_writer* writer);
/* Discards the writes that have not been sent, so flush first. */
void cantle_writer_free(cantle_writer* writer);

/* --- Scans and range deletes --- */

/* Selects the keys that have `prefix` and lie from `begin` to `end`. Spatial tables accept only a box. */
typedef struct cantle_range {
  const char* table;
  cantle_bytes prefix;
  cantle_bytes begin;
  cantle_bytes end;  /* exclusive */
  const double* low; /* the corners of a box: inclusive, and possibly infinite */
  const double* high;
  size_t dimensions;
  cantle_bytes cursor; /* of the previous page, with the same table, selection and direction */
  uint32_t limit;      /* records per page; default: the server's maximum */
  bool reverse;        /* invalid on a hash table */
  bool keys_only;
  bool consistent;   /* all pages show one instant, even with a limit; invalid where that is impossible */
  bool tuple_prefix; /* `prefix` is a packed tuple, and matches whole elements only */
} cantle_range;

/* number: the records deleted. Not atomic; it can be repeated after an error. The range needs a prefix, a bound or a
 * box, and cannot have the fields from `cursor` to `consistent`. */
cantle_future* cantle_delete_range(cantle_client* client, const cantle_range* range, const cantle_options* options);

/* Reads a range from start to end, with read-ahead. On a quorum table, all records are from one instant, however
 * slowly they are read. Here `limit` counts the records of the whole scan, and `cursor` is invalid. */
cantle_scanner* cantle_scanner_open(cantle_client* client, const cantle_range* range, const cantle_options* options);
/* records, which may be none; number: 1 if more may follow, or 0 at the end. Only one call may be pending. Freeing the
 * future loses its records. */
cantle_future* cantle_scanner_next(cantle_scanner* scanner);
/* Releases the scan's snapshots, and cancels a pending cantle_scanner_next(). */
void cantle_scanner_free(cantle_scanner* scanner);

/* records, which may be none, and cursor, which is empty once the scan is complete. On a quorum table, a page is from
 * one instant. Without a limit, or with `consistent`, its cursor continues that instant, and the client keeps the
 * snapshots for up to 10 minutes. Otherwise the cursor holds no server state. */
cantle_future* cantle_scan(cantle_client* client, const cantle_range* range, const cantle_options* options);
/* Frees the snapshots of a scan that stops before its last page. */
cantle_future* cantle_end_scan(cantle_client* client, const char* table, cantle_bytes cursor);
/* A page for a web application. records: `limit` of them (default: 100; at most 10,000), or fewer on the last page;
 * cursor: a URL-safe token for the next call, which never expires, or empty. `consistent` is invalid. */
cantle_future* cantle_get_page(cantle_client* client, const cantle_range* range, const cantle_options* options);
/* number: the records that a complete scan would return. */
cantle_future* cantle_count(cantle_client* client, const cantle_range* range, const cantle_options* options);

/* --- Transactions; see cantle-guide(7) --- */

/* Reads and checks see the transaction's earlier writes. Reads go to the servers; writes and checks are buffered.
 * Calls take effect in the order in which they are made. The timeout applies to each request, and no run starts after
 * it. After an error, the transaction cannot commit. */
cantle_txn* cantle_txn_begin(cantle_client* client, int64_t timeout_ms);
/* Takes gets and heads. records: one for each. */
cantle_future* cantle_txn_read(cantle_txn* txn, const cantle_op* ops, size_t count);
/* records: all in the range, or the first `limit` and a cursor. */
cantle_future* cantle_txn_scan(cantle_txn* txn, const cantle_range* range);
/* As the two above, but they add no conflict. They are neither repeatable nor from one instant. */
cantle_future* cantle_txn_snapshot_read(cantle_txn* txn, const cantle_op* ops, size_t count);
cantle_future* cantle_txn_snapshot_scan(cantle_txn* txn, const cantle_range* range);
/* Deletes the stored records of a prefix or key range and the earlier writes in it, but not later ones. The commit
 * scans the range, and conflicts with other writes to it during that time. */
cantle_code cantle_txn_delete_range(cantle_txn* txn, const cantle_range* range);
/* Adds a write or a check. It fails for a wrong argument or at a limit; the commit reports all other errors. */
cantle_code cantle_txn_add(cantle_txn* txn, const cantle_op* op);
/* Savepoints form a stack of up to 1000. A release removes the latest. A rollback also undoes the writes and checks
 * after it, but no error, and the commit still depends on all reads. */
cantle_code cantle_txn_savepoint(cantle_txn* txn);
cantle_code cantle_txn_release(cantle_txn* txn);
cantle_code cantle_txn_rollback(cantle_txn* txn);
/* Ready at once. After one of the five functions above has failed, it has the run's error and its message. */
cantle_future* cantle_txn_error(cantle_txn* txn);
/* CANTLE_CONFLICT: something that was read has changed. The transaction is empty again; repeat its reads and writes.
 * Any other result ends it. CANTLE_CONDITION_FAILED sets number: which of the run's checks failed, from 0. */
cantle_future* cantle_txn_commit(cantle_txn* txn);
/* As a commit that discards the writes and checks. Use it before reporting a decision that is based on the reads. */
cantle_future* cantle_txn_confirm(cantle_txn* txn);
/* Abandons the transaction and cancels its pending reads, unless its commit has been requested. */
void cantle_txn_free(cantle_txn* txn);

typedef struct cantle_request {
  const cantle_op* ops;
  size_t op_count;
  const cantle_range* scans; /* scans and stamps cannot be combined with writes */
  size_t scan_count;
  bool stamp;         /* return a stamp for CANTLE_OP_CHECK_UNCHANGED */
  cantle_bytes retry; /* with `stamp`: from the commit that failed last */
  int64_t timeout_ms;
  size_t size;
} cantle_request;

/* Runs a list of operations as one transaction. records: one for each get or head; numbers: the result of each
 * increment; pages: one for each scan; stamp. With results_lost, it has committed but these are empty.
 * CANTLE_CONDITION_FAILED sets number: the index of the check, or -1 if that is not known; records: the checked record,
 * if it exists; and retry. A check or get after a write of its key is invalid. */
cantle_future* cantle_execute(cantle_client* client, const cantle_request* request);

/* --- Watches; see cantle-guide(7) --- */

typedef struct cantle_watch_options {
  cantle_bytes prefix;
  cantle_bytes cursor; /* resume here; NULL data: start now; any other empty cursor is invalid */
  bool initial;        /* without a cursor: start with the current contents */
  int64_t timeout_ms;  /* fail when a partition has been unreachable for this long; default: 30 seconds */
  bool tuple_prefix;   /* as in cantle_range */
  size_t size;
} cantle_watch_options;

/* Does not block, but the watch reports every later write of this client. */
cantle_watch* cantle_watch_open(cantle_client* client, const char* table, const cantle_watch_options* options);
/* records: up to 1024 changes, or none after `wait_ms`; cursor, which resumes after them; synced: the watch has
 * started, and any initial contents have been delivered. Only one call may be pending. Freeing the future loses its
 * changes, so keep it after an interrupted wait. */
cantle_future* cantle_watch_next(cantle_watch* watch, int64_t wait_ms);
/* Cancels a pending cantle_watch_next(). */
void cantle_watch_free(cantle_watch* watch);

/* --- Consumers: watches whose changes take effect exactly once; see cantle-guide(7) --- */

typedef struct cantle_consumer_options {
  cantle_bytes prefix;
  bool tuple_prefix;
  bool initial;        /* without a checkpoint: start with the current contents */
  uint32_t batch_size; /* the most changes in one batch; default and limit: 1024 */
  size_t size;
} cantle_consumer_options;

/* The consumer keeps its position in a reserved record that `checkpoint` names. Both tables must be quorum tables. */
cantle_consumer* cantle_consumer_open(cantle_client* client, const char* table, const char* checkpoint_table,
                                      cantle_key checkpoint, const cantle_consumer_options* options);
/* number: 1 for a batch, whose records may be none, to claim and apply in a transaction. Otherwise 0, after `wait_ms`
 * or at most 3 seconds; synced: the changes from before the consumer was opened are applied.
 * CANTLE_EXPIRED: to start again, claim this result in a transaction that clears the derived data.
 * Call it again whatever the outcome of that transaction, and after an outage. It offers the same changes until they
 * have been applied, and pauses between attempts. After a claim that was not committed, as after a timeout or
 * CANTLE_TOO_LARGE, it offers fewer at a time. Only one call may be pending. */
cantle_future* cantle_consumer_next(cantle_consumer* consumer, int64_t wait_ms);
/* Makes this run of the transaction move the checkpoint past the last batch. number: 1; or 0 if another instance was
 * first, and the commit will discard all writes. */
cantle_future* cantle_consumer_claim(cantle_consumer* consumer, cantle_txn* txn);
void cantle_consumer_free(cantle_consumer* consumer);
/* Writes the name of that reserved record to `name`, which has room for CANTLE_KEY_MAX bytes, and returns its size, or
 * 0 if an argument is invalid. In a spatial table, the record is at the origin. Get it to inspect the checkpoint, or
 * delete it to make the consumer start again. */
#define CANTLE_KEY_MAX 480
size_t cantle_checkpoint_name(cantle_key checkpoint, char* name);

/* --- Locks and elections; see cantle-guide(7) --- */

typedef struct cantle_lock_options {
  int64_t ttl_ms;     /* a dead holder keeps the lock this long; 1 second to 24 hours; default: 15 seconds */
  const char* owner;  /* stored in the record; default: the host name and process ID */
  int64_t timeout_ms; /* for acquiring and releasing while the cluster does not answer */
  size_t size;
} cantle_lock_options;

/* A handle acquires its lock once. The client then renews it in the background. */
cantle_lock* cantle_lock_new(cantle_client* client, const char* table, cantle_key key,
                             const cantle_lock_options* options);
/* version: the fencing token, which is greater for every later holder. CANTLE_CONDITION_FAILED: other holders kept
 * the lock for all of `wait_ms`, which may be 0. Waiters are served in order. */
cantle_future* cantle_lock_acquire(cantle_lock* lock, int64_t wait_ms);
/* False once the lock is released or may be lost. */
bool cantle_lock_held(const cantle_lock* lock);
/* Becomes ready with an error when the lock is lost or was not acquired, and with CANTLE_OK when it is released. */
cantle_future* cantle_lock_ended(cantle_lock* lock);
/* A check for any transaction, which holds while the servers still have this lock. It lives as long as the handle.
 * NULL until the lock is acquired. If a transaction fails with the `number` of this check, the lock is lost. */
const cantle_op* cantle_lock_check(const cantle_lock* lock);
/* CANTLE_CONDITION_FAILED: the lock was lost or is not held. After other errors it expires by itself. */
cantle_future* cantle_lock_release(cantle_lock* lock);
/* Cancels the wait for the lock, or releases it in the background. */
void cantle_lock_free(cantle_lock* lock);

/* A lock whose holder is the leader of an election. `owner` is the value that observers get. cantle_lock_acquire()
 * waits through outages. Create a new handle for each term. */
cantle_lock* cantle_campaign_new(cantle_client* client, const char* table, cantle_key key,
                                 const cantle_lock_options* options);
/* Waits for a leader whose token is not `known_token`, which may be NULL. records[0]: its value, and its token as the
 * version. CANTLE_NOT_FOUND: there is none after `wait_ms`. It reports an outage only if `wait_ms` is 0. */
cantle_future* cantle_leader(cantle_client* client, const char* table, cantle_key key, const char* known_token,
                             int64_t wait_ms);

#ifdef __cplusplus
}
#endif

#endif
