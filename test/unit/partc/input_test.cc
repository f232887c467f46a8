// Files as users save them, read through the same layers as partc load.
#include <gtest/gtest.h>
#include <zlib.h>
#include <zstd.h>

#include <algorithm>

#include "cmd/partc/bulk/input_feed.h"
#include "cmd/partc/formats/csv_dump.h"
#include "lib/client/json/json.h"
#include "lib/common/base/random.h"
#include "lib/common/model/space/point.h"

namespace cantle::client::input_test {

using namespace std::string_literals;
using Lines = std::vector<std::string>;

// "KEY=VALUE", with the point and the lifetime if there are any.
std::string shown(const Entry& e, size_t dimensions) {
  return (dimensions != 0 ? model::describe_point_key(e.key) : e.key) + "=" + e.value +
         (e.ttl_ms ? " ttl " + std::to_string(*e.ttl_ms) : "") +
         (e.expires_ms ? " expires " + std::to_string(*e.expires_ms) : "");
}

// A line for each record, "rejected LINE: WHY" for each rejection, and a final "error: TEXT".
Lines load_in_pieces(std::string_view bytes, ParserOptions options, Format format, size_t piece) {
  Lines out;
  options.check_format = true;
  const auto parser = make_parser(
      format, options,
      {.entry = [&](Entry&& e) { out.push_back(shown(e, options.dimensions)); },
       .rejected = [&](Rejected&& r) { out.push_back("rejected " + std::to_string(r.line) + ": " + r.why); }});
  const auto source = [&]() -> base::Result<std::string> {
    std::string head(bytes.substr(0, piece));
    bytes.remove_prefix(head.size());
    return head;
  };
  daemon::TextInput input(source, options.encoding);
  const auto status = parser ? parse_input(input, **parser) : base::fail(parser.error());
  if (!status) out.push_back("error: " + status.error().text);
  return out;
}

Lines load(std::string_view bytes, const ParserOptions& options = {}, Format format = Format::automatic) {
  auto whole = load_in_pieces(bytes, options, format, SIZE_MAX);
  for (const size_t piece : {1, 7}) EXPECT_EQ(load_in_pieces(bytes, options, format, piece), whole) << piece;
  return whole;
}

// The last line starts with `start` and contains `part`.
testing::AssertionResult ends_in(const Lines& lines, const std::string& start, const std::string& part) {
  if (!lines.empty() && lines.back().starts_with(start) && lines.back().find(part) != std::string::npos)
    return testing::AssertionSuccess();
  return testing::AssertionFailure() << testing::PrintToString(lines);
}

std::string replaced(std::string_view text, char from, std::string_view to) {
  std::string out;
  for (const char& c : text) out += c == from ? to : std::string_view(&c, 1);
  return out;
}

std::string widened(std::string_view ascii, size_t zeros_before, size_t zeros_after) {
  std::string out;
  for (const char c : ascii) out.append(zeros_before, '\0').append(1, c).append(zeros_after, '\0');
  return out;
}

std::string gzipped(std::string text) {
  z_stream z{};
  EXPECT_EQ(deflateInit2(&z, 1, Z_DEFLATED, MAX_WBITS + 16, 8, Z_DEFAULT_STRATEGY), Z_OK);
  std::string out(text.size() + 100, '\0');
  z.next_in = reinterpret_cast<Bytef*>(text.data());
  z.avail_in = static_cast<uInt>(text.size());
  z.next_out = reinterpret_cast<Bytef*>(out.data());
  z.avail_out = static_cast<uInt>(out.size());
  EXPECT_EQ(deflate(&z, Z_FINISH), Z_STREAM_END);
  out.resize(z.total_out);
  deflateEnd(&z);
  return out;
}

std::string zstd_frame(std::string_view text) {
  std::string out(ZSTD_compressBound(text.size()), '\0');
  out.resize(ZSTD_compress(out.data(), out.size(), text.data(), text.size(), 1));
  return out;
}

Lines warnings(std::string_view bytes, ParserOptions options) {
  Lines out;
  options.warn = [&](const std::string& text) { out.push_back(text); };
  load_in_pieces(bytes, options, Format::automatic, SIZE_MAX);
  return out;
}

const ParserOptions kById{.key_field = "id"};

TEST(Input, encoding_line_endings_and_gzip_do_not_change_the_records) {
  const Lines pairs{"a=1", "b=2"}, objects{R"(a={"id":"a","n":"1"})", R"(b={"id":"b","n":"2"})"};
  const std::tuple<Format, std::string, ParserOptions, Lines> files[] = {
      {Format::tsv, "a\t1\nb\t2\n", {}, pairs},
      {Format::tsv, "a\t1\nb\t2", {}, pairs},
      {Format::tsv, "id\tn\na\t1\nb\t2\n", kById, objects},
      {Format::csv, "id,n\na,1\nb,2\n", kById, objects},
      {Format::csv, "key,value\na,1\nb,2\n", {}, pairs},
      {Format::jsonl, "{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}\n", {}, pairs},
      {Format::json, "[\n {\"id\": \"a\",\n  \"n\": \"1\"},\n{\"id\":\"b\",\"n\":\"2\"}\n]\n", kById, objects},
      {Format::json, "{\n\"id\":\"a\",\"n\":\"1\"\n}\n{\"id\":\"b\",\"n\":\"2\"}", kById, objects},
      {Format::deb822, "Package: a\nVersion: 1\n\nPackage: b\n", {}, {"a=Package: a\nVersion: 1\n", "b=Package: b\n"}}};
  for (const auto& [format, text, options, want] : files) {
    const auto crlf = replaced(text, '\n', "\r\n");
    for (const auto& bytes :
         {text, crlf, replaced(text, '\n', "\r"), "\xef\xbb\xbf" + text, "\n \n" + text + "\n\t\n\n",
          "\xff\xfe" + widened(crlf, 0, 1), "\xfe\xff" + widened(text, 1, 0), widened(text, 0, 1), widened(text, 1, 0),
          "\xff\xfe\0\0"s + widened(text, 0, 3), gzipped("\xff\xfe" + widened(crlf, 0, 1)),
          gzipped(text.substr(0, 5)) + gzipped(text.substr(5)), gzipped(text) + std::string(512, '\0'),
          zstd_frame(crlf), zstd_frame(text.substr(0, 5)) + zstd_frame(text.substr(5))}) {
      EXPECT_EQ(load(bytes, options, format), want) << testing::PrintToString(bytes);
      EXPECT_EQ(load(bytes, options), want) << testing::PrintToString(bytes);
    }
  }
}

TEST(Input, damaged_and_foreign_files_are_named) {
  const auto gzip = gzipped("a\t1\nb\t2\n");
  for (size_t n = 3; n < gzip.size(); ++n) EXPECT_TRUE(ends_in(load(gzip.substr(0, n)), "error", "truncated"));
  EXPECT_TRUE(ends_in(load(gzip + "junk"), "error", "corrupt"));
  EXPECT_TRUE(ends_in(load(gzip + "\0\0junk"s), "error", "corrupt"));
  auto wrong_checksum = gzip;
  wrong_checksum[gzip.size() - 8] ^= 1;
  EXPECT_TRUE(ends_in(load(wrong_checksum), "error", "corrupt"));
  const auto zstd = zstd_frame("a\t1\nb\t2\n");
  for (size_t n = 4; n < zstd.size(); ++n) EXPECT_TRUE(ends_in(load(zstd.substr(0, n)), "error", "truncated"));
  EXPECT_TRUE(ends_in(load(zstd + "junk junk junk"), "error", "corrupt"));
  for (const auto& twice : {gzipped(gzip), gzipped(zstd), zstd_frame(gzip), zstd_frame(zstd)})
    EXPECT_TRUE(ends_in(load(twice), "error", "compressed again"));
  EXPECT_TRUE(ends_in(load("\xff\xfe" + widened("a\t1\n", 0, 1) + "b"), "error: line 2", "UTF-16"));
  EXPECT_TRUE(ends_in(load("PK\3\4\t.."), "error", "export it as CSV"));
  EXPECT_TRUE(ends_in(load("some prose\n"), "error: line 1", "--format"));
  EXPECT_TRUE(ends_in(load("id\nK\xf6ln\n", kById), "error: line 2", "--encoding"));
  EXPECT_TRUE(ends_in(load("{\"id\":\"K\xf6ln\"}\n", kById), "error: line 1", "--encoding"));
  EXPECT_EQ(load("K\xf6ln\t\x80\n", {.key_field = "", .encoding = "windows-1252"}), Lines{"Köln=€"});
  EXPECT_TRUE(ends_in(load("a\t1\n", {.key_field = "", .encoding = "none"}), "error", "unknown encoding"));
}

TEST(Input, a_line_is_returned_before_more_input_is_requested) {
  for (const auto& first : {"a\t1\n"s, gzipped("a\t1\n"), zstd_frame("a\t1\n"), widened("a\t1\n", 0, 1)}) {
    int reads = 0;
    daemon::TextInput input([&]() -> base::Result<std::string> { return ++reads == 1 ? first : ""; });
    EXPECT_EQ(input.read().value_or("error"), "a\t1\n");
    EXPECT_EQ(reads, 1) << testing::PrintToString(first);
  }
}

TEST(Input, binary_tsv_dumps_are_not_mistaken_for_utf16) {
  base::SeededRandom random(3);
  const auto bytes = [&](uint64_t size) {
    std::string text;
    while (text.size() < size) text += "\0\0\0a1\1\t\r\x80"[random.below(9)];
    return text;
  };
  for (int i = 0; i < 2000; ++i) {
    const auto key = bytes(2 + random.below(8)), value = bytes(4 + random.below(8));
    std::string dump;
    write_entry(Format::tsv, key, value, &dump);
    EXPECT_EQ(load(dump, {}, Format::tsv), Lines{key + "=" + value});
  }
  EXPECT_EQ(load("a\tx\ry\n", {}, Format::tsv), Lines{"a=x\ry"});
  EXPECT_EQ(load("\xff\xfe\t1\r\n", {.key_field = "", .encoding = "binary"}, Format::tsv), Lines{"\xff\xfe=1\r"});
}

TEST(Input, ambiguous_tsv_needs_a_flag) {
  const ParserOptions literal{.key_field = "", .escapes = Escapes::none};
  const auto *paths = "a\tC:\\temp\\new\nb\t\\\\nas\n", *header = "key\tvalue\na\t1\n",
             *quoted = "a\t\"say \"\"hi\"\"\"\n";
  EXPECT_TRUE(ends_in(load(paths), "error: line 1", "--escapes none"));
  EXPECT_EQ(load(paths, literal), (Lines{"a=C:\\temp\\new", "b=\\\\nas"}));
  EXPECT_EQ(load(paths, {}, Format::tsv), (Lines{"a=C:\temp\new", "b=\\nas"}));
  EXPECT_TRUE(ends_in(load("a\tC:\\Users\n", {}, Format::tsv), "rejected 1", "--escapes none"));
  EXPECT_TRUE(ends_in(load(header), "error: line 1", "--header"));
  EXPECT_EQ(load(header, {.key_field = "", .header = true}), Lines{"a=1"});
  EXPECT_EQ(load(header, {}, Format::tsv), (Lines{"key=value", "a=1"}));
  EXPECT_TRUE(ends_in(load(quoted), "error: line 1", "--escapes quotes"));
  EXPECT_EQ(load(quoted, {.key_field = "", .escapes = Escapes::quotes}), Lines{"a=say \"hi\""});
  EXPECT_TRUE(ends_in(load("a\t1\tx\nb\t2\n", {}, Format::tsv), "error: line 1", "--key-field"));
  EXPECT_EQ(load("a\t1\tx\n", {.key_field = "3", .header = false}), Lines{R"(x={"1":"a","2":"1","3":"x"})"});
  EXPECT_TRUE(ends_in(load("Report\t\na\t1\n"), "error: line 1", "title"));
  EXPECT_TRUE(ends_in(load("a\t1\nb\t2\t\n"), "error: line 2", "trailing tab"));
  EXPECT_EQ(load("{user}:1\tx\n[a,b]\ty\n"), (Lines{"{user}:1=x", "[a,b]=y"}));
}

TEST(Input, csv_dialects_give_the_same_row) {
  for (const char* text : {"id,name\n01,\"Pear, green\"\n", "id;name\n01;Pear, green", "id\tname\n01\tPear, green\n",
                           "\"id\";\"name\"\n\"01\";\"Pear, green\" \n", "id, name\n01, \"Pear, green\"\n",
                           "sep=;\nid;name\n01;Pear, green\n", "Stock report,\n,\nid,name\n,\n01,\"Pear, green\"\n",
                           "id,name,,\n01,\"Pear, green\",,\nid,name,,\n"})
    EXPECT_EQ(load(text, kById), Lines{R"(01={"id":"01","name":"Pear, green"})"}) << text;
  EXPECT_EQ(load("ID,\"a\nb\"\n1, 5\" pipe\n", kById), Lines{R"(1={"ID":"1","a\nb":" 5\" pipe"})"});
  EXPECT_EQ(load("x,y\nid,n\n1,2\n", {.key_field = "id", .value_field = "n", .skip_lines = 1}), Lines{"1=2"});
}

TEST(Input, csv_errors_name_the_line_and_the_flag) {
  EXPECT_TRUE(ends_in(load("id,name\n1,x\n"), "error: line 1", "--key-field"));
  EXPECT_TRUE(ends_in(load("sku,name\n1,x\n", kById), "error: line 1", "'sku,name'"));
  EXPECT_TRUE(ends_in(load("code,name\nid,Indonesia\nin,India\n", kById), "error: line 2", "--skip-lines 1"));
  EXPECT_TRUE(ends_in(load("id,a,a\n1,2,3\n", kById), "error: line 1", "appears twice"));
  EXPECT_TRUE(ends_in(load("a;1,5\n", {.key_field = "1", .header = false}), "error: line 1", "--delimiter"));
  EXPECT_TRUE(ends_in(load("id,n\n1,\"x\n2,y\n", kById), "error: line 2", "no closing quote"));
  EXPECT_TRUE(ends_in(load("id,n\n1,\"x\n2,\"y\"\n", kById), "error: line 2", "closing quote"));
  EXPECT_TRUE(ends_in(load("id,n\n1,\"x\ny\"\n2,a,b\n", kById), "rejected 4", "expected 2 columns but found 3"));
  EXPECT_TRUE(ends_in(load("id,n\n1\n", kById), "rejected 2", "found 1"));
}

TEST(Input, short_rows_load_with_the_flag_that_the_error_names) {
  const ParserOptions by_id{.key_field = "id", .short_rows = true};
  for (const char* text : {"id,a,b\n1,x\n2\n", "id\ta\tb\n1\tx\n2\n", "id;a;b\r\n\"1\";x\r\n\"2\""}) {
    EXPECT_TRUE(ends_in(load(text, kById), "rejected 3", "--short-rows")) << text;
    EXPECT_EQ(load(text, by_id), (Lines{R"(1={"id":"1","a":"x"})", R"(2={"id":"2"})"})) << text;
  }
  EXPECT_EQ(load("id,v,t\n1,x,5\n2\n", {.key_field = "id", .value_field = "v", .ttl_field = "t", .short_rows = true}),
            (Lines{"1=x ttl 5000", "2="}));
  EXPECT_TRUE(ends_in(load("a,id\nx\n", by_id), "rejected 2", "before the key"));
  EXPECT_TRUE(ends_in(load("id,a\n1,x,y\n", by_id), "rejected 2", "found 3"));
  EXPECT_TRUE(ends_in(load(R"({"id":1})", by_id), "error", "only to csv and tsv"));
}

TEST(Input, without_a_header_the_first_row_may_be_short) {
  ParserOptions options{.key_field = "1", .header = false};
  EXPECT_TRUE(ends_in(load("a,b\nc,d,e\n", options), "rejected 2", "--short-rows"));
  options.short_rows = true;
  EXPECT_EQ(load("a,b\nc,d,e\n", options), (Lines{R"(a={"1":"a","2":"b"})", R"(c={"1":"c","2":"d","3":"e"})"}));
  EXPECT_TRUE(ends_in(load("a\nc;d\n", options), "error: line 1", "--delimiter"));
  options.value_field = "3";
  EXPECT_EQ(load("a,b\nc,d,e\n", options), (Lines{"a=", "c=e"}));
  EXPECT_TRUE(ends_in(load("a\tx\nb\n"), "rejected 2", "--short-rows"));
  for (const auto escapes : {Escapes::backslash, Escapes::quotes})
    EXPECT_EQ(load("a\n \nb\tx\n", {.key_field = "", .escapes = escapes, .short_rows = true}, Format::tsv),
              (Lines{"a=", "b=x"}));
}

TEST(Input, a_column_number_never_promotes_a_data_row) {
  const ParserOptions first{.key_field = "1"};
  EXPECT_EQ(load("\"\",\"pop\"\n\"1\",700\n", first), Lines{R"(1={"1":"1","pop":"700"})"});
  EXPECT_EQ(load(",pop\n0,7\n1,3\n", first), (Lines{R"(0={"1":"0","pop":"7"})", R"(1={"1":"1","pop":"3"})"}));
  for (const char* text : {"1,alice\n2,bob\n", "5,alice\n1,bob\n", "id,name\n1,bob\n", "Report,,\n1,a,b\n", "1\n2\n"})
    EXPECT_TRUE(ends_in(load(text, first), "error: line 1", "--no-header")) << text;
  EXPECT_EQ(load("id,name\n1,bob\n", {.key_field = "1", .value_field = "2", .header = true}), Lines{"1=bob"});
  EXPECT_EQ(load("n,2020\na,5\n", {.key_field = "2020", .value_field = "n"}), Lines{"5=a"});
  EXPECT_TRUE(ends_in(load("Report,\nid,n\n1,2\n", {.key_field = "1", .header = true}), "error: line 1", "title"));
  EXPECT_EQ(load("sep=;\n;n\na;b\n", first), Lines{R"(a={"1":"a","n":"b"})"});
  EXPECT_TRUE(ends_in(load(",0,1\na,b,c\n", first), "error: line 1", "--key-field _1"));
  EXPECT_EQ(load(",0,1\na,b,c\n", {.key_field = "_1", .value_field = "1", .header = true}), Lines{"a=c"});
  EXPECT_TRUE(ends_in(load(",city\nid,Oslo\n", kById), "error: line 2", "look like data"));
}

TEST(Input, lines_that_are_not_stored_are_reported) {
  EXPECT_TRUE(ends_in(warnings("Stock\n\nid,n\n1,2\n", kById), "line 1", "'Stock'"));
  EXPECT_TRUE(ends_in(warnings("#7,x\nid,n\n1,2\n", kById), "line 1", "title"));
  EXPECT_TRUE(ends_in(warnings("id,n\n1,2\nid,n\n", kById), "line 3", "repeat of the header"));
  EXPECT_TRUE(ends_in(warnings(",alice,30\n2,bob,40\n", {.key_field = "1"}), "line 1", "read as the header"));
  EXPECT_EQ(warnings("sep=;\nid;\"a\nb\"\n1;2\n", kById), Lines{});
}

TEST(Input, a_two_column_header_is_not_stored) {
  for (const char* text : {"sku\tprice\nA1\t5\n", "Artikel\tPreis 2024\nApfel\t1,50\nBirne\t2\n",
                           "login\tmail\nann\ta@x.org\nbob\tb@x.org\n", "land\tstad\nNorge\tOslo\nPeru\tLima\n",
                           "jour\tnote\n2024-01-01\tgood\n2024-01-02\tbad\n"}) {
    EXPECT_TRUE(ends_in(load(text), "error: line 1", "--header")) << text;
    EXPECT_EQ(load(text, {.key_field = "", .header = true}).size() + 1,
              load(text, {.key_field = "", .header = false}).size());
  }
  for (const char* text : {"Report\t\nx\ty\na\tb\n", "Item\tSales\nsku\tprice\nA1\t5\n"})
    EXPECT_TRUE(ends_in(load(text, {.key_field = "", .header = true}), "error: line 1", "--skip-lines")) << text;
  for (const char* text : {"A1\t5\nA2\t6\nA3\t7\n", "Norge\tOslo\nPeru\tLima\nChad\tNdjamena\n", "a\tx\nb\t1\nc\ty\n"})
    EXPECT_EQ(load(text).size(), 3U) << text;
}

TEST(Input, fields_may_be_nested_encoded_or_a_ttl) {
  const auto* nested = R"({"u":{"ids":[7,8],"n":"YQ=="},"u.n":"Yg==","t":"1m"})";
  EXPECT_EQ(load(nested, {.key_field = "u.ids.1", .value_field = ".u.ids", .ttl_field = "t"}),
            Lines{"8=[7,8] ttl 60000"});
  EXPECT_EQ(load(nested, {.key_field = "u.ids.0", .value_field = "u.n", .base64_value = true}), Lines{"7=b"});
  EXPECT_TRUE(ends_in(load(nested, {.key_field = "u.ids.2"}), "rejected 1", "is missing"));
  EXPECT_TRUE(ends_in(load(nested, {.key_field = "t", .base64_key = true}), "rejected 1", "not base64"));
  EXPECT_EQ(load("YQ==\tYg==\n", {.key_field = "", .base64_key = true, .base64_value = true}), Lines{"a=b"});
  const ParserOptions ttl{.key_field = "", .ttl_field = "ttl"};
  for (const char* text : {"key,value,ttl\na,1,30\nb,2,\nc,3,-1\n", "key\tvalue\tttl\na\t1\t30s\nb\t2\t\nc\t3\tnever\n",
                           R"([{"key":"a","value":1,"ttl":30},{"key":"b","value":2},{"key":"c","value":3,"ttl":-1}])"})
    EXPECT_EQ(load(text, ttl), (Lines{"a=1 ttl 30000", "b=2", "c=3 ttl 0"})) << text;
  EXPECT_EQ(load("key,value,ttl_ms\na,1,30\n", {.key_field = "", .ttl_field = "ttl_ms"}), Lines{"a=1 ttl 30"});
  EXPECT_TRUE(ends_in(load("key,value,ttl\na,1,1800000000\n", ttl), "rejected 2", "invalid TTL"));
  EXPECT_TRUE(ends_in(load("key;value;ttl\na;1;3.600\n", ttl), "rejected 2", "thousands"));
  EXPECT_TRUE(ends_in(warnings(R"({"key":"a","value":1})", ttl), "no record", "--ttl-field"));
}

TEST(Input, records_are_found_in_maps_and_enclosing_objects) {
  EXPECT_EQ(load("{\"a\": \"1,}\",\n \"b\": {\"x\": [1, 2]}, \"c\":3}", {}, Format::map),
            (Lines{"a=1,}", R"(b={"x":[1,2]})", "c=3"}));
  EXPECT_EQ(load("{}", {}, Format::map), Lines{});
  EXPECT_TRUE(ends_in(load(R"({"a":"1"})"), "rejected 1", "--format map"));
  EXPECT_TRUE(ends_in(load(R"({"a":"1",})", {}, Format::map), "error", "comma"));
  EXPECT_EQ(load(R"({"m":{"a":{"v":1}},"z":0})", {.key_field = "", .value_field = "v", .records = "m"}, Format::map),
            Lines{"a=1"});
  const std::string page = R"({"x":{"rows":[{"id":0}]},"d":{"my\"rows":[],"rows":[{"id":1},{"id":2}]},"rows":[]})";
  const ParserOptions rows{.key_field = "id", .value_field = "id", .records = "d.rows"};
  EXPECT_EQ(load(page + "\n" + page, rows), (Lines{"1=1", "2=2", "1=1", "2=2"}));
  for (size_t n = 1; n < page.size(); ++n)
    EXPECT_TRUE(ends_in(load(page.substr(0, n), rows, Format::json), "error", "truncated")) << n;
  EXPECT_TRUE(ends_in(load(R"({"d":{}})", rows), "error: line 1", "no field 'd.rows'"));
  EXPECT_TRUE(ends_in(load(R"({"d":{"rows":[]} x})", rows), "error: line 1", "not JSON"));
  EXPECT_TRUE(ends_in(load(R"({"rows":[{"id":1}]})", kById), "rejected 1", "--records"));
}

