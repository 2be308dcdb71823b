#!/bin/bash
# check_lint.sh SOURCE BUILD: tools/lint tells new files from released ones, in a repository without history, and
# refuses plain mutexes in the new ones.
# shellcheck source=tests/lib/check.sh
. "$(dirname "$0")/../lib/check.sh"
cd "$work"
git init -q tree
cd tree
mkdir -p tools/dev dht/cache fuse build
cp "$source/tools/lint" tools
cp "$source/tools/dev/debian-source" tools/dev
echo /build/ >.gitignore
printf '%s\n' '# A comment.' tools/lint tools/dev/debian-source dht/old.cc dht/limits.h dht/deleted.cc >tools/lint-exempt.txt
touch dht/old.cc dht/limits.h build/generated.cc README.md
git add .

expect() { # CASE LINE...
	local listed wanted
	listed=$(tools/lint --list) || fail "$1: tools/lint has failed"
	wanted=$(printf '%s\n' "${@:2}")
	[[ $listed == "$wanted" ]] || fail "$1: '$listed' instead of '$wanted'"
}

expect_refusal() { # MESSAGE ARGUMENT...
	! tools/lint --list "${@:2}" 2>"$work/said" >/dev/null || fail "'$1' is not refused"
	grep -qF "$1" "$work/said" || fail "'$(<"$work/said")' lacks '$1'"
}

expect "nothing is new"
mv dht/old.cc dht/cache/old.cc
expect "a file has moved"
touch fuse/limits.h
expect "a new file has an old one's name" "c fuse/limits.h"

mv dht/limits.h dht/cache/limits.h
expect_refusal "fuse/limits.h may be new or moved"
sed -i 's|dht/limits.h|dht/cache/limits.h|' tools/lint-exempt.txt
expect "the list follows the move" "c fuse/limits.h"
rm fuse/limits.h

echo '#!/bin/bash' >tools/a
echo '#!/usr/bin/env sh' >tools/b
echo '# shellcheck shell=bash' >tools/c
echo '#!/usr/bin/env python3' >tools/d
printf 'Text\n#!/bin/sh\n' >tools/e
touch tools/f.py tools/g.sh tools/h.js
expect "scripts" "shell tools/"{a,b,c} "python tools/"{d,f.py} "shell tools/g.sh" "javascript tools/h.js"

[[ $(cd dht && ../tools/lint --list cache/old.cc) == "c dht/cache/old.cc" ]] || fail "a file that is given is not taken"
expect_refusal "absent.cc is not a file" absent.cc
expect_refusal "README.md is not C, C++, shell, Python or JavaScript" README.md
touch ../outside.cc
expect_refusal "../outside.cc is outside of" ../outside.cc

expect_changed() { # CASE COMMIT FILE...
	local listed
	listed=$(tools/lint --list --since="$2" | sed -n 's/^changed //p' | xargs)
	[[ $listed == "${*:3}" ]] || fail "$1: '$listed' instead of '${*:3}'"
}
touch fuse/{a.h,c.cc}
echo '#include "fuse/a.h"' | tee fuse/b.cc >dht/cache/old.cc
git add .
tree=$(git write-tree)
expect_changed "nothing has changed" "$tree"
expect_changed "the clone lacks the commit" 1234567 fuse/{a.h,b.cc,c.cc}
echo >fuse/a.h
touch fuse/d.cc
expect_changed "a header has changed, and a file is new" "$tree" fuse/{a.h,b.cc,d.cc}
touch fuse/.clang-tidy
expect_changed "the settings have changed" "$tree" fuse/{a.h,b.cc,c.cc,d.cc}

# The remaining cases run the checks. Only that of the mutexes is under test, so nothing is installed and the linters are stubs.
rm tools/[a-e] tools/{f.py,g.sh,h.js}
echo 'install() { :; }' >>tools/dev/debian-source
mkdir -p "$work/stubs" brick/base
ln -s /bin/true "$work/stubs/clang-format"
PATH=$work/stubs:$PATH

expect_mutex() { # MESSAGE OPTION
	! tools/lint "$2" >/dev/null 2>"$work/said" || fail "tools/lint $2 accepts '$(<fuse/c.cc)'"
	grep -q "^$1. Use Mutex or SharedMutex from brick/base/mutex.h" "$work/said" || fail "'$(<"$work/said")' lacks '$1'"
}

echo 'std::mutex mutex;' | tee dht/cache/old.cc >brick/base/mutex.h
cat >fuse/c.cc <<'END'
#include <mutex>
Mutex<LockLevel::kLeaf> checked;  // not a std::mutex
/* std::mutex
   std::shared_mutex */
const char *text = "a \" std::mutex", *raw = R"x(")
std::mutex)x";
std::mutex_like similar;
END
tools/lint --quick >"$work/said" 2>&1 || fail "a file without a plain mutex is refused: $(<"$work/said")"

for type in mutex {shared,recursive,timed,shared_timed,recursive_timed}_mutex; do
	printf '/* Two\nlines. */\nstd::unique_lock<std::%s> lock;\n' "$type" >fuse/c.cc
	expect_mutex "fuse/c.cc:3: error: .* std::$type" --quick
done
while IFS= read -r line; do
	echo "$line" >fuse/c.cc
	expect_mutex "fuse/c.cc:1: error: .* std::mutex" --quick
done <<'END'
std::mutex before_a_comment;  // a comment
const char* url = "http://host"; std::mutex after_slashes;
char quote = '"'; std::mutex between_quotes; char other = '"';
int one = 1'000; std::mutex between_numbers; int two = 2'000;
/* one */ std::mutex between_comments; /* two */
END
git add .
expect_mutex "fuse/c.cc:1: error: .* std::mutex" --since="$(git write-tree)"

exit $failed
