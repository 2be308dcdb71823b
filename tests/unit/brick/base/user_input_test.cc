#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>

#include "brick/base/config/flag_file.h"
#include "brick/base/config/secret_text.h"
#include "brick/base/status/operation_metrics.h"
#include "brick/base/text/input_file.h"
#include "brick/base/text/json_input.h"
#include "brick/base/text/user_text.h"
#include "tests/lib/private_directory.h"

// Files, paths and JSON as people type and save them.
namespace voldfs {
namespace {

using testing::HasSubstr;
using FlagValues = std::map<std::string, std::string>;

template <class T>
std::string refusal_of(const Explained<T>& result) {
  return result ? "accepted" : result.error();
}

FlagValues flag_values(const std::string& text) {
  const auto flags = parse_flag_file(text, "f");
  if (!flags) return {{"refused", flags.error()}};
  FlagValues values;
  for (const FlagSetting& flag : *flags) values[flag.name] = flag.value.value_or("(none)");
  return values;
}

TEST(FlagFileTest, Parse_UsualSpellings_GiveTheSameFlags) {
  for (const char* text : {"--a=x y\n--b\n", "--a=x y\r\n--b\r\n", "--a=x y\r--b", "# c\n--a=x y\n\n--b\r\n",
                           "\t --a = x y \n --b \n", "-a=\"x y\"\n--b", "\xef\xbb\xbf--a='x y'\xc2\xa0\n--b"})
    EXPECT_EQ(flag_values(text), (FlagValues{{"a", "x y"}, {"b", "(none)"}})) << text;
  EXPECT_EQ(flag_values("--a=\"/x # y \"\n--b=/x#y"), (FlagValues{{"a", "/x # y "}, {"b", "/x#y"}}));
}

TEST(FlagFileTest, Parse_LineThatCouldBeMisread_IsNamed) {
  for (const char* line : {"a=1", "; mine", "[section]", "--a 1", "--a=1 # why", "--a= # why", "--a=1 --b=2", "--a=\"1",
                           "--a=\"1\" # why", "--a=~/x", "--a=$HOME/x", "--a=1 \\", "--"})
    EXPECT_THAT(refusal_of(parse_flag_file(std::string("--b\r\n") + line, "f")), HasSubstr("f, line 2: ")) << line;
}

TEST(FlagFileTest, Parse_SyntaxOfOtherFormats_IsRefusedUnlessQuoted) {
  for (const std::string value : {"/x -b=2", "=/x", "~", "~me/x", "/x\\", "/x\xc2\xa0# why", "/x;", "/x,", "/x/$HOST",
                                  "/x${N}", "/x$(id)", "/a\\ b", "/x/\"a b\""}) {
    EXPECT_THAT(refusal_of(parse_flag_file("--a=" + value, "f")), HasSubstr("f, line 1: --a: ")) << value;
    EXPECT_EQ(flag_values("--a='" + value + "'"), (FlagValues{{"a", value}}));
  }
  for (const std::string value : {"/my - disk", "/a -b", "/c$", "/a-b=c", "/it's", "/a,b;c", "/a~", "[::1]:1"})
    EXPECT_EQ(flag_values("--a=" + value), (FlagValues{{"a", value}}));
}

TEST(FlagFileTest, Parse_TrailingSpaceOfAnExistingDirectory_IsRefused) {
  const test::PrivateDirectory directory;
  std::filesystem::create_directory(directory / "state ");
  EXPECT_THAT(refusal_of(parse_flag_file("--a=" + directory / "state ", "f")), HasSubstr("exists with these spaces"));
}

TEST(FlagFileTest, Parse_FileWrittenByVoldmgmt_KeepsItsPaths) {
  const std::string head = "--path=/b #1 --x \n--map=/s #2/v.json\n--listen=192.0.2.1:1\n--brick=1\n";
  EXPECT_EQ(flag_values(head).at("path"), "/b #1 --x ");
  EXPECT_EQ(flag_values(head).at("map"), "/s #2/v.json");
  EXPECT_THAT(refusal_of(parse_flag_file(head + "--log_file=/l # mine\n", "f")), HasSubstr("line 5"));
}

TEST(InputFileTest, ReadText_NamesWhatIsWrong) {
  const test::PrivateDirectory directory;
  const auto read = [&](const std::string& content) {
    std::ofstream(directory / "f") << content;
    return read_text_file(directory / "f", 8);
  };
  EXPECT_EQ(read("\xef\xbb\xbfhello").value_or(""), "hello");
  EXPECT_THAT(refusal_of(read("123456789")), HasSubstr("larger than 8 bytes"));
  EXPECT_THAT(refusal_of(read(std::string("\xff\xfex\0", 4))), HasSubstr("UTF-16"));
  EXPECT_THAT(refusal_of(read(std::string("x\0y\0", 4))), HasSubstr("UTF-16"));
  EXPECT_THAT(refusal_of(read_text_file("/dev/zero", 1024)), HasSubstr("larger than 1 KiB"));
  EXPECT_THAT(refusal_of(read_text_file(directory.path(), 8)), HasSubstr("Is a directory"));
}

TEST(SecretTextTest, Parse_CaseAndWhiteSpace_DoNotMatter) {
  const std::string lower(64, 'c'), upper(64, 'C');
  for (const std::string& text : {lower, upper + "\r\n", "\n " + lower + " \n\n", "\xef\xbb\xbf" + lower})
    EXPECT_EQ(secret_digits(parse_secret_text(text, "It").value()), lower);
  EXPECT_THAT(refusal_of(parse_secret_text(lower + "\n\n# mine", "It")), HasSubstr("line 3 has extra text"));
  EXPECT_THAT(refusal_of(parse_secret_text(lower.substr(1), "It")), HasSubstr("line 1 has 63"));
  EXPECT_THAT(refusal_of(parse_secret_text("\n", "It")), HasSubstr("empty"));
}

TEST(UserTextTest, AbsolutePath_IsNormal) {
  const test::PrivateDirectory directory;
  EXPECT_EQ(absolute_path("/a//b/./c/"), "/a/b/c");
  EXPECT_EQ(absolute_path("x/"), std::filesystem::current_path() / "x");
  EXPECT_EQ(absolute_path("/.."), "/");
  EXPECT_EQ(absolute_path(""), "");
  std::filesystem::create_directories(directory / "a/b");
  std::filesystem::create_symlink("a/b", directory / "link");
  EXPECT_EQ(absolute_path(directory / "link/"), directory / "link");
  EXPECT_EQ(absolute_path(directory / "link/.."), std::filesystem::canonical(directory / "a"));
}

TEST(UserTextTest, InvalidUtf8_IsEscaped) {
  EXPECT_TRUE(is_utf8("caf\xc3\xa9 \xf0\x9f\x98\x80"));
  for (const char* text : {"\xe9", "\xc0\xaf", "\xe0\x80\xaf", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xe2\x82"})
    EXPECT_FALSE(is_utf8(text)) << quote_for_message(text);
  EXPECT_EQ(quote_for_message("caf\xe9\n"), R"("caf\xE9\x0A")");
  EXPECT_EQ(label("d", "caf\xe9\xc3\xa9"), "d=\"caf\\\\xE9\xc3\xa9\"");
}

TEST(JsonInputTest, Limits_AreExact) {
  const auto parse = [](const std::string& text) { return refusal_of(parse_json(text, {40, 2, 4}, "It")); };
  EXPECT_EQ(parse(R"({"a" : [1, "[[[\",,,"]})"), "accepted");
  EXPECT_EQ(parse(R"({"a": [1, 2, true]})"), "It has more than 4 values.");
  EXPECT_EQ(parse("[\n[[]]]"), "It is nested more than 2 levels deep on line 2.");
  EXPECT_EQ(parse("1" + std::string(39, ' ')), "accepted");
  EXPECT_EQ(parse("1" + std::string(40, ' ')), "It is larger than 40 bytes.");
  EXPECT_THAT(refusal_of(parse_json(std::string(kJsonBlankRunMax + 1, '\n'), kStateJson, "It")), HasSubstr("white"));
}

TEST(JsonInputTest, SyntaxError_NamesTheLine) {
  const auto parse = [](const std::string& text) { return refusal_of(parse_json(text, kSmallJson, "It")); };
  EXPECT_EQ(parse(" \n"), "It is not JSON: it is empty.");
  EXPECT_EQ(parse("{\r\n\"a\": 1,"), "It is not JSON: it ends unexpectedly on line 2.");
  EXPECT_EQ(parse("{\n\"a\": 1,\n}"), "It is not JSON: line 3 has unexpected text at column 1.");
  EXPECT_EQ(parse("[\n\"caf\xe9\"]"), "It is not JSON: line 2 is not UTF-8.");
  EXPECT_EQ(parse("1e999"), "It has a number that is too large.");
}

TEST(JsonInputTest, CauseOf_HasNoWordsOfALibrary) {
  const auto cause = [](const std::function<void()>& action) {
    try {
      action();
    } catch (const std::exception& error) {
      return cause_of(error);
    }
    return std::string("no exception");
  };
  const nlohmann::json object = {{"a", 1}};
  EXPECT_EQ(cause([&] { std::ignore = object.at("op"); }), "the field \"op\" is missing");
  EXPECT_EQ(cause([&] { std::ignore = object.value("a", ""); }), "a field has the type number instead of string");
  EXPECT_EQ(cause([&] { std::ignore = object.at("a").at("b"); }), "a field has the wrong type");
  EXPECT_EQ(cause([] { std::ignore = nlohmann::json("\xe9").dump(); }), "a string is not valid UTF-8");
  EXPECT_EQ(cause([] { std::ignore = std::stoi("x"); }), "a value is missing or out of range");
}

}  // namespace
}  // namespace voldfs
