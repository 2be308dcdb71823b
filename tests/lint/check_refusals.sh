#!/bin/bash
# check_refusals.sh SOURCE BUILD: the compiler refuses the mistakes that .github/CONTRIBUTING.md says it does.
# shellcheck source=tests/lib/check.sh
. "$(dirname "$0")/../lib/check.sh"

# A line with a comment must get an error, and no other.
cat >"$work/mistakes.cc" <<'END'
#include "mgmt/state/commands.h"
using namespace voldfs;
using namespace voldfs::mgmt;
struct Whole { int a, b; VOLDFS_FIELDS(a, b); };
struct Forgotten { int a, b; VOLDFS_FIELDS(a); };  // a member is not listed
struct Late { int a; VOLDFS_FIELDS(a); int b; };  // nor is this one
struct Twice { int a, b; VOLDFS_FIELDS(a, a); };  // one is listed twice
struct Derived : Whole { int c, d; VOLDFS_FIELDS_AFTER(Whole, c); };  // a derived record
Result<int> may_fail();
Explained<void> may_refuse();
void ignores() { static_cast<void>(may_fail()); }
void drops() { may_fail(); }  // a dropped Result
void drops_too() { may_refuse(); }  // a dropped sentence
struct Rowless { std::string volume; VOLDFS_COMMAND(volume); };
const char* of_users = kRequestOp<VolumeRename>;
const char* of_nodes = kRequestOp<BrickReady>;  // no user may give it
const char* of_nobody = kInfoOf<Rowless>.op;  // it has no row
END
"${CXX:-c++}" -std=c++20 -fsyntax-only -Werror -I"$source" "$work/mistakes.cc" 2>"$work/said" && fail "it compiles"
wanted=$(grep -n // "$work/mistakes.cc" | cut -d : -f 1 | xargs)
found=$(grep -vE 'declared here| from /' "$work/said" | sed -n 's/.*mistakes.cc:\([0-9]*\):.*/\1/p' | sort -nu | xargs)
[[ $found == "$wanted" ]] || fail "errors in the lines $found, and not in $wanted:"$'\n'"$(grep error: "$work/said" | cut -c -200)"
exit $failed
