#include "tools/ctl/verb.h"

#include <gmock/gmock.h>

#include <iomanip>
#include <sstream>

#include "tools/ctl/command_line/literal_arguments.h"
#include "tools/ctl/dashboard/noun_dashboard.h"

namespace voldfs::ctl {
namespace {

// All verbs, for one command line. Nothing is run.
struct AllVerbs {
  CLI::App app;
  Chosen chosen;

  AllVerbs() {
    app.require_subcommand(1);
    add_map_commands(app, chosen);
    add_brick_commands(app, chosen, nullptr, nullptr, nullptr);
    for (const auto add :
         {add_volume_commands, add_snapshot_commands, add_peer_commands, add_cluster_commands, add_dashboard_command})
      add(app, chosen, nullptr);
  }

  Explained<VerbLine> parse(const std::string& text, bool only_shown_forms = false) {
    Arguments words;
    std::istringstream stream(text);
    for (std::string word; stream >> std::quoted(word, '\'');) words.push_back(word);
    parse_literally(app, words);
    const CLI::App* command = &app;
    while (!chosen.verbs.contains(command)) command = command->get_subcommands().at(0);
    Verb verb = *chosen.verbs.at(command);
    if (only_shown_forms) verb.tolerated.clear();
    return match_line(verb, *command);
  }
};

TEST(VerbTest, Help_OfEveryVerb_HasItsFormsExplainsForceAndEndsInAnExampleThatParses) {
  const AllVerbs all;
  ASSERT_GT(all.chosen.verbs.size(), 50U);
  for (const auto& [command, verb] : all.chosen.verbs) {
    if (verb->summary.empty()) continue;
    const std::string help = command->help(), heading = "Example:\n  voldctl ";
    SCOPED_TRACE(help);
    EXPECT_NE(!verb->run, !verb->run_locally);
    bool takes_force = false;
    for (const Form& form : verb->forms) {
      EXPECT_THAT(help, testing::HasSubstr(verb->name + (form.text().empty() ? "" : " ") + form.text() + "\n"));
      takes_force |= form.text().find("force") != std::string::npos;
    }
    EXPECT_EQ(takes_force, help.find("\n`force` ") != std::string::npos);
    std::string example = help.substr(help.find(heading) + heading.size());
    example.pop_back();
    EXPECT_TRUE(AllVerbs().parse(example, /*only_shown_forms=*/true));
  }
}

TEST(VerbTest, Flag_OfAnotherForm_IsRefusedWithAllForms) {
  EXPECT_TRUE(AllVerbs().parse("volume rebalance vol status --watch").value().has("--watch"));
  EXPECT_FALSE(AllVerbs().parse("volume rebalance vol stop --watch=false").value().has("--watch"));
  const auto line = AllVerbs().parse("volume rotate-secret vol status --period=0");
  ASSERT_FALSE(line);
  EXPECT_EQ(line.error(),
            "volume rotate-secret: the arguments are NAME [--period=TIME] [force], or NAME status|finish.");
}

TEST(VerbTest, Line_InAToleratedOrder_HasItsWordsByTerm) {
  const VerbLine line = AllVerbs().parse("volume create force transport tcp replica 2 a:/b c:/d").value();
  EXPECT_EQ(line["NAME"], "force");
  EXPECT_EQ(line["COPIES"], "2");
  EXPECT_EQ(line.all(kBrickTerm), (Arguments{"a:/b", "c:/d"}));
  EXPECT_FALSE(line.has("force"));
  EXPECT_THROW(line.has("forec"), std::out_of_range);
}

TEST(VerbTest, Keywords_QuotedAsOneWord_AreSplitButPathsAreNot) {
  EXPECT_TRUE(AllVerbs().parse("volume heal vol 'info summary'").value().has("summary"));
  EXPECT_EQ(AllVerbs().parse("volume heal vol verify source 'a:/b full'").value()[kBrickTerm], "a:/b full");
}

TEST(FormTest, Match_WordLikeAKeyword_IsOneWhereTheRestFits) {
  const Form form = "ID...|all [force]";
  EXPECT_EQ(form.match({"all", "force"}), (Arguments{"all", "force"}));
  EXPECT_EQ(form.match({"all", "x", "force"}), (Arguments{"ID", "ID", "force"}));
  EXPECT_EQ(form.match({"force"}), Arguments{"ID"});
  EXPECT_FALSE(form.match({}));
}

TEST(FormTest, Match_RepeatedGroup_TakesOnlyWholeGroups) {
  const Form form = "[KEY VALUE]...";
  for (const size_t count : {0, 1, 2, 3, 100'000})
    EXPECT_EQ(form.match(Arguments(count, "x")).has_value(), count % 2 == 0) << count;
}

}  // namespace
}  // namespace voldfs::ctl