TEST(Input, etcd_and_consul_exports_need_no_flags) {
  const auto* etcd =
      R"({"header":{"cluster_id":14841639068965178418,"revision":4},"kvs":[)"
      R"({"key":"L2E=","mod_revision":2,"version":1,"value":"MQ==","lease":7},{"key":"L2I="}],"count":2})";
  const auto* consul =
      "[\n\t{\n\t\t\"key\": \"/a\",\n\t\t\"flags\": 0,\n\t\t\"value\": \"MQ==\"\n\t},\n"
      "\t{\n\t\t\"key\": \"/b\",\n\t\t\"flags\": 4,\n\t\t\"value\": \"\"\n\t}\n]\n";
  for (const char* text : {etcd, consul}) EXPECT_EQ(load(text), (Lines{"/a=1", "/b="}));
  EXPECT_EQ(load(R"([{"flags":0,"key":"a","value":"MQ=="}])"), Lines{"a=1"});
  EXPECT_TRUE(ends_in(warnings(etcd, {}), "line 1", "lease"));
  EXPECT_TRUE(ends_in(warnings(consul, {}), "line 7", "flags"));
  EXPECT_EQ(load(R"({"header":{"revision":4}})"), Lines{});
}

TEST(Input, points_come_in_several_notations) {
  const auto point = [](const std::string& rows, const Lines& fields, bool decimal_comma = false) {
    return load(rows, {.key_field = "n",
                       .value_field = "n",
                       .dimensions = 2,
                       .point_fields = fields,
                       .decimal_comma = decimal_comma});
  };
  const Lines want{"(10.75,-59.5) a=a"};
  for (const char* text : {"10.75,-59.5", "POINT(10.75 -59.5)", "SRID=4326;Point Z (10.75 -59.5 3)", "[10.75, -59.5]",
                           "POINT M (10.75 -59.5 3)", R"({""type"":""Point"",""coordinates"":[10.75,-59.5]})"})
    EXPECT_EQ(point("n,at\na,\""s + text + "\"\n", {"at"}), want) << text;
  for (const char* text :
       {"n;x;y\na;10,750;-59,5\n", "n,x,y\na,\"10,75\",\"-59,5\"\n", R"({"n":"a","x":"10,75","y":-59.5})"})
    EXPECT_EQ(point(text, {"x", "y"}), want) << text;
  EXPECT_TRUE(ends_in(point("n\tx\ty\na\t10,750\t-59,5\n", {"x", "y"}), "rejected 2", "--decimal-comma"));
  EXPECT_EQ(point("n\tx\ty\na\t10,750\t-59,5\n", {"x", "y"}, true), want);
  EXPECT_TRUE(ends_in(point("n;x;y\na;1.010,75;2\n", {"x", "y"}), "rejected 2", "several separators"));
  EXPECT_TRUE(ends_in(point("n;x;y\na;1,5;2\nb;1.200;2\n", {"x", "y"}), "rejected 3", "thousands"));
  EXPECT_TRUE(ends_in(point("n;x;y\na;1.5;2\nb;1,200;2\n", {"x", "y"}), "rejected 3", "thousands"));
  EXPECT_TRUE(ends_in(point("n;at\na;LINESTRING (1 2)\n", {"at"}), "rejected 2", "not a WKT point"));
}

