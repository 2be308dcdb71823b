#!/bin/bash
# Gives tools/packaging/check-needs programs that need too much.
# shellcheck source=tests/lib/check.sh
. "$(dirname "$0")/../lib/check.sh"
cd "$work" || exit

needing() { # LIBRARY VERSION REFUSED [OPTION_OF_THE_LINKER]
	local said status=0
	echo "$2 { global: f; };" >versions
	cc -shared -Wl,-soname,"$1",--version-script=versions -o library.so -x c - <<<'void f(void) {}'
	cc -o program "${@:4}" -x c - -x none library.so <<<'void f(void); int main(void) { f(); }'
	said=$("$source/tools/packaging/check-needs" program 2>&1) || status=$?
	[[ $said == "${3:+check-needs: program needs $3}" && $status == $((${#3} > 0)) ]] || fail "$*: status $status: $said"
}

needing libssl.so.3 OPENSSL_3.0.0 ''
needing libm.so.6 GLIBC_2.4 ''
needing libm.so.6 GLIBC_2.38 GLIBC_2.38
needing libm.so.6 GLIBC_PRIVATE GLIBC_PRIVATE
needing libssl.so.3 UNKNOWN_1 UNKNOWN_1
needing libfmt.so.9 GLIBC_2.4 libfmt.so.9
needing libssl.so.3 OPENSSL_3.0.0 'the search path [/opt]' -Wl,-rpath,/opt
! "$source/tools/packaging/check-needs" versions 2>/dev/null || fail "a text passes as a program"
exit $failed
