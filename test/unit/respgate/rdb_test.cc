// RDB input that redis-server 7.0 cannot generate, and the commands for parts. test/bats/redis/transfer.bats covers the
// files of real servers.
#include <liblzf/lzf.h>

#include "cmd/respgate/rdb/file_reader.h"
#include "cmd/respgate/rdb/payload.h"
#include "test/unit/respgate/harness.h"

namespace cantle::respgate::rdb {
namespace {

using namespace std::string_literals;

std::string with_checksum(std::string bytes) {
  put_little(bytes, crc64(bytes), 8);
  return bytes;
}
std::string file_of(const std::string& body) { return with_checksum("REDIS0012" + body + "\xff"); }
std::string payload_of(const std::string& body) { return with_checksum(body + "\x0c\0"s); }

std::string part_of(const std::vector<Item>& items) {
  std::string part;
  for (const auto& item : items) put_item(part, item);
  return part;
}

// Lists each record with the reason why it is unsupported, or returns the error.
std::string survey(const std::string& bytes) {
  size_t at = 0;
  FileReader file([&] { return bytes.substr(std::min(at++, bytes.size()), 1); });
  for (std::string records;;) {
    const auto more = file.next();
    if (!more || !*more) return more ? records : "error: " + more.error().text;
    const auto status = file.read_value([](const Item&) { return base::ok(); });
    if (!status) return "error: " + status.error().text;
    records += file.record().text + "(" + file.record().unsupported.substr(0, 21) + ")";
  }
}

std::string listpack_of(const std::vector<std::string>& elements) {
  ListpackWriter writer;
  for (const auto& element : elements) writer.add_text(element);
  std::string out;
  put_text(out, writer.finish());
  return out;
}

using Rdb = RespHarness;

TEST_F(Rdb, checksum_has_the_parameters_of_redis) { EXPECT_EQ(crc64("6789", crc64("12345")), 0xe9c6d914c4b8d9ca); }

TEST_F(Rdb, every_truncation_and_bit_flip_is_detected) {
  const auto file = file_of("\xf4\1\2\3\xfe\1\xfd\1\2\3\4\x10\1h" + listpack_of({"f", "v"}) + "\1\1l\2\1x\xc1\1\2");
  ASSERT_EQ(survey(file), "h()l()");
  for (size_t bit = 0; bit < 8 * file.size(); ++bit) {
    auto damaged = file;
    damaged[bit / 8] = static_cast<char>(file[bit / 8] ^ 1 << bit % 8);
    EXPECT_TRUE(survey(damaged).starts_with("error")) << bit;
    EXPECT_TRUE(survey(file.substr(0, bit / 8)).starts_with("error")) << bit;
  }
}

TEST_F(Rdb, errors_name_the_key_and_the_offset) {
  EXPECT_EQ(survey(file_of("\xfe\3\x63\2k\n")),
            "error: offset 15, in key 'k%0a' of database 3 at offset 11: unknown value type 99");
  EXPECT_EQ(survey(file_of("\0\1k\1v\xf0"s)),
            "error: offset 15, after key 'k' of database 0 at offset 9: unknown record type 240");
  EXPECT_EQ(survey("REDIS0009\1\1k\x81" + std::string(8, '\x7f')),
            "error: offset 21, in key 'k' of database 0 at offset 9: the data is truncated");
}

TEST_F(Rdb, a_newer_file_is_refused_only_for_an_unknown_type) {
  for (const std::string header : {"REDIS0020", "VALKEY082"}) {
    EXPECT_EQ(survey(with_checksum(header + "\0\1k\1v\xff"s)), "k()");
    EXPECT_NE(survey(header + "\x30\1k").find("unknown value type 48 of RDB version"), std::string::npos);
  }
}

TEST_F(Rdb, trailing_bytes_are_ignored_unless_they_can_hold_keys) {
  const auto file = file_of("\0\1k\1v"s);
  for (const auto& trailer : {std::string(40, 'a'), std::string(512, '\0'), "\n"s})
    EXPECT_EQ(survey(file + trailer), "k()");
  for (const auto& trailer : {std::string(40, 'a') + file, "+2\r\n$3\r\nDEL\r\n$1\r\nk\r\n"s})
    EXPECT_TRUE(survey(file + trailer).starts_with("error"));
}

TEST_F(Rdb, a_zipmap_can_have_unused_bytes_and_long_values) {
  std::string body = "\x09", large(256, 'x');
  put_text(body, "\2\1f\1\2v..\1g\xfe\0\1\0\0\0"s + large + "\xff");
  EXPECT_EQ(show({"restore", "h", "0", payload_of(body)}), "OK");
  EXPECT_EQ(show({"hmget", "h", "f", "g"}), "[v, " + large + "]");
  EXPECT_TRUE(survey(file_of("\x09\1h\7\1\1f\2\0v\xff"s)).ends_with("invalid zipmap"));
}

TEST_F(Rdb, key_metadata_affects_only_its_key) {
  EXPECT_EQ(survey(file_of("\xf3\1name\2\7\0\0\1j\1v\0\1k\1v"s)), "j(module metadata is no)k()");
}

TEST_F(Rdb, module_data_is_reported_and_reading_continues) {
  const auto data = "\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\2\2\1\7\3wxyz\4stuvwxyz\5\2{}\0"s;
  EXPECT_EQ(survey(file_of("\xf7" + data + "\7\1j" + data + "\0\1k\1v"s)),
            "(module type ReJSON-RL)j(module type ReJSON-RL)k()");
  EXPECT_EQ(run({"restore", "j", "0", payload_of("\7" + data)}).text,
            "ERR Bad data format: module type ReJSON-RL is not supported");
}

TEST_F(Rdb, field_ttls_are_read_in_every_encoding) {
  const int64_t at_ms = store_.time_ms + 5000;
  std::string earliest, absolute, little;
  put_little(earliest, at_ms - 1, 8);
  put_length(absolute, at_ms);
  put_little(little, at_ms, 8);
  const auto packed = listpack_of({"f", "v", std::to_string(at_ms), "g", "w", "0"});
  for (const auto& payload :
       {payload_of("\x18" + earliest + "\2\2\1f\1v\0\1g\1w"s), payload_of("\x19" + earliest + packed),
        payload_of("\x16\2" + absolute + "\1f\1v\0\1g\1w"s), payload_of("\x17" + packed),
        with_checksum("\x16\2\1f\1v" + little + "\1g\1w" + std::string(8, '\xff') + "\x50\0"s)}) {
    EXPECT_EQ(show({"restore", "h", "0", payload, "replace"}), "OK");
    EXPECT_EQ(show({"hpexpiretime", "h", "fields", "2", "f", "g"}), "[" + std::to_string(at_ms) + ", -1]");
  }
  EXPECT_TRUE(survey(file_of("\x18\1h" + std::string(8, '\xff') + "\1\5\1f\1v")).ends_with("time of a hash field"));
}

TEST_F(Rdb, restore_takes_the_hashes_and_sets_of_redis_8_12_and_valkey_9_2) {
  const auto names = listpack_of({"f", "g"}), values = listpack_of({"7", "v", "w"});
  for (const auto& payload : {"\x1d\0"s + names + values + "\x11\0"s, "\x1d\1\2\1f\1g" + values + "\x11\0"s,
                              "\x1f\0"s + names + "\1v\1w\x11\0"s, "\4\2\1f\1v\1g\1w\x51\0"s}) {
    EXPECT_EQ(show({"restore", "h", "0", with_checksum(payload), "replace"}), "OK");
    EXPECT_EQ(show({"hgetall", "h"}), "[f, v, g, w]");
  }
  for (const auto& wrong : {listpack_of({"7", "v"}), listpack_of({"7", "v", "w", "x"})})
    EXPECT_EQ(run({"restore", "x", "0", payload_of("\x1d\0"s + names + wrong)}).text, "ERR Bad data format");
  const auto set = [](const char* expiry) {
    return with_checksum("\x22" + std::string(8, '\0') + listpack_of({"a", expiry, "b", "0"}) + "\x11\0"s);
  };
  EXPECT_EQ(run({"restore", "s", "0", set("9")}).text, "ERR Bad data format: set members with TTLs are not supported");
  EXPECT_EQ(show({"restore", "s", "0", set("0")}), "OK");
  EXPECT_EQ(show({"smembers", "s"}), "[a, b]");
}

TEST_F(Rdb, hashes_get_their_field_names_from_the_templates_of_the_file) {
  const auto templates = "REDIS0017\xf2\7\2\1f\1g\xf2\3\1\1n"s;
  const auto bytes = with_checksum(templates + "\x1e\1h" + listpack_of({"7", "v", "w"}) + "\xf1\x20\1i\3\1x\xff");
  FileReader file([rest = bytes]() mutable { return std::exchange(rest, ""); });
  std::string fields;
  const auto add = [&](const Item& item) {
    fields += file.record().text + ":" + std::get<HashField>(item).member + "=" + std::get<HashField>(item).value + " ";
    return base::ok();
  };
  while (file.next().value_or(false)) ASSERT_TRUE(file.read_value(add));
  EXPECT_EQ(fields, "h:f=v h:g=w i:n=x ");
  EXPECT_TRUE(survey(templates + "\x20\1h\4\1x\xff").ends_with("a hash refers to an unknown template"));
}

TEST_F(Rdb, the_new_types_of_redis_8_12_and_valkey_9_2_affect_only_their_keys) {
  const auto end = "\0\1k\1v\xff"s;
  EXPECT_EQ(survey(with_checksum("REDIS0017\x21\1b\1\3xyz\x23\1s" + std::string(8, '\1') + "\2\1\1x\0\1y"s + end)),
            "b(compressed bitmaps ar)s(set members with TTLs)k()");
  EXPECT_EQ(survey(with_checksum("VALKEY081\x17\1p\2\1x\1\1f\1v\1y\2\1f\1v\1g\1w" + end)),
            "p(path hashes are not s)k()");
  EXPECT_NE(survey("VCS\1\1\0\1\4\x22"s).find("set rdbcompression to yes"), std::string::npos);
}

TEST_F(Rdb, listpack_sizes_follow_the_dialect) {
  for (const auto& [dialect, end] :
       {std::pair(Dialect::redis_7, "x\0\xff\xff\xff"s), std::pair(Dialect::valkey_9_1, "x\x7f\xff\xff"s)}) {
    ListpackWriter writer;
    writer.add_text(std::string(16378, 'x'), dialect);
    EXPECT_TRUE(writer.finish().ends_with(end));
  }
}

TEST_F(Rdb, a_long_compressed_string_arrives_in_bounded_chunks) {
  base::SeededRandom random(1);
  std::string text, body = "\0\xc3"s, decoded;
  while (text.size() < 4 * kStringChunkBytes)
    text += std::to_string(random.below(1000000)) +
            text.substr(text.size() - std::min<size_t>(text.size(), random.below(8200)), random.below(400));
  std::string block(text.size(), '\0');
  const auto size = static_cast<unsigned>(text.size());
  block.resize(lzf_compress(text.data(), size, block.data(), size));
  put_length(body, block.size());
  put_length(body, size);
  EXPECT_TRUE(read_payload(payload_of(body + block), [&](const Item& item) {
    EXPECT_LT(bytes_of(item), kStringChunkBytes + 300);
    decoded += std::get<Chunk>(item).bytes;
    return base::ok();
  }));
  EXPECT_TRUE(decoded == text);
}

TEST_F(Rdb, a_bad_payload_leaves_the_old_value) {
  run({"set", "k", "old"});
  for (const auto& body :
       {"\1\2\1x"s, "\1\0"s, "\0\1xy"s, "\4\2\1f\1v\1f\1w"s, "\3\1\1m\xfd"s, "\x10" + listpack_of({"f"}),
        "\0\xc3\2\3\x20\0"s, "\0\xc3\2\x80\x7f\0\0\0\0x"s, "\x0b\x08\3\0\0\0\0\0\0\0"s}) {
    EXPECT_EQ(run({"restore", "k", "0", payload_of(body), "replace"}).kind, Reply::Kind::error) << base::to_hex(body);
    EXPECT_EQ(show({"get", "k"}), "old");
  }
}

TEST_F(Rdb, a_digest_ignores_only_member_order_and_chunk_boundaries) {
  const auto digest = [](const std::vector<Item>& items) {
    Digest result;
    for (const auto& item : items) result.add(item);
    return result;
  };
  EXPECT_EQ(digest({Chunk{"ab"}}), digest({Chunk{"a"}, Chunk{"b"}}));
  EXPECT_EQ(digest({SetMember{"a"}, SetMember{"b"}}), digest({SetMember{"b"}, SetMember{"a"}}));
  EXPECT_NE(digest({Chunk{""}}), digest({Chunk{"\0"s}}));
  EXPECT_NE(digest({ListElement{"a"}, ListElement{"b"}}), digest({ListElement{"b"}, ListElement{"a"}}));
  EXPECT_NE(digest({SetMember{"a"}}), digest({ListElement{"a"}}));
  EXPECT_NE(digest({HashField{"ab", "c"}}), digest({HashField{"a", "bc"}}));
  EXPECT_NE(digest({ScoredMember{"a", 1}}), digest({ScoredMember{"a", 2}}));
}

TEST_F(Rdb, a_part_is_applied_entirely_and_at_most_once) {
  const auto part = part_of({ListElement{"x"}});
  EXPECT_EQ(show({"restorepart", "tmp", "0", part}), "1");
  EXPECT_EQ(show({"restorepart", "tmp", "1", part}), "2");
  EXPECT_EQ(show({"ttl", "tmp"}), "3600");
  run({"set", "k", "old"});
  for (const auto& refused : std::vector<Args>{{"restorepart", "tmp", "1", part},
                                               {"restorepart", "gone", "2", part},
                                               {"restorepart", "tmp", "2", part + part_of({SetMember{"y"}})},
                                               {"restorepart", "tmp", "2", part, "k", "0"}})
    EXPECT_EQ(run(refused).kind, Reply::Kind::error);
  EXPECT_EQ(show({"restorepart", "tmp", "2", "", "k", "0", "replace"}), "2");
  EXPECT_EQ(show({"lrange", "k", "0", "-1"}), "[x, x]");
  EXPECT_EQ(show({"ttl", "k"}), "-1");
  EXPECT_EQ(show({"exists", "tmp", "gone"}), "0");
}

TEST_F(Rdb, a_stream_can_be_divided_before_any_item) {
  std::vector<Item> items{StreamEntry{{1, 0}, {"f", ""}}, StreamEntry{{2, 0}, {"f", "v"}},
                          Stream::Counters{{9, 0}, {3, 0}, 5}};
  for (const char* group : {"g", "h"}) {
    items.insert(items.end(), {Stream::Group{group, {3, 0}, 3}, GroupConsumer{group, {"c", 7}}});
    for (uint64_t ms = 1; ms <= 3; ++ms) items.emplace_back(GroupPending{group, {{ms, 0}, "c", 8, 2}});
  }
  for (size_t padding = 65300; padding < 65540; padding += 3) {
    std::get<StreamEntry>(items[0]).fields[1].resize(padding);
    run({"restorepart", "s", "0", part_of(items)});
    const auto first = run({"dumppart", "s"}).items;
    ASSERT_EQ(first.size(), 3U);
    const auto rest = first[0].text.empty() ? "" : run({"dumppart", "s", first[0].text}).items.at(2).text;
    EXPECT_TRUE(first[2].text + rest == part_of(items)) << padding;
  }
}

TEST_F(Rdb, a_pending_entry_needs_its_group_and_consumer) {
  EXPECT_EQ(run({"restorepart", "s", "0", part_of({GroupConsumer{"g", {"c"}}})}).kind, Reply::Kind::error);
  EXPECT_EQ(run({"restorepart", "s", "0", part_of({Stream::Group{"g"}, GroupPending{"g"}})}).kind, Reply::Kind::error);
}

}  // namespace
}  // namespace cantle::respgate::rdb