TEST(Input, geojson_features_become_records) {
  const std::string feature =
      R"({"type":"Feature","id":"a","properties":{"n":"b"},"geometry":{"type":"Point","coordinates":[1,2,30]}})";
  const ParserOptions spatial{.key_field = "", .dimensions = 2};
  const auto collection = "{\n\"type\": \"FeatureCollection\",\n\"features\": [\n" + feature + "\n]\n}\n";
  for (const auto& text : {collection, feature + "\n", "[" + feature + "]"}) {
    EXPECT_EQ(load(text, spatial), Lines{"(1,2) a=" + feature}) << text;
    EXPECT_EQ(load(text, {.key_field = "", .value_field = "n", .dimensions = 2}), Lines{"(1,2) a=b"}) << text;
    EXPECT_EQ(load(text, {.key_field = "n", .dimensions = 2}), Lines{"(1,2) b=" + feature}) << text;
  }
  EXPECT_TRUE(ends_in(load(R"({"type":"Feature","id":1,"geometry":{"type":"Polygon"}})", spatial), "rejected 1",
                      "not a Point"));
}

TEST(Input, a_collection_is_split_even_if_it_has_the_key_field) {
  const std::string feature = R"({"geometry":null,"properties":{"title":"ford"},"type":"Feature"})";
  const ParserOptions options{.key_field = "title"};
  const auto collection = R"({"type":"FeatureCollection","title":"river","features":[)" + feature + "]}";
  for (const auto& text : {collection, feature, "[" + feature + "]"})
    EXPECT_EQ(load(text, options), Lines{"ford=" + feature}) << text;
  EXPECT_EQ(load(collection, options, Format::json), Lines{"river=" + collection});
  EXPECT_TRUE(ends_in(load("[" + collection + "]", options, Format::geojson), "rejected 1", "a collection"));
  std::string sorted = "{\"features\":[\n";
  for (int i = 0; i < 120; ++i) sorted += feature + ",\n";
  sorted += feature + R"(],"title":"river","type":"FeatureCollection"})";
  EXPECT_EQ(load(sorted, options), Lines(121, "ford=" + feature));
}

