// Files as users save them, read through the same layers as partc load.
#include <gtest/gtest.h>
#include <zlib.h>
#include <zstd.h>

#include <algorithm>

#include "cmd/partc/bulk/input_feed.h"
#include "cmd/partc/formats/csv_dump.h"
#include "cmd/partc/formats/duplicates.h"
#include "cmd/partc/formats/format_row.h"
#include "cmd/partc/formats/input_expiry.h"
#include "lib/client/json/json.h"
#include "lib/common/base/random.h"
#include "lib/common/model/map/redis_format.h"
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
  if (!lines.empty() && lines.back().starts_with(start) && lines.back().contains(part))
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
          "\xff\xfe" + widened(crlf, 0, 1), "\xfe\xff" + widened(text, 1, 0), "\xff\xfe\0\0"s + widened(text, 0, 3),
          gzipped("\xff\xfe" + widened(crlf, 0, 1)), gzipped(text.substr(0, 5)) + gzipped(text.substr(5)),
          gzipped(text) + std::string(512, '\0'), zstd_frame(crlf),
          zstd_frame(text.substr(0, 5)) + zstd_frame(text.substr(5))}) {
      EXPECT_EQ(load(bytes, options, format), want) << testing::PrintToString(bytes);
      EXPECT_EQ(load(bytes, options), want) << testing::PrintToString(bytes);
    }
    for (const auto& [encoding, bytes] :
         {std::pair{"utf-16le", widened(text, 0, 1)}, {"utf-16be", widened(text, 1, 0)}}) {
      auto flags = options;
      flags.strict = true;
      for (const auto given : {format, Format::automatic})
        EXPECT_TRUE(ends_in(load(bytes, flags, given), "error: line 1", "--encoding utf-16le")) << text;
      flags.encoding = encoding;
      EXPECT_EQ(load(bytes, flags), want) << text;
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
  EXPECT_TRUE(ends_in(load_in_pieces(wrong_checksum, {}, Format::automatic, 7), "error", "corrupt"));
  const auto zstd = zstd_frame("a\t1\nb\t2\n");
  for (size_t n = 4; n < zstd.size(); ++n) EXPECT_TRUE(ends_in(load(zstd.substr(0, n)), "error", "truncated"));
  EXPECT_TRUE(ends_in(load(zstd + "junk junk junk"), "error", "corrupt"));
  for (const auto& twice : {gzipped(gzip), gzipped(zstd), zstd_frame(gzip), zstd_frame(zstd)})
    EXPECT_TRUE(ends_in(load(twice), "error", "compressed again"));
  EXPECT_TRUE(ends_in(load("\xff\xfe" + widened("a\t1\n", 0, 1) + "b"), "error: line 2", "UTF-16"));
  EXPECT_TRUE(ends_in(load("PK\3\4\t.."), "error", "export it as CSV"));
  EXPECT_TRUE(ends_in(load("some prose\n"), "error: line 1", "--format"));
  EXPECT_TRUE(ends_in(load("id\nK\xf6ln\n", kById), "rejected 2", "--encoding"));
  EXPECT_TRUE(ends_in(load("{\"id\":\"K\xf6ln\"}\n", kById), "rejected 1", "--encoding"));
  EXPECT_EQ(load("K\xf6ln\t\x80\n", {.key_field = "", .header = false, .encoding = "windows-1252"}), Lines{"Köln=€"});
  EXPECT_TRUE(ends_in(load("a\t1\n", {.key_field = "", .encoding = "none"}), "error", "unknown encoding"));
}

TEST(Input, a_line_is_returned_before_more_input_is_requested) {
  for (const auto& first : {"a\t1\n"s, gzipped("a\t1\n"), zstd_frame("a\t1\n"), "\xff\xfe" + widened("a\t1\n", 0, 1)}) {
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
    EXPECT_EQ(load(dump, {}, Format::tsv_dump), Lines{key + "=" + value});
  }
  EXPECT_EQ(load("a\tx\ry\n", {}, Format::tsv_dump), Lines{"a=x\ry"});
  EXPECT_EQ(load("\xff\xfe\t1\r\n", {.key_field = "", .encoding = "binary"}, Format::tsv), Lines{"\xff\xfe=1\r"});
}

