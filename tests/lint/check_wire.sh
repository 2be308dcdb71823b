#!/bin/bash
# check_wire.sh SOURCE BUILD: the structures and numbers that docs/reference/wire-protocol.md lists are those that the compiler sees. What is in a release
# stays as it is: who changes one has to change the page.
# shellcheck source=tests/lib/check.sh
. "$(dirname "$0")/../lib/check.sh"

# Every row of the page as one assertion.
awk -F ' *[|] *' '
	function check(condition) { printf "static_assert(%s, \"docs/reference/wire-protocol.md:%d\");\n", condition, NR; rows++ }
	BEGIN {
		print "#include <cstddef>\n#include \"brick/wire/access.h\"\n#include \"brick/wire/barriers.h\"\n#include \"brick/wire/echo.h\"\n#include \"brick/wire/file_state.h\"\n#include \"brick/wire/hints.h\"\n#include \"brick/wire/ops.h\"\n#include \"brick/wire/quota.h\"\n#include \"brick/wire/read_grant.h\"\n#include \"brick/wire/scrub.h\"\n#include \"brick/wire/snapshot.h\"\n#include \"brick/wire/status.h\"\n#include \"brick/wire/steps.h\"\n#include \"brick/wire/view.h\"\nusing namespace voldfs;\nusing namespace voldfs::wire;"
		split("u8 u16 u32 u64 i32 i64", integers, " ")
		for (i in integers) {
			bits = substr(integers[i], 2)
			type[integers[i]] = (integers[i] ~ /^u/ ? "uint" : "int") bits "_t"
		}
	}
	/^## / { section = $0 }
	/^### / { structure = $0; gsub(/^### | .*/, "", structure); bytes = $0; gsub(/[^0-9]/, "", bytes); check("sizeof(" structure ") == " bytes); next }
	$2 !~ /^[0-9]+$/ { next }
	section == "## Status" || section == "## Flags" { check($3 " == " $2) }
	section == "## Operations" { check("static_cast<int>(Op::" $3 ") == " $2) }
	section == "## Movers" { check("static_cast<int>(Step::" $3 ") == " $2) }
	section == "## Holds" { check("static_cast<int>(HoldKind::" $3 ") == " $2) }
	section == "## Structures" {
		field = structure "::" $5
		check("offsetof(" structure ", " $5 ") == " $2)
		check("sizeof(" field ") == " $3)
		element = $4
		count = element ~ /\[/ ? element : ""
		gsub(/\[.*/, "", element); gsub(/[^\[]*\[|\]/, "", count)
		name = element in type ? type[element] : element
		check("std::is_same_v<decltype(" field "), " name (count == "" ? "" : "[" count "]") ">")
	}
	END { if (rows < 800) print "#error docs/reference/wire-protocol.md: too few rows were understood" }
' "$source/docs/reference/wire-protocol.md" >"$work/page.cc"

compile() {
	"${CXX:-c++}" -std=c++20 -fsyntax-only -Wno-invalid-offsetof -I"$source" "$1" 2>"$work/said"
}
compile "$work/page.cc" || fail "brick/wire/ and the page differ:"$'\n'"$(grep -m 20 error: "$work/said")"

# A difference must not pass.
sed 's/sizeof(Attr) == 96/sizeof(Attr) == 97/' "$work/page.cc" >"$work/wrong.cc"
compile "$work/wrong.cc" && fail "a wrong size was not found"
exit $failed