TEST(Input, a_single_object_that_encloses_records_causes_a_warning) {
  const std::string page = R"({"id":"page","rows":[{"id":1},{"id":2}]})";
  for (const auto format : {Format::jsonl, Format::json}) {
    std::string warning;
    const ParserOptions options{.key_field = "id", .warn = [&](const std::string& text) { warning = text; }};
    load(std::string(page).append("\n").append(page), options, format);
    load(R"({"id":"page","rows":[{"n":1}]})", options, format);
    EXPECT_EQ(warning, "");
    EXPECT_EQ(load(page, options, format), Lines{"page=" + page});
    EXPECT_NE(warning.find("'rows' holds the records"), std::string::npos) << warning;
  }
}

TEST(Input, long_arrays_and_objects_are_not_kept_element_by_element) {
  const auto part = parse_json_array(R"([[0],"a",{"b":1},[3]])", 1, 2).value();
  ASSERT_EQ(part.size(), 2U);
  EXPECT_EQ(part[0].name + part[0].text + part[1].name + part[1].json, R"(1a2{"b":1})");
  EXPECT_FALSE(parse_json_array("[1,2,]", 0, 1));
  EXPECT_EQ(load(R"({"a":[0,["k"],"v"]})", {.key_field = "a.1.0", .value_field = "a.2"}), Lines{"k=v"});
  std::string wide = "{";
  for (int i = 0; i < 262144; ++i) wide += R"("":0,)";
  EXPECT_TRUE(ends_in(load_in_pieces(wide + R"("":0})", {}, Format::jsonl, SIZE_MAX), "rejected 1", "262144 fields"));
}