TEST(Input, ambiguous_tsv_needs_a_flag_even_if_the_format_is_named) {
  const auto with = [](Escapes escapes) { return ParserOptions{.key_field = "", .escapes = escapes}; };
  const auto *paths = "a\tC:\\temp\\new\nb\t\\\\nas\n", *quoted = "a\t\"say \"\"hi\"\"\"\n";
  for (const auto format : {Format::automatic, Format::tsv}) {
    EXPECT_TRUE(ends_in(load(paths, {}, format), "error: line 1", "--escapes none"));
    EXPECT_TRUE(ends_in(load(paths, {}, format), "error: line 1", "--format tsv-dump"));
    EXPECT_TRUE(ends_in(load(quoted, {}, format), "error: line 1", "--escapes quotes"));
    EXPECT_TRUE(ends_in(load("a\tK\xf6ln\n", {}, format), "rejected 1", "--encoding"));
    EXPECT_TRUE(ends_in(load("a\t1\tx\nb\t2\n", {}, format), "error: line 1", "--key-field"));
    EXPECT_EQ(load("a\tC:\\Users\\tom\n", {}, format), Lines{"a=C:\\Users\\tom"});
    EXPECT_EQ(load("a\t\\=A1;\\+B2\n", {}, format), Lines{"a==A1;+B2"});
    EXPECT_TRUE(ends_in(load("a\t1\\+2\n", {}, format), "error: line 1", "--escapes none"));
  }
  EXPECT_EQ(load(paths, with(Escapes::none)), (Lines{"a=C:\\temp\\new", "b=\\\\nas"}));
  EXPECT_EQ(load(paths, with(Escapes::backslash)), (Lines{"a=C:\temp\new", "b=\\nas"}));
  EXPECT_TRUE(ends_in(load("a\tC:\\Users\n", with(Escapes::backslash)), "error: line 1", "--escapes none"));
  EXPECT_EQ(load(quoted, with(Escapes::quotes)), Lines{"a=say \"hi\""});
  EXPECT_EQ(load("a\t1\tx\n", {.key_field = "3", .header = false}), Lines{R"(x={"1":"a","2":"1","3":"x"})"});
  EXPECT_EQ(load("{user}:1\tx\n[a,b]\tx\n"), (Lines{"{user}:1=x", "[a,b]=x"}));
}

TEST(Input, a_postgresql_text_export_needs_its_escapes_named) {
  const auto* copy = "id\tbody\n1\ta\\nb\\\\c\\f\n2\t\\N\n3\t\"x\"\n";
  EXPECT_TRUE(ends_in(load(copy, kById), "error: line 2", "--escapes backslash"));
  EXPECT_EQ(
      load(copy, {.key_field = "id", .escapes = Escapes::backslash}),
      (Lines{R"(1={"id":"1","body":"a\nb\\c\f"})", R"(2={"id":"2","body":null})", R"(3={"id":"3","body":"\"x\""})"}));
  EXPECT_TRUE(ends_in(load("id\tbody\n3\t\"x\"\n", kById), "error: line 2", "--escapes none"));
  EXPECT_TRUE(ends_in(load("id\tbody\r\n2\t\\N\r\n", kById), "error: line 2", "--escapes backslash"));
}

TEST(Input, backslash_escapes_are_read_with_any_delimiter) {
  const Lines want{R"(1={"1":"1","2":"a\nb","3":null})", R"(2={"1":"2","2":"\\N\u0000","3":"\"\r\\"})"};
  for (const char* delimiter : {"\t", ",", ";", "|"}) {
    const std::pair<Escapes, const char*> files[] = {
        {Escapes::backslash, "1 a\\nb \\N\n2 \\\\N\\0 \"\\r\\\\\n\\.\n\n"},
        {Escapes::backslash, "1 a\\\nb \\N\n2 \\\\N\\0 \"\r\\\\\n"},
        {Escapes::both, "1 \"a\\\nb\" \\N\n2 \"\\\\N\\0\" \"\\\"\r\\\\\"\n"},
        {Escapes::both, "\"1\" \"a\nb\" \\N\r\n\"2\" \"\\\\N\\0\" \"\"\"\\\r\\\\\"\r\n"}};
    ParserOptions options{.key_field = "1", .header = false};
    for (const auto& [escapes, text] : files) {
      const auto file = replaced(text, ' ', delimiter);
      options.escapes.reset();
      EXPECT_TRUE(ends_in(load(file, options), "error: line 1", "--escapes backslash")) << file;
      options.escapes = escapes;
      EXPECT_EQ(load(file, options), want) << file;
    }
    options.value_field = "2";
    EXPECT_EQ(load(replaced("1 \\ a\\\\\\ \\\\ b\n", ' ', delimiter), options),
              Lines{replaced("1= a\\ \\", ' ', delimiter)});
    for (const char* cut : {"1 a\\", "1 a\\\n", "1 \"a\\\"\n"})
      EXPECT_TRUE(ends_in(load(replaced(cut, ' ', delimiter), options), "error: line 1", "truncated")) << cut;
  }
}

