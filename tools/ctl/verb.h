#pragma once

#include "tools/ctl/command.h"
#include "tools/ctl/form.h"

// A verb of voldctl is declared once. Its parsing, usage errors, --help and completion follow from that.
namespace voldfs::ctl {

inline constexpr const char* kBrickTerm = "HOST:/PATH";

// A command line that fits a form. Asking for a term that none of the verb's forms has throws std::out_of_range.
struct VerbLine {
  std::map<std::string, Arguments> by_term;  // placeholders, keywords and flags
  Arguments keywords;                        // in their order
  std::string usage;

  const Arguments& all(const std::string& term) const { return by_term.at(term); }
  bool has(const std::string& term) const { return !all(term).empty(); }
  // The last word for the term, or an empty string.
  std::string operator[](const std::string& term) const { return has(term) ? all(term).back() : ""; }
  // For words that fit the form, and not each other.
  Explained<Report> misused() const { return wrong_line(usage); }
};

struct Verb {
  std::string name;
  std::string summary = {};  // empty: the verb is not listed
  // A flag that one form names is refused with the others.
  std::vector<Form> forms = {""};
  std::string example = {};  // what follows the verb
  // One of these two does the work.
  std::function<Explained<Report>(const Place&, const VerbLine&)> run = {};
  std::function<Explained<Report>(const VerbLine&)> run_locally = {};
  std::function<void(CLI::App&)> add_flags = {};
  std::string force = {};      // what `force` gives up: the rest of a sentence that begins with that word
  std::string note = {};       // sentences for the help and the usage error
  std::string details = {};    // lines for the help alone
  std::string condition = {};  // follows the forms in the usage error
  // Forms that are tried first and never shown: gluster's other spellings, and lines that get a refusal of their own.
  std::vector<Form> tolerated = {};
  Arguments new_names = {};      // placeholders whose values the cluster cannot complete
  bool splits_keywords = false;  // scripts may give the keywords after NAME as one word, as in "info summary"
};

// The headings of `voldctl --help`.
inline constexpr const char* kWatchGroup = "Monitor the cluster";
inline constexpr const char* kManageGroup = "Manage the cluster";
inline constexpr const char* kLocalGroup = "Work locally, without voldmgmt";

// `group` is the heading under which --help lists the noun or the verbs.
CLI::App& add_noun(CLI::App& app, const std::string& name, const std::string& summary,
                   const char* group = kManageGroup);
// `place` may be null if all of them run locally.
void add_verbs(CLI::App& noun, Chosen& chosen, const std::shared_ptr<Place>& place, const std::vector<Verb>& verbs,
               const char* group = "Verbs");
// Returns a verb that puts "NOUN VERB: failed: " before its errors.
Verb with_title(const std::string& noun, Verb verb);

// The arguments that `command` has parsed, without flags.
Arguments positional_words(const CLI::App& command);
// Matches them with the verb's forms. The error is the usage.
Explained<VerbLine> match_line(const Verb& verb, const CLI::App& command);

}  // namespace voldfs::ctl
