// Conversions between the public types of libcantle and the internal ones.
#pragma once

#include "lib/api/cantle/result.h"
#include "lib/api/cantle/types.h"
#include "lib/client/txn_builder.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::api {

Error to_public(const base::Error& error);
Record make_record(Key key, std::string value, const model::Version& version, uint64_t expires_ms);
Written make_written(const model::WriteReply& reply);
Page make_page(model::ScanReply reply, size_t dimensions);
TxnResponse make_txn_response(const client::TxnBuilder& txn, client::TxnOutcome outcome);
std::optional<Record> txn_record(const Key& key, model::TxnValue state);

// Clamped, so that Duration::max() cannot overflow a deadline.
base::Duration to_internal(Duration duration);
model::Level to_internal(Level level);
base::Result<model::Expect> to_internal(const Expect& expect);
base::Result<std::optional<uint64_t>> to_ttl_ms(const std::optional<Duration>& ttl);
base::Result<model::ScanRequest> make_scan(const std::string& table, const ScanOptions& options,
                                           const model::Metadata& map);
// Refuses a range without a prefix, bound or box.
base::Result<model::ScanRequest> keys_to_delete(const std::string& table, const KeyRange& range);
base::Status add_txn_op(client::TxnBuilder& txn, const TxnOp& op);
base::Result<client::TxnBuilder> make_txn(const std::vector<TxnOp>& ops);
base::Result<client::TxnBuilder> make_txn_request(const TxnRequest& request);
base::Result<model::ScanRequest> make_txn_scan(const std::string& table, const ScanOptions& options);
bool is_txn_read(const TxnOp& op);
bool is_txn_write(const TxnOp& op);

}  // namespace cantle::api