TEST(Input, a_comment_before_a_one_line_export_is_named) {
  const ParserOptions named{.key_field = "", .value_field = "n", .dimensions = 2};
  const std::string features = R"({"type":"FeatureCollection","features":[]})";
  EXPECT_TRUE(ends_in(load("// note\n" + features, named), "error", "--skip-lines"));
  EXPECT_TRUE(ends_in(load("```json\n" + features + "\n```\n", named), "error", "--skip-lines"));
  EXPECT_TRUE(ends_in(load("# note\n"
                           R"({"header":{},"kvs":[]})"),
                      "error", "--skip-lines"));
  EXPECT_EQ(load("", named), Lines{});
}

TEST(Input, a_last_row_of_totals_gets_a_warning) {
  Lines warnings;
  const ParserOptions options{.key_field = "id", .warn = [&](const std::string& text) { warnings.push_back(text); }};
  EXPECT_EQ(load("id,n\nTotal,1\na,1\n", options).size(), 2U);
  EXPECT_EQ(warnings, Lines{});
  EXPECT_EQ(load("id,n\na,1\nTOTAL:,1\n\n", options).size(), 2U);
  EXPECT_TRUE(ends_in(warnings, "line 3", "total"));
}

TEST(Input, exported_records_stay_permanent) {
  const ParserOptions options{.key_field = "", .exports_are_permanent = true};
  EXPECT_EQ(
      load(R"({"key":"a","value":"1","version":"0","lsn":1,"lag_ms":0,"expires_ms":null,"ttl_ms":null})", options),
      Lines{"a=1 expires 0"});
  EXPECT_EQ(load(R"({"key":"a","value":"1","expires_ms":null})", options), Lines{"a=1 expires 0"});
  EXPECT_EQ(load(R"({"key":"a","value":"1"})", options), Lines{"a=1"});
}