TEST(Input, backslashes_are_data_only_if_the_file_shows_it) {
  const ParserOptions options{.key_field = "id", .value_field = "n"};
  for (const char* text :
       {"id,n\nk,C:\\temp\n", "\"id\",\"n\"\r\n\"k\",\"a\\\"b\"\r\n", "id|n\nk|a\\|b\n", "id;n\n\\.\n"})
    EXPECT_TRUE(ends_in(load(text, options), "error: line 2", "--escapes both")) << text;
  EXPECT_EQ(load("id,n\n1,C:\\New\n2,C:\\temp\n", options), (Lines{"1=C:\\New", "2=C:\\temp"}));
  EXPECT_EQ(load("id,n\n1,\"[\"\"a\\nb\"\"]\"\n", options), Lines{R"(1=["a\nb"])"});
}

TEST(Input, a_cr_at_the_end_of_a_mysql_value_is_not_dropped) {
  const auto* text = "1\ta\n2\tb\r\n";
  EXPECT_TRUE(ends_in(load(text), "error: line 2", "--escapes none"));
  EXPECT_EQ(load(text, {.key_field = "", .escapes = Escapes::none}), (Lines{"1=a", "2=b"}));
  ParserOptions options{.key_field = "", .escapes = Escapes::backslash};
  EXPECT_TRUE(ends_in(load(text, options), "error: line 2", "--encoding binary"));
  options.encoding = "binary";
  EXPECT_EQ(load(text, options), (Lines{"1=a", "2=b\r"}));
}

TEST(Input, an_lf_in_a_mysql_value_with_crlf_rows_needs_a_flag) {
  const auto* text = "1\ta\n\r\n2\tb\\\\\nc\\\r\nd\\\r\r\n";
  ParserOptions options{.key_field = "", .escapes = Escapes::backslash};
  EXPECT_TRUE(ends_in(load("1\ta\n\r\n", options), "error: line 2", "--crlf"));
  options.crlf = true;
  EXPECT_EQ(load(text, options), (Lines{"1=a\n", "2=b\\\nc\r\nd\r"}));
  EXPECT_EQ(load("1\ta\\\nb\r\n", options), Lines{"1=a\nb"});
  // The first 64 KiB have a CR but no LF, like a file whose lines end in CR.
  const std::string filler(70000, 'x');
  EXPECT_TRUE(load("1\t\\\r" + filler + "\r\n2\tb\r\n", options) == (Lines{"1=\r" + filler, "2=b"}));

  options = {.key_field = "id", .value_field = "n", .escapes = Escapes::backslash};
  EXPECT_TRUE(ends_in(load("id,n\r\n1,a\n\r\n", options), "error: line 2", "--crlf"));
}

