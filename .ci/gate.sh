# shellcheck shell=bash
# Sourced by .ci/run: decides what a failed test means for the run.
#
# A busy machine can make a sound test miss a deadline, so one failure is not yet a verdict. A test that has failed must pass
# GATE_RERUNS further runs in a row, with the same seed. The last lines of the output name it in either case.

GATE_RERUNS=10
GATE_FAILED_MAX=5  # in all steps together; it bounds the time for reruns
CTEST_TESTS_FAILED=8 # ctest's exit status when it has run to its end and tests have failed

export VOLDFS_SEED=${VOLDFS_SEED:-$RANDOM$RANDOM}
gate_verdicts=()

gate_report() {
	((${#gate_verdicts[@]})) || return 0
	echo "Tests that have failed, with VOLDFS_SEED=$VOLDFS_SEED:"
	printf '  %s\n' "${gate_verdicts[@]}"
}
trap gate_report EXIT

# gate TEST_DIRECTORY COMMAND...: runs COMMAND, then again for each test that has failed. Returns 0 if the step has passed.
# COMMAND takes ctest's options behind `--`, and leaves ctest's Testing/ folder in TEST_DIRECTORY.
gate() {
	local log=$1/Testing/Temporary/LastTestsFailed.log status=0 names name pattern refusal=
	shift
	rm -f "$log" # ctest leaves that of an earlier run
	"$@" || status=$?
	((status != 0)) || return 0
	[[ -s $log ]] || return "$status" # the build has failed, for instance

	mapfile -t names < <(cut -d: -f2- "$log")
	if ((status != CTEST_TESTS_FAILED)); then
		refusal="the step ended with status $status"
	elif ((${#gate_verdicts[@]} + ${#names[@]} > GATE_FAILED_MAX)); then
		refusal="more than $GATE_FAILED_MAX tests have failed"
	fi
	for name in "${names[@]}"; do
		# shellcheck disable=SC2001  # bash before 5.2 has no & in a replacement
		pattern="^$(sed 's/[][\\.^$*+?|()]/\\&/g' <<<"$name")\$"
		if [[ -n $refusal ]]; then
			gate_verdicts+=("FAILED $name ($*): not run again, because $refusal")
		elif "$@" -- -R "$pattern" --repeat "until-fail:$GATE_RERUNS" --no-tests=error; then
			gate_verdicts+=("FLAKY  $name ($*): failed once, then passed $GATE_RERUNS runs")
		else
			gate_verdicts+=("FAILED $name ($*): did not pass $GATE_RERUNS further runs")
			refusal="another test has failed again"
		fi
	done
	[[ -z $refusal ]]
}