TEST(Input, the_tsv_output_of_scan_and_get_is_read_back) {
  const ParserOptions options{.key_field = "", .exports_are_permanent = true};
  const std::string version = "\t0000000000000004000000000000000000000002", row = "id\t\"a\\tb" + version;
  for (const char* rest : {"", "\t\t", "\t7\t0", "\t7\t0\t\t"})
    EXPECT_EQ(load(row + rest + "\n", options), Lines{"id=\"a\tb expires 0"}) << rest;
  for (const char* rest : {"\t1800000000000\t5", "\t7\t0\t1800000000000\t0"})
    EXPECT_EQ(load(row + rest + "\n", options), Lines{"id=\"a\tb expires 1800000000000"}) << rest;
  EXPECT_EQ(load("k\t1,2\tv" + version, {.key_field = "", .dimensions = 2}), Lines{"(1,2) k=v"});
  EXPECT_TRUE(ends_in(load(row + "\nk\tv\n"), "rejected 2", "like the first line"));
  EXPECT_TRUE(ends_in(load(row + "\tx\ty\n"), "error", "more than two columns"));
  EXPECT_TRUE(ends_in(load("empty\t0\t0a39a3ee5e6b4b0d3255bfef95601890afd80709\n"), "error", "more than two columns"));
}

TEST(Input, a_csv_dump_is_read_back_and_has_no_formulas) {
  base::SeededRandom random(5);
  const auto bytes = [&](uint64_t size) {
    std::string text;
    while (text.size() < size) text += "a1 ,;\t\n\"'=+-@\r\0\xfb"[random.below(size % 2 == 0 ? 13 : 16)];
    return text;
  };
  std::string dump = csv_dump_header(false);
  Lines want;
  for (int i = 0; i < 1000; ++i) {
    const auto key = bytes(1 + random.below(4)), value = bytes(random.below(7));
    write_entry(Format::csv, key, value, &dump, 0, i % 2 == 0 ? std::optional<uint64_t>(0) : std::nullopt);
    want.push_back(shown({.key = key, .value = value}, 0) + (i % 2 == 0 ? " expires 0" : ""));
  }
  EXPECT_EQ(load(dump), want);
  std::string row;
  write_entry(Format::csv, "=A1", " @x;+y", &row);
  write_entry(Format::csv, "-5", "'-1-1", &row);
  write_entry(Format::csv, "\xfb", "-1-1", &row);
  EXPECT_EQ(row, "'=A1,\"' @x;'+y\",,,\n-5,''-1-1,,,\n,'-1-1,,'+w==,\n");
}

