#!/bin/bash
# check_manual.sh SOURCE BUILD: every noun and verb of voldctl, and every flag of the daemons, is in the manual; every
# noun and verb is completed by bash; the manual pages have no errors; all name the version of CMakeLists.txt.
# shellcheck source=tests/lib/check.sh
. "$(dirname "$0")/../lib/check.sh"

# The names in the groups of a help text. That of a verb has none, and ends in an example.
subcommands() { "$build/bin/voldctl" "$@" --help | sed -n '/^Example:/,$d;s/^  \([a-z][a-z-]*\)\( .*\)\?$/\1/p'; }

# What the completion offers behind these words.
completed() {
	words=(voldctl "$@" "") cword=$(($# + 1)) cur=""
	COMPREPLY=()
	_voldctl
	printf '%s\n' "${COMPREPLY[@]}"
}
voldctl() { [[ $1 == --complete ]] && "$build/bin/voldctl" "$@"; }
_init_completion() { :; }
_filedir() { :; }
compopt() { :; }
__ltrim_colon_completions() { trimmed=$1; }
complete() { :; }
# Its functions have these as local variables; here they are the test's.
# shellcheck source=/dev/null
source <(sed 's/local cur prev words cword/local prev/' "$source/tools/packaging/completion/voldctl")

manual=$(sed 's/\\-/-/g' "$source/tools/packaging/man/voldctl.8" | sed 's/^\.[A-Z]* //')
nouns=$(subcommands)
[[ -n $nouns ]] || fail "voldctl --help names no noun"
for noun in $nouns; do
	grep -qx -- "$noun" <<<"$(completed)" || fail "$noun is not completed"
	verbs=$(subcommands "$noun")
	[[ -n $verbs ]] || grep -q -- "voldctl $noun" <<<"$manual" || fail "voldctl $noun is not in the manual"
	for verb in $verbs; do
		grep -qx -- "$verb" <<<"$(completed "$noun")" || fail "$noun $verb is not completed"
		grep -q -- "voldctl $noun $verb" <<<"$manual" || fail "voldctl $noun $verb is not in the manual"
	done
done
# Not a test that cannot fail: what is no verb is not offered.
! grep -qx nonsense <<<"$(completed volume)" || fail "the completion offers nonsense"
# Of a word with a colon only what follows it is completed.
_voldctl_known() { echo "Brick1: server1:/data"; }
words=(voldctl volume log rotate vol server1:/da) cword=5 cur=server1:/da trimmed=
_voldctl
[[ $trimmed == server1:/da ]] || fail "words with a colon are doubled by the completion"

for daemon in voldmgmt voldbrick; do
	[[ -x $build/bin/$daemon ]] || continue
	page=$(sed 's/\\-/-/g' "$source/tools/packaging/man/$daemon.8")
	# Its own flags, and not those of libraries.
	"$build/bin/$daemon" --help | sed -n 's/^  --\([a-z_]*\).*/\1/p' >"$work/flags" || true
	[[ -s $work/flags ]] || fail "$daemon --help names no flag"
	while read -r flag; do
		grep -q -- "--$flag" <<<"$page" || fail "$daemon --$flag is not in $daemon.8"
	done <"$work/flags"
done

version=$(sed -n 's/^CMAKE_PROJECT_VERSION:STATIC=//p' "$build/CMakeCache.txt")
for program in voldctl voldbrick voldmgmt voldfs voldcheck; do
	[[ $("$build/bin/$program" --version) == "$program"*" $version"* ]] || fail "$program does not say $version"
	help=$("$build/bin/$program" --help) || fail "$program --help fails"
	[[ $help != *.cc* ]] || fail "$program --help names a source file"
done
[[ $(head -n 1 "$source/tools/packaging/changelog") == "voldfs ($version) "* ]] || fail "the changelog does not begin with $version"
grep -q "^| $version |" "$source/docs/upgrading.md" || fail "upgrading.md does not list $version"
! grep -rnoE 'voldfs_[0-9][0-9.]*_' "$source"/{README.md,docs} | grep -vF "voldfs_${version}_" || fail "a package is not $version"
for page in "$build"/man/*.8; do
	grep -q "^\.TH .* \"voldfs $version\"" "$page" || fail "$page does not say $version"
done

for page in "$source"/tools/packaging/man/*.8; do
	if command -v mandoc >/dev/null; then
		mandoc -T lint -W error "$page" || fail "$page has errors"
	elif command -v groff >/dev/null; then
		said=$(groff -man -Tutf8 -ww -z "$page" 2>&1) || true
		[[ -z $said ]] || fail "$page: $said"
	fi
done
exit $failed
