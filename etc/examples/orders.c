/* A tour of cantle.h(3).
 *
 *   cc orders.c $(pkg-config --cflags --libs cantle) -o orders
 *   cantle-local run -- sh -c './orders "$CANTLE_LOCAL_ENDPOINTS"'
 */
#include <cantle.h>
#include <stdio.h>
#include <stdlib.h>

/* The result lives until the future is freed. */
static const cantle_result* wait_or_exit(cantle_future* future) {
  const cantle_result* result = cantle_future_wait(future, CANTLE_FOREVER);
  if (result->code == CANTLE_OK || result->code == CANTLE_CONFLICT) return result;
  fprintf(stderr, "orders: %s\n", result->message);
  exit(1);
}

static cantle_code finish(cantle_future* future) {
  const cantle_code code = wait_or_exit(future)->code;
  cantle_future_free(future);
  return code;
}

/* Takes a pear from the stock and records the order, or does neither. */
static bool order_pear(cantle_client* client, const char* order) {
  const cantle_op get = {.kind = CANTLE_OP_GET, .table = "orders", .key = cantle_text_key("stock/pear")};
  const cantle_op take = {.kind = CANTLE_OP_INCREMENT, .table = "orders", .key = get.key, .number = -1};
  const cantle_op put = {
      .kind = CANTLE_OP_PUT, .table = "orders", .key = cantle_text_key(order), .value = cantle_text("pear")};
  cantle_txn* txn = cantle_txn_begin(client, 0);
  bool in_stock = false;
  do {
    cantle_future* read = cantle_txn_read(txn, &get, 1);
    in_stock = strtol(wait_or_exit(read)->records[0].value.data, NULL, 10) > 0;
    cantle_future_free(read);
    if (in_stock) {
      cantle_txn_add(txn, &take);
      cantle_txn_add(txn, &put);
    }
  } while (finish(cantle_txn_commit(txn)) == CANTLE_CONFLICT);
  cantle_txn_free(txn);
  return in_stock;
}

static void print_records(const char* label, const cantle_result* result) {
  for (size_t i = 0; i < result->record_count; i++)
    printf("%s: %s %s\n", label, result->records[i].key.name.data, result->records[i].value.data);
}

static void scan_orders(cantle_client* client) {
  cantle_range range = {.table = "orders", .prefix = cantle_text("order/")};
  cantle_future* page = NULL;
  do {
    cantle_future* next = cantle_scan(client, &range, NULL);
    cantle_future_free(page); /* only now, because the cursor pointed into it */
    page = next;
    print_records("scan", wait_or_exit(page));
    range.cursor = wait_or_exit(page)->cursor;
  } while (range.cursor.size != 0);
  cantle_future_free(page);
}

/* Prints changes until the watch has synced and has reported `count` of them. */
static void follow(cantle_watch* watch, size_t count) {
  bool synced = false;
  for (size_t seen = 0; !synced || seen < count;) {
    cantle_future* changes = cantle_watch_next(watch, 1000);
    const cantle_result* result = wait_or_exit(changes);
    print_records("watch", result);
    seen += result->record_count;
    synced = result->synced;
    cantle_future_free(changes);
  }
}

int main(int argc, char** argv) {
  if (argc != 2) {
    fprintf(stderr, "usage: orders HOST:PORT[,HOST:PORT...]\n");
    return 64;
  }
  cantle_client* client = cantle_open(&(cantle_client_options){.endpoints = argv[1]});
  finish(cantle_create_table(client, "orders", NULL));
  finish(cantle_put(client, "orders", cantle_text_key("stock/pear"), cantle_text("2"), NULL));

  cantle_watch* watch = cantle_watch_open(client, "orders", &(cantle_watch_options){.prefix = cantle_text("order/")});
  follow(watch, 0);
  const char* orders[] = {"order/1", "order/2", "order/3"};
  for (size_t i = 0; i < 3; i++)
    if (!order_pear(client, orders[i])) printf("sold out: %s\n", orders[i]);
  scan_orders(client);
  follow(watch, 2);

  cantle_watch_free(watch);
  finish(cantle_close(client));
  cantle_client_free(client);
  return 0;
}