TEST(Input, random_csv_cells_survive_quoting) {
  base::SeededRandom random(11);
  for (const std::string delimiter : {",", ";", "\t"}) {
    std::string text = "n" + delimiter + "id\n";
    Lines cells(200);
    for (auto& cell : cells) {
      for (uint64_t n = random.below(8); n > 0; --n) cell += "ab ,;\t\n\"\\\0"[random.below(10)];
      const bool quote = cell.find_first_of(delimiter + "\n\"") != std::string::npos;
      text += (quote ? '"' + replaced(cell, '"', "\"\"") + '"' : cell) + delimiter + "k\n";
    }
    Lines got;
    for (const auto& line : load(text, kById)) got.push_back(parse_json_object(line.substr(2)).value().at(0).text);
    EXPECT_EQ(got, cells);
  }
}

TEST(Input, json_values_keep_their_text) {
  for (const auto& value :
       Lines{"5", "1.50", "true", R"({"n": [1, "}"]})", "1e400", "-1E-99999999999", std::string(700, '7')})
    EXPECT_EQ(load(R"({"key":"\\\"e5\\","value":)" + value + "}"), Lines{"\\\"e5\\=" + value});
  EXPECT_EQ(load(R"({"key":7,"value":"x"})"), Lines{"7=x"});
  EXPECT_EQ(load(R"([{"id":1,"n":"a }\" b"}])", {.key_field = "id", .value_field = "n"}), Lines{"1=a }\" b"});
  EXPECT_EQ(load("[]"), Lines{});
}

