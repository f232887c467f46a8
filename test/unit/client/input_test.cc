// Files as users save them, read through the same layers as partc load.
#include <gtest/gtest.h>
#include <zlib.h>

#include <algorithm>

#include "cmd/partc/bulk/input_feed.h"
#include "lib/base/random.h"
#include "lib/client/json/json.h"

namespace cantle::client::input_test {

using namespace std::string_literals;
using Lines = std::vector<std::string>;

// "KEY=VALUE" for each record, "rejected LINE: WHY" for each rejection, and a final "error: TEXT".
Lines load_in_pieces(std::string_view bytes, ParserOptions options, Format format, size_t piece) {
  Lines out;
  options.check_format = true;
  const auto parser = make_parser(
      format, options,
      {.entry = [&](Entry&& e) { out.push_back(e.key + "=" + e.value); },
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
          gzipped(text.substr(0, 5)) + gzipped(text.substr(5))}) {
      EXPECT_EQ(load(bytes, options, format), want) << testing::PrintToString(bytes);
      EXPECT_EQ(load(bytes, options), want) << testing::PrintToString(bytes);
    }
  }
}

TEST(Input, damaged_and_foreign_files_are_named) {
  const auto gzip = gzipped("a\t1\nb\t2\n");
  for (size_t n = 3; n < gzip.size(); ++n) EXPECT_TRUE(ends_in(load(gzip.substr(0, n)), "error", "truncated"));
  EXPECT_TRUE(ends_in(load(gzip + "junk"), "error", "corrupt"));
  EXPECT_TRUE(ends_in(load("\xff\xfe" + widened("a\t1\n", 0, 1) + "b"), "error: line 2", "UTF-16"));
  EXPECT_TRUE(ends_in(load("PK\3\4\t.."), "error", "export it as CSV"));
  EXPECT_TRUE(ends_in(load("some prose\n"), "error: line 1", "--format"));
  EXPECT_TRUE(ends_in(load("id\nK\xf6ln\n", kById), "error: line 2", "--encoding"));
  EXPECT_TRUE(ends_in(load("{\"id\":\"K\xf6ln\"}\n", kById), "error: line 1", "--encoding"));
  EXPECT_EQ(load("K\xf6ln\t\x80\n", {.key_field = "", .encoding = "windows-1252"}), Lines{"Köln=€"});
  EXPECT_TRUE(ends_in(load("a\t1\n", {.key_field = "", .encoding = "none"}), "error", "unknown encoding"));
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
