#include "tools/ctl/verb.h"

#include <CLI/CLI.hpp>
#include <algorithm>

#include "brick/base/text/edit_distance.h"

namespace voldfs::ctl {
namespace {

// As in "volume start".
std::string title_of(const CLI::App& command) {
  const CLI::App& noun = *command.get_parent();
  return (noun.get_parent() ? noun.get_name() + " " : "") + command.get_name();
}

std::string wrapped_paragraph(const std::string& text) {
  constexpr size_t kColumns = 80;
  std::string lines;
  for (const std::string& word : CLI::detail::split(text, ' '))
    lines.append(lines.empty() || lines.size() - lines.rfind('\n') + word.size() > kColumns ? "\n" : " ").append(word);
  return lines + "\n";
}

std::string verb_help(const Verb& verb, const CLI::App& command) {
  const auto call = [&](const std::string& rest) {
    return "voldctl " + title_of(command) + (rest.empty() ? "" : " ") + rest + "\n";
  };
  if (verb.summary.empty())
    return "This command is not available in voldfs.\n\nUsage: " + call(verb.forms[0].text()) + "\n";
  std::string page = verb.summary + ".\n\n";
  for (const Form& form : verb.forms) page += (&form == verb.forms.data() ? "Usage: " : "       ") + call(form.text());
  if (!verb.details.empty()) page += "\n" + verb.details;
  if (!verb.note.empty()) page += wrapped_paragraph(verb.note);
  if (!verb.force.empty()) page += wrapped_paragraph("`force` " + verb.force);
  return page + CLI::Formatter().make_groups(&command, CLI::AppFormatMode::Normal) + "\nExample:\n  " +
         call(verb.example);
}

CLI::Option* add_positional(CLI::App& command, const std::string& name, bool repeats) {
  return repeats ? command.add_option_function<Arguments>(name, [](const Arguments&) {})
                 : command.add_option_function<std::string>(name, [](const std::string&) {});
}

// CLI11 names a missing word, and keeps a flag with many values from taking it. So it is told the placeholders of a
// verb that has nothing else, and of any other verb the one that all forms begin with.
void add_positionals(CLI::App& command, const std::vector<Form>& forms) {
  Arguments items = CLI::detail::split(forms[0].text(), ' ');
  std::erase_if(items, [](const std::string& item) { return item.empty() || item.find("--") != std::string::npos; });
  const auto name_of = [](const std::string& item) {
    const size_t begin = item.find_first_not_of('[');
    return item.substr(begin, item.find_first_of("|].", begin) - begin);
  };
  if (forms.size() == 1 && std::ranges::all_of(items, [&](const std::string& item) {
        return Form::is_placeholder(items.size() == 1 ? name_of(item) : item);
      })) {
    for (const std::string& item : items)
      add_positional(command, name_of(item), item.find("...") != std::string::npos)->required(item[0] != '[');
    return;
  }
  const auto begins_alike = [&](const Form& form) { return form.text().starts_with(items[0]); };
  if (!items.empty() && Form::is_placeholder(items[0]) && std::ranges::all_of(forms, begins_alike))
    add_positional(command, items[0], false)->required();
  add_positional(command, "ARGUMENTS", true);
}

// Leaves the words as they are unless all that follow the first are keywords.
Arguments with_keywords_split(const Arguments& words, const VerbLine& line) {
  Arguments split = {words.at(0)};
  for (size_t i = 1; i < words.size(); ++i) {
    for (const std::string& part : CLI::detail::split(words[i] + " ", ' ')) {
      if (!line.by_term.contains(part)) return words;
      split.push_back(part);
    }
  }
  return split;
}

// Names the keyword that a word may have been meant to be.
std::string keyword_hint(const Verb& verb, const Arguments& words) {
  constexpr size_t kWordsMax = 64;  // each takes a walk over those before it
  Arguments before;
  for (size_t i = 0; i < std::min(words.size(), kWordsMax); before.push_back(words[i++])) {
    Arguments keywords, taken;
    for (const Form& form : verb.forms)
      std::ranges::remove_copy_if(form.next_terms(before, taken), std::back_inserter(keywords), Form::is_placeholder);
    if (const std::string meant = nearest_word(words[i], keywords); !meant.empty() && meant != words[i])
      return " Did you mean `" + meant + "`?";
  }
  return "";
}

}  // namespace

CLI::App& add_noun(CLI::App& app, const std::string& name, const std::string& summary, const char* group) {
  return *app.add_subcommand(name, summary)->group(group)->require_subcommand(1);
}

void add_verbs(CLI::App& noun, Chosen& chosen, const std::shared_ptr<Place>& place, const std::vector<Verb>& verbs,
               const char* group) {
  for (const Verb& declared : verbs) {
    CLI::App* command = noun.add_subcommand(declared.name, declared.summary);
    const auto verb = chosen.verbs[command] = std::make_shared<const Verb>(declared);
    command->group(verb->summary.empty() ? "" : group);
    if (verb->add_flags) verb->add_flags(*command);
    add_positionals(*command, verb->forms);
    command->formatter_fn([=](const auto&...) { return verb_help(*verb, *command); });
    const Action action = [=] {
      const auto line = match_line(*verb, *command);
      if (!line) return wrong_line(line.error());
      return verb->run ? verb->run(*place, *line) : verb->run_locally(*line);
    };
    command->callback([&chosen, action] { chosen.action = action; });
  }
}

Verb with_title(const std::string& noun, Verb verb) {
  verb.run = [title = noun + " " + verb.name, run = verb.run](const Place& place, const VerbLine& line) {
    return run(place, line).map_error([&](const std::string& why) {
      return why.starts_with(title) ? why : title + ": failed: " + why;
    });
  };
  return verb;
}

Arguments positional_words(const CLI::App& command) {
  Arguments words;
  for (const CLI::Option* option : command.get_options()) {
    if (option->get_positional()) words.insert(words.end(), option->results().begin(), option->results().end());
  }
  return words;
}

Explained<VerbLine> match_line(const Verb& verb, const CLI::App& command) {
  VerbLine line;
  line.usage = title_of(command) + ": the arguments are ";
  for (const Form& form : verb.forms) line.usage += (&form == verb.forms.data() ? "" : ", or ") + form.text();
  Arguments words = positional_words(command);
  line.usage += verb.condition + "." + keyword_hint(verb, words) + (verb.note.empty() ? "" : " ") + verb.note;

  std::vector<Form> forms = verb.tolerated;
  forms.insert(forms.end(), verb.forms.begin(), verb.forms.end());
  std::set<std::string> given_flags;
  for (const Form& form : forms) {
    for (const std::string& term : form.terms()) line.by_term.try_emplace(term);
    for (const std::string& flag : form.flags()) {
      const CLI::Option& option = *command.get_option(flag);
      const bool is_given = option && (option.get_items_expected_min() > 0 || option.as<bool>());
      line.by_term[flag] = is_given ? option.results() : Arguments();
      if (is_given) given_flags.insert(flag);
    }
  }
  if (verb.splits_keywords) words = with_keywords_split(words, line);
  for (const Form& form : forms) {
    const auto terms = form.match(words);
    if (!terms || !std::ranges::includes(form.flags(), given_flags)) continue;
    for (size_t i = 0; i < words.size(); ++i) {
      line.by_term[terms->at(i)].push_back(words[i]);
      if (!Form::is_placeholder(terms->at(i))) line.keywords.push_back(words[i]);
    }
    return line;
  }
  return explain(line.usage);
}

}  // namespace voldfs::ctl
