#pragma once

#include <CLI/CLI.hpp>
#include <string>
#include <vector>

#include "tools/ctl/verb.h"

namespace voldfs::ctl {

// How far the nouns and verbs of a command line are understood.
struct VerbPath {
  const CLI::App* at = nullptr;  // the last noun or verb
  std::string path = "voldctl";  // that leads there
  std::string word;              // the next one, which is unknown or ambiguous; empty: there is none
};

// Follows the noun and the verb in `words`, and writes out their abbreviations there.
VerbPath follow_verbs(const CLI::App& app, std::vector<std::string>& words);

// The noun, the verb and its arguments, without options. REQUIRES: `app` has parsed a command line.
std::vector<std::string> parsed_words(const CLI::App& app);

// What may follow `words`, one a line, for the completion in bash: nouns, verbs, keywords, flags and placeholders.
// A placeholder is followed by the NAME that has been typed, if any.
std::string completions(const CLI::App& app, const Chosen& chosen, const Arguments& words);

}  // namespace voldfs::ctl