TEST(Input, cells_keep_their_text) {
  const ParserOptions note{.key_field = "id", .value_field = "n"};
  const std::pair<const char*, const char*> files[] = {{"id,n\nk,\"a\r\nb\"\n", "a\r\nb"},
                                                       {"id,n\r\nk,\"a\nb\r\"\r\n", "a\nb\r"},
                                                       {"id,n\rk,\"a\rb\"\r", "a\rb"},
                                                       {"id,n, year\nk, pw ,2027\n", " pw "},
                                                       {"id, n\nk,  pw \n", " pw "},
                                                       {"id\tn\r\nk\tC:\\Temp\r\n", "C:\\Temp"},
                                                       {"id\tn\nk\t\"C:\\Temp\n\"\n", "C:\\Temp\n"}};
  for (const auto& [text, cell] : files) EXPECT_EQ(load(text, note), Lines{"k="s + cell}) << text;
  EXPECT_TRUE(ends_in(load("id, n\nk,pw\n", note), "error: line 2", "--delimiter"));
  EXPECT_EQ(load("id, n\nk, pw\n", {.key_field = "id", .value_field = "n", .delimiter = ','}), Lines{"k= pw"});
  EXPECT_EQ(load("key,value\na,\"1\nPackage: b\nc\td\"\n"), Lines{"a=1\nPackage: b\nc\td"});
}

TEST(Input, a_cr_ends_a_row_although_the_file_also_has_an_lf) {
  ParserOptions options{.key_field = "id", .value_field = "n"};
  const Lines want{"1=a", "2=b"};
  for (const char* text : {"id,n\r1,a\r2,b\n", "id,n\n1,a\r2,b\r\n", "id\tn\r1\ta\r2\tb\n", "id,n\r\r\n1,a\r\r\n2,b"})
    EXPECT_EQ(load(text, options), want) << text;
  EXPECT_EQ(load("id,n\r1,\"a\nb\rc\r\nd\"\r2,b\r", options), (Lines{"1=a\nb\rc\r\nd", "2=b"}));
  EXPECT_EQ(load("key,value\r1,a\r2,b\n"), want);
  for (const auto escapes : {Escapes::backslash, Escapes::quotes, Escapes::none}) {
    options.escapes = escapes;
    EXPECT_EQ(load("id,n\r1,a\r2,b\n", options), want);
  }
  options.skip_lines = 1;
  EXPECT_EQ(load("Title\rid,n\r1,a\r2,b\n", options), want);
}

TEST(Input, csv_dialects_give_the_same_row) {
  for (const char* text : {"id,name\n01,\"Pear, green\"\n", "id;name\n01;Pear, green", "id\tname\n01\tPear, green\n",
                           "\"id\";\"name\"\n\"01\";\"Pear, green\" \n", "id, name\n01, \"Pear, green\"\n",
                           "sep=;\nid;name\n01;Pear, green\n", ",\nid,name\n,\n01,\"Pear, green\"\n",
                           "id,name,,\n01,\"Pear, green\",,\n", "id\tname\r\n01\t\"Pear, green\"\r\n"})
    EXPECT_EQ(load(text, kById), Lines{R"(01={"id":"01","name":"Pear, green"})"}) << text;
  EXPECT_EQ(load("ID,\"a\nb\"\n1, 5\" pipe\n", kById), Lines{R"(1={"ID":"1","a\nb":" 5\" pipe"})"});
  EXPECT_EQ(load("x,y\nid,n\n1,2\n", {.key_field = "id", .value_field = "n", .skip_lines = 1}), Lines{"1=2"});
}

TEST(Input, csv_errors_name_the_line_and_the_flag) {
  EXPECT_TRUE(ends_in(load("id,name\n1,x\n"), "error: line 1", "--key-field"));
  EXPECT_TRUE(ends_in(load("sku,name\n1,x\n", kById), "error: line 1", "'sku,name'"));
  EXPECT_TRUE(ends_in(load("code,name\nid,Indonesia\nin,India\n", kById), "error: line 1", "--skip-lines"));
  EXPECT_TRUE(ends_in(load("id,a,a\n1,2,3\n", kById), "error: line 1", "appears twice"));
  EXPECT_TRUE(ends_in(load("a;1,5\n", {.key_field = "1", .header = false}), "error: line 1", "--delimiter"));
  EXPECT_TRUE(ends_in(load("id,n\n1,\"x\n2,y\n", kById), "error: line 2", "no closing quote"));
  EXPECT_TRUE(ends_in(load("id,n\n1,\"x\n2,\"y\"\n", kById), "error: line 2", "closing quote"));
  EXPECT_TRUE(ends_in(load("id,n\n1,\"x\ny\"\n2,a,b\n", kById), "rejected 4", "expected 2 columns but found 3"));
  EXPECT_TRUE(ends_in(load("id,n\n1\n", kById), "rejected 2", "found 1"));
}