TEST(Input, json_errors_say_what_to_do) {
  EXPECT_TRUE(ends_in(load(R"({"id":1,"name":"x"})"), "rejected 1", "--key-field"));
  EXPECT_TRUE(ends_in(load(R"({"key":"c","key_b64":"ZA==","value":"1"})"), "rejected 1", "differs from 'key_b64'"));
  EXPECT_TRUE(ends_in(load(R"({"key":"g","value":"1","deleted":"true"})"), "rejected 1", "true or false"));
  EXPECT_TRUE(ends_in(load(R"({"key":"x","\u001b[31m\n":"1"})"), "rejected 1", "'%1b[31m%0a'"));
  EXPECT_TRUE(ends_in(load(R"({"key":"x","value":"\udc00"})"), "rejected 1", "UTF-8"));
  EXPECT_TRUE(ends_in(load("{\"id\":1}\0x"s, kById), "rejected 1", "NUL"));
  EXPECT_TRUE(ends_in(load("[\n{\"id\":1},\n{\"id\":2}\n]\n", kById, Format::jsonl), "error: line 1", "--format json"));
  EXPECT_TRUE(ends_in(load("[\n{\"id\":1},", kById), "error: line 2", "truncated"));
  EXPECT_TRUE(ends_in(load("[{\"id\":1},]", kById), "error: line 1", "comma"));
  EXPECT_TRUE(ends_in(load("// export\n[{\"id\":1}]", kById), "error: line 1", "--skip-lines"));
  EXPECT_TRUE(ends_in(load("[{\"id\":1 2}]", kById), "rejected 1", "not JSON"));
}

TEST(Input, a_stanza_with_two_keys_or_an_overlong_line_is_rejected) {
  EXPECT_TRUE(ends_in(load("Package: a\nVersion: 1\nPackage: b\nVersion: 2\n"), "rejected 3", "blank line"));
  const auto text = "Package: a\n\nPackage: b\nX: " + std::string(kLineMax, 'x') + "\n";
  EXPECT_TRUE(ends_in(load_in_pieces(text, {}, Format::deb822, 65536), "rejected 3", "limit"));
}

TEST(Input, an_endless_record_is_refused_after_a_bounded_read) {
  for (const char* start : {"{\"id\":\"", "[{\"id\":\"", "id,n\n1,\""}) {
    std::string next = start;
    daemon::TextInput input(
        [&]() -> base::Result<std::string> { return std::exchange(next, std::string(65536, 'x')); });
    const auto status =
        parse_input(input, **make_parser(Format::automatic, {.key_field = "id", .check_format = true}, {}));
    ASSERT_FALSE(status);
    EXPECT_EQ(status.error().code, base::Code::too_large) << start;
    EXPECT_LT(input.bytes_read(), 2 * kLineMax);
  }
}

}  // namespace cantle::client::input_test
