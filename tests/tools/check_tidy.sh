#!/bin/bash
# check_tidy.sh SOURCE BUILD: tools/dev/tidy.py finds in a batch of files what clang-tidy finds in each of them.
# shellcheck source=tests/lib/check.sh
. "$(dirname "$0")/../lib/check.sh"
command -v clang-tidy >/dev/null || { echo "clang-tidy is missing; tools/lint installs it"; exit 77; }
cd "$work"
mkdir dht tests build
cp "$source/.clang-tidy" .
cp "$source/tests/.clang-tidy" tests
for file in dht/{a,b,c}.cc tests/{a,b}.cc; do
	printf '{"directory": "%s", "command": "c++ -std=c++20 -I%s -o %s.dir/%s.o -c %s", "file": "%s"}\n' \
		"$PWD" "$PWD" "${file%/*}" "$file" "$PWD/$file" "$PWD/$file"
done | paste -sd , | sed 's/.*/[&]/' >build/compile_commands.json

# expect PATTERN [FILE TEXT]...: checks a sound tree with these files replaced. An empty PATTERN means no output.
expect() {
	local pattern=$1 said status=0
	shift
	echo 'struct Shared {};' | tee dht/a.cc >tests/a.cc
	echo '#pragma once' | tee dht/b.h >dht/alone.h
	printf '#pragma once\nvoid OldName();\n' >dht/old.h
	printf '#include "dht/b.h"\n#include "dht/old.h"\n' >dht/b.cc
	echo | tee dht/c.cc >tests/b.cc
	while (($#)); do echo "$2" >"$1" && shift 2; done
	said=$("$source/tools/dev/tidy.py" build dht/{a.cc,b.cc,c.cc,b.h,alone.h} tests/{a,b}.cc) || status=$?
	if [[ -z $pattern ]]; then
		[[ $status == 0 && -z $said ]] || fail "status $status for sound files: $said"
	else
		[[ $status == 1 && $said =~ $pattern ]] || fail "status $status, and '$said' lacks '$pattern'"
	fi
}

null='int read_null() { int* p = nullptr; return *p; }'
clash='namespace { struct Shared {}; }'
expect '' tests/b.cc "$null" dht/a.cc "$clash" dht/c.cc "$clash"
expect 'dht/c.cc:1:.*NullDereference' dht/c.cc "$null"
expect 'dht/c.cc:1:.*identifier-naming' dht/a.cc "$clash" dht/c.cc "$clash void BadName();"
expect 'dht/b.h:1:.*identifier-naming' dht/b.h 'void BadName();'
expect 'dht/alone.h:1:.*identifier-naming' dht/alone.h 'void BadName();'
expect 'tests/b.cc:1:.*identifier-naming' tests/b.cc 'void BadName();'
expect 'dht/c.cc:1:.*unused-using-decls' dht/c.cc 'namespace n { struct Unused; } using n::Unused;'
locks="#include \"$source/brick/base/mutex.h\"
voldfs::Mutex<voldfs::LockLevel::kLeaf> mutex; int count GUARDED_BY(mutex);
void locked() { const voldfs::MutexLock lock(mutex); ++count; }
void unlocked() { voldfs::MutexLock lock(mutex); lock.unlock(); ++count; }"
expect '^[^:]*dht/c.cc:4:.*thread-safety' dht/c.cc "$locks"
expect 'could not compile .*dht/c.cc' dht/c.cc 'Shared needs_the_file_before;'

exit $failed