TEST(Input, short_rows_load_with_the_flag_that_the_error_names) {
  const ParserOptions by_id{.key_field = "id", .short_rows = true};
  for (const char* text : {"id,a,b\n1,x\n2\n", "id\ta\tb\n1\tx\n2\n", "id;a;b\r\n\"1\";x\r\n\"2\"\r\n"}) {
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
  for (const char* text : {"1,alice\n2,bob\n", "id,name\n1,bob\n", ",pop\n0,7\n", "Report,,\n1,a,b\n", "1\n2\n"})
    EXPECT_TRUE(ends_in(load(text, {.key_field = "1"}), "error: line 1", "--no-header")) << text;
  const ParserOptions first{.key_field = "1", .header = true};
  EXPECT_EQ(load("\"\",\"pop\"\n\"1\",700\n", first), Lines{R"(1={"1":"1","pop":"700"})"});
  EXPECT_EQ(load("id,name\n1,bob\n", {.key_field = "1", .value_field = "2", .header = true}), Lines{"1=bob"});
  EXPECT_EQ(load("n,2020\na,5\n", {.key_field = "2020", .value_field = "n"}), Lines{"5=a"});
  EXPECT_TRUE(ends_in(load("Report,\nid,n\n1,2\n", first), "error: line 1", "title"));
  EXPECT_EQ(load(",0,1\na,b,c\n", {.key_field = "_1", .value_field = "1", .header = true}), Lines{"a=c"});
}

TEST(Input, no_row_is_skipped_without_a_flag) {
  EXPECT_TRUE(ends_in(load("Stock\n\nid,n\n1,2\n", kById), "error: line 1", "--skip-lines"));
  EXPECT_TRUE(ends_in(load("#7,x\nid,n\n1,2\n", kById), "error: line 1", "--skip-lines"));
  EXPECT_TRUE(ends_in(load("id,n\n1,2\nid,n\n", kById), "rejected 3", "repeats the header"));
  EXPECT_TRUE(ends_in(load("id,n\n1\n2,3\n", {.key_field = "id", .strict = true}), "error: line 2", "--keep-going"));
}

TEST(Input, a_two_column_header_is_not_stored) {
  for (const char* text : {"key\tvalue\na\t1\n", "Country\tCurrency used\nFrance\tEuro\nJapan\tYen\n", "k\tv\na\t1\n",
                           "Artikel\tPreis 2024\nApfel\t1,50\n", "col1\tcol2\nA1\t5\n", "land\t2024\nPeru\t5\n",
                           "jour\tnote\n2024-01-01\tgood\n", "sku\tprice\n"}) {
    for (const auto format : {Format::automatic, Format::tsv})
      EXPECT_TRUE(ends_in(load(text, {}, format), "error: line 1", "--header")) << text;
    EXPECT_EQ(load(text, {.key_field = "", .header = true}).size() + 1,
              load(text, {.key_field = "", .header = false}).size());
  }
  EXPECT_TRUE(ends_in(load("Report\t\nx\ty\n", {.key_field = "", .header = true}), "error: line 1", "--skip-lines"));
  for (const char* text : {"A1\tx\nA2\ty\n", "7\tOslo\n9\tLima\n", "a\tx\nb\ty\n", "apples\t10\npears\t2.5\n",
                           "key\tvalue\r\napple\tred\r\npear\tgreen\r\n"})
    EXPECT_EQ(load(text).size(), 2U) << text;
}

TEST(Input, an_empty_input_fails_if_its_format_needs_content) {
  for (const auto format : {Format::automatic, Format::csv, Format::tsv, Format::json})
    EXPECT_TRUE(ends_in(load("\n", kById, format), "error", "empty"));
  EXPECT_TRUE(ends_in(load("", {}, Format::csv), "error", "empty"));
  for (const auto format : {Format::automatic, Format::jsonl, Format::tsv}) EXPECT_EQ(load("", {}, format), Lines{});
  EXPECT_EQ(load("id,n\n", kById), Lines{});
}

TEST(Input, a_visible_cut_is_refused) {
  const ParserOptions by_id{.key_field = "id", .strict = true, .short_rows = true},
      plain{.key_field = "", .strict = true};
  EXPECT_TRUE(ends_in(load("id,a,b\n1,x,y\n2,x", by_id), "error: line 3", "truncated"));
  EXPECT_TRUE(ends_in(load("{\"key\":\"a\",\"value\":1}\n{\"key\":\"b\",\"val", plain), "error: line 2", "truncated"));
  EXPECT_TRUE(ends_in(load("a\t1\nb\t2", plain, Format::tsv_dump), "error: line 2", "truncated"));
  EXPECT_TRUE(ends_in(load(csv_dump_header(false) + "a,,,,AAAA", plain), "error: line 2", "truncated"));
}

TEST(Input, a_repeated_key_fails_unless_a_policy_chooses) {
  using Policy = Duplicates::Policy;
  const auto with = [](Policy policy, uint64_t keys_max = Duplicates::kKeysMax) {
    const ParserOptions options{.key_field = "", .duplicates = std::make_shared<Duplicates>(policy, keys_max)};
    return load_in_pieces("a\t1\nb\t2\n\na\t3\n", options, Format::tsv, SIZE_MAX);
  };
  EXPECT_TRUE(ends_in(with(Policy::fail), "error: line 4", "key 'a' already appears in line 1"));
  EXPECT_EQ(with(Policy::first), (Lines{"a=1", "b=2"}));
  EXPECT_EQ(with(Policy::last), (Lines{"a=1", "b=2", "a=3"}));
  EXPECT_TRUE(ends_in(with(Policy::fail, 1), "error: line 2", "--duplicates last"));
}

TEST(Input, a_dump_may_repeat_the_pages_of_a_redis_value) {
  Duplicates duplicates(Duplicates::Policy::fail);
  const auto page = std::string(model::kRedisPagePrefix) + "1";
  for (const uint64_t line : {1, 2}) EXPECT_TRUE(duplicates.admit(page, line, 0).value_or(false));
}

TEST(Input, expiry_times_come_in_several_notations) {
  const auto at = [](const std::string& time, const std::string& zone = "") {
    return load("key,value,at\na,1," + time + "\n",
                {.key_field = "", .ttl_field = "at", .expiry_times = true, .time_zone = zone});
  };
  const Lines want{"a=1 expires 1893456000000"};
  for (const char* time : {"1893456000", "1893456000000", "2030-01-01T00:00:00Z", "2030-01-01 00:00:00+00",
                           "2030-01-01 05:30+05:30", "2030-01-01 00:00:00.000 UTC"})
    EXPECT_EQ(at(time), want) << time;
  EXPECT_EQ(at("2030-01-01 00:00:00", "UTC"), want);
  EXPECT_EQ(at("infinity"), Lines{"a=1 expires 0"});
  EXPECT_TRUE(ends_in(at("2030-01-01 00:00:00"), "rejected 2", "--time-zone"));
  for (const char* time : {"0", "3600"}) EXPECT_TRUE(ends_in(at(time), "rejected 2", "--ttl-field"));
  for (const char* time : {"01/02/2030", "2030-01-01 -05", "2030-02-30"})
    EXPECT_TRUE(ends_in(at(time, "UTC"), "rejected 2", "not a time")) << time;
  EXPECT_EQ(at("2030-01-01", "UTC"), want);
  EXPECT_TRUE(ends_in(at("2030-01-01"), "rejected 2", "--time-zone"));
}

TEST(Input, an_empty_or_null_expiry_time_means_never) {
  const ParserOptions options{.key_field = "", .ttl_field = "at", .expiry_times = true};
  for (const char* text :
       {"key,value,at\na,1,\n", R"({"key":"a","value":1,"at":null})", R"({"key":"a","value":1,"at":""})"})
    EXPECT_EQ(load(text, options), Lines{"a=1 expires 0"}) << text;
  EXPECT_TRUE(ends_in(load(R"({"key":"a","value":1})", options), "error: no record", "--expires-field"));
}

TEST(Input, a_mongodb_id_may_have_any_type) {
  EXPECT_EQ(load(R"({"_id":1,"n":1}{"_id":"b","n":2}{"_id":{"$oid":"65a1"},"n":3}{"_id":{"x":1},"n":4})",
                 {.key_field = "_id", .value_field = "n"}, Format::json),
            (Lines{"1=1", "b=2", "65a1=3", R"({"x":1}=4)"}));
}

TEST(Input, an_etcd_key_list_is_refused_and_a_rejected_key_is_named) {
  const auto etcd = [](const std::string& kvs) { return R"({"header":{},"kvs":[)" + kvs + "]}"; };
  const auto keys = etcd(R"({"key":"YQ=="},{"key":"Yg=="})");
  EXPECT_EQ(load(keys).size(), 1U);
  EXPECT_TRUE(ends_in(load(keys), "error: line 1", "--empty-values"));
  EXPECT_EQ(load(keys, {.key_field = "", .empty_values = true}), (Lines{"a=", "b="}));
  EXPECT_EQ(load(etcd(R"({"key":"YQ=="},{"key":"Yg==","value":"MQ=="})")), (Lines{"a=", "b=1"}));
  for (const std::string value : {R"("?")", "1,\"value\":2"})
    EXPECT_TRUE(ends_in(load(etcd(R"({"key":"Yg==","value":)" + value + "}")), "rejected 1", "key 'b'"));
  EXPECT_TRUE(ends_in(load(R"({"header":{},"kvs":[],"more":true})"), "rejected 1", "cut short"));
}

TEST(Input, the_last_page_of_an_export_must_not_announce_another) {
  const ParserOptions options{.key_field = "id", .value_field = "id", .records = "rows"};
  const auto page = [](const std::string& rest) { return R"({"rows":[{"id":1,"next":2}],)" + rest + "}\n"; };
  for (const char* more : {R"("LastEvaluatedKey":{"id":{"S":"b"}})", R"("nextPageToken":"x")", R"("has_more":true)",
                           R"("@odata.nextLink":"x")", R"("metadata":{"continue":"x"})",
                           R"("a":{"hasNextPage":true},"b":{"hasNextPage":false})",
                           R"("a":{"b":{"c":{"d":{"pageInfo":{"hasNextPage":true}}}}})"}) {
    EXPECT_TRUE(ends_in(load(page(more), options), "rejected 1", "more pages")) << more;
    EXPECT_EQ(load(page(more) + page(R"("n":1)"), options), Lines(2, "1=1")) << more;
  }
  for (const char* last :
       {R"("LastEvaluatedKey":{})", R"("nextPageToken":"")", R"("next":null)", R"("has_more":false,"next_cursor":"x")"})
    EXPECT_EQ(load(page(last), options), Lines{"1=1"}) << last;
}

TEST(Input, fields_may_be_nested_encoded_or_a_ttl) {
  const auto* nested = R"({"u":{"ids":[7,8],"n":"YQ=="},"u.n":"Yg==","t":"1m"})";
  EXPECT_EQ(load(nested, {.key_field = "u.ids.1", .value_field = ".u.ids", .ttl_field = "t"}),
            Lines{"8=[7,8] ttl 60000"});
  EXPECT_EQ(load(nested, {.key_field = "u.ids.0", .value_field = "u.n", .base64_value = true}), Lines{"7=b"});
  EXPECT_TRUE(ends_in(load(nested, {.key_field = "u.ids.2"}), "rejected 1", "is missing"));
  EXPECT_TRUE(ends_in(load(nested, {.key_field = "t", .base64_key = true}), "rejected 1", "not base64"));
  EXPECT_EQ(load("YQ==\tYg==\n", {.key_field = "", .header = false, .base64_key = true, .base64_value = true}),
            Lines{"a=b"});
  const ParserOptions ttl{.key_field = "", .ttl_field = "ttl"};
  for (const char* text : {"key,value,ttl\na,1,30\nb,2,\nc,3,-1\n", "key\tvalue\tttl\na\t1\t30s\nb\t2\t\nc\t3\tnever\n",
                           R"([{"key":"a","value":1,"ttl":30},{"key":"b","value":2},{"key":"c","value":3,"ttl":-1}])"})
    EXPECT_EQ(load(text, ttl), (Lines{"a=1 ttl 30000", "b=2", "c=3 ttl 0"})) << text;
  EXPECT_EQ(load("key,value,ttl_ms\na,1,30\n", {.key_field = "", .ttl_field = "ttl_ms"}), Lines{"a=1 ttl 30"});
  EXPECT_TRUE(ends_in(load("key,value,ttl\na,1,1800000000\n", ttl), "rejected 2", "invalid TTL"));
  EXPECT_TRUE(ends_in(load("key;value;ttl\na;1;3.600\n", ttl), "rejected 2", "thousands"));
  EXPECT_TRUE(ends_in(load(R"({"key":"a","value":1})", ttl), "error: no record", "--ttl-field"));
  EXPECT_TRUE(ends_in(load("key,value,ttl\na,1,0\n", ttl), "rejected 2", "never"));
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
  EXPECT_EQ(load(etcd), (Lines{"/a=1 ttl " + std::to_string(kUnknownTtl), "/b="}));
  EXPECT_EQ(load(consul), (Lines{"/a=1", "/b="}));
  EXPECT_EQ(load(R"([{"flags":0,"key":"a","value":"MQ=="}])"), Lines{"a=1"});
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
}

TEST(Input, a_last_row_of_totals_needs_a_flag) {
  ParserOptions options{.key_field = "id", .value_field = "n"};
  EXPECT_EQ(load("id,n\na,1\nTotal,1\nSummer,1\n", options), (Lines{"a=1", "Total=1", "Summer=1"}));
  for (const std::string label : {"TOTAL:", "Total (1 item)", "Summe"})
    EXPECT_TRUE(ends_in(load("id,n\na,1\n" + label + ",1\n\n", options), "error: line 3", "--last-row skip")) << label;
  options.last_row = LastRow::keep;
  EXPECT_EQ(load("id,n\na,1\nTotal,1\n", options), (Lines{"a=1", "Total=1"}));
  options.last_row = LastRow::skip;
  for (const std::string last : {"Total,1\n\n", "All,1\n", ",1\n", "(1 row)"})
    EXPECT_EQ(load("id,n\na,1\n" + last, options), Lines{"a=1"}) << last;
  EXPECT_TRUE(ends_in(warnings("id,n\na,1\nTotal,1\n", options), "line 3: skipped", "'Total'"));
  EXPECT_TRUE(ends_in(load("id,n\na,1\nplums,7\n", options), "error: line 3", "'plums', is not a row of totals"));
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
  EXPECT_TRUE(ends_in(load(row + "\tx\ty\n"), "error", "--key-field"));
  EXPECT_TRUE(ends_in(load("empty\t0\t0a39a3ee5e6b4b0d3255bfef95601890afd80709\n"), "error", "--key-field"));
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
    for (const auto& line : load(text, {.key_field = "id", .escapes = Escapes::quotes}))
      got.push_back(parse_json_object(line.substr(2)).value().at(0).text);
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
  EXPECT_TRUE(ends_in(load("[\n{\"id\":1},\n{\"id\":2}\n]\n", {.key_field = "id", .strict = true}, Format::jsonl),
                      "error: line 1", "--format json"));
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
    const auto status = parse_input(input, **make_parser(Format::automatic, {.key_field = "id", .strict = true}, {}));
    ASSERT_FALSE(status);
    EXPECT_EQ(status.error().code, base::Code::too_large) << start;
    EXPECT_LT(input.bytes_read(), 2 * kLineMax);
  }
}

}  // namespace cantle::client::input_test
