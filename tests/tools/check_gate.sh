#!/bin/bash
# check_gate.sh SOURCE BUILD: .ci/gate.sh judges a toy ctest project as CONTRIBUTING.md says.
# shellcheck source=tests/lib/check.sh
. "$(dirname "$0")/../lib/check.sh"
cd "$work"

# toy NAME CONDITION: counts its runs and fails when CONDITION holds for the number n of the run.
cat >toy <<'END'
#!/bin/bash
echo "$VOLDFS_SEED" >>"runs/$1"
n=$(wc -l <"runs/$1")
! (($2))
END
# Stands for tools/test. The files broken_* make it fail before or behind ctest.
cat >step <<'END'
#!/bin/bash
[[ ! -e broken_before ]] || exit 1
ctest --test-dir . "${@:2}"
status=$?
[[ ! -e broken_after ]] || exit 1
exit $status
END
chmod +x toy step

# project NAME=CONDITION...: the tests of the toy project.
project() {
	local test number=0
	rm -rf runs broken_* CTestTestfile.cmake
	mkdir runs
	for test; do
		echo "add_test([=[${test%%=*}]=] $work/toy $((++number)) \"${test#*=}\")" >>CTestTestfile.cmake
	done
}

# expect CASE STATUS RUNS [LINE_PATTERN...]: runs the gate and a further step, which prints much. RUNS: how often each test has
# run. The patterns match the last lines of the output.
expect() {
	local case=$1 wanted_status=$2 wanted_runs=$3 status=0 runs line
	shift 3
	VOLDFS_SEED=4711 bash -euo pipefail -c '. "$0"; gate . ./step; seq 100' "$source/.ci/gate.sh" >output 2>&1 || status=$?
	((status == wanted_status)) || fail "$case: status $status instead of $wanted_status"
	runs=$(find runs -type f | sort | xargs -r -n 1 grep -cx 4711 | xargs)
	[[ $runs == "$wanted_runs" ]] || fail "$case: runs '$runs' instead of '$wanted_runs'"
	if (($# == 0)); then
		! grep -q 'Tests that have failed' output || fail "$case: a test is named"
		return
	fi
	set -- '*VOLDFS_SEED=4711:' "$@"
	while IFS= read -r line; do
		# shellcheck disable=SC2053  # a pattern
		[[ $line == $1 ]] || fail "$case: the line '$line' does not match '$1'"
		shift
	done < <(tail -n $# output)
}

project sound=0
expect "passes" 0 1

project sound=0 'late=n == 1'
expect "fails once" 0 "1 11" '  FLAKY  late *'

project sound=0 broken=1
expect "always fails" 1 "1 2" '  FAILED broken *'

project 'racy=n % 5 == 1'
expect "fails one run in five" 1 6 '  FAILED racy *'

project 'racy=n % 10 == 1'
expect "fails the last further run" 1 11 '  FAILED racy *'

project 'late=n == 1' broken=1 'other=n == 1'
expect "one of several fails again" 1 "11 2 1" '  FLAKY  late *' '  FAILED broken *' '  FAILED other *not run again*'

project 'a.b/c+(d):[0]=n == 1' 'aXb/c+(d):[0]=0' 'a.b/c+(d):[0]1=0'
expect "a name is no regular expression" 0 "11 1 1" '  FLAKY  a.b/c+\(d\):\[0\] *'

project {a..f}'=n == 1'
expect "too many fail" 1 "1 1 1 1 1 1" '  FAILED '{a..f}' *more than 5*'

# The list of failed tests is still there from the case before.
project 'a=0'
touch broken_before
expect "the build fails" 1 ""

project 'late=n == 1'
touch broken_after
expect "the step breaks behind ctest" 1 1 '  FAILED late *status 1'

exit $failed
