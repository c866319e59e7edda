#!/bin/sh
# Tests Apportion on one of this machine's GPUs. It needs root, tar, xz and the NVIDIA driver.
#
#   run.sh [--gpu=INDEX] [--driver-root=DIR] [--busy] [TEST...]
#
# The tests are those of "make test-gpu", and then "demo", which starts a cluster and removes it again.
# Without names, all run. The archives must be beside this script. They are unpacked into the directory
# apportion-gpu below the current one, and the reports are written beside that.
set -eu

# "make gpu-kit" writes the names of the archives here.
suite=
cluster=

case $0 in
*/*) here=${0%/*} ;;
*) here=. ;;
esac
programs=$PWD/apportion-gpu

flags='' tests='' demo='' archives=$suite
for argument; do
	case $argument in
	--gpu=* | --driver-root=* | --busy | --no-kernels) flags="$flags $argument" ;;
	-*) echo "Usage: $0 [--gpu=INDEX] [--driver-root=DIR] [--busy] [TEST...]" >&2 && exit 2 ;;
	demo) demo=yes ;;
	suite) tests="$tests " ;;
	*) tests="$tests $argument" ;;
	esac
done
[ -n "$tests$demo" ] || tests=' ' demo=yes
[ -z "$demo" ] || archives="$suite $cluster"

missing=
for archive in $archives; do
	[ -f "$here/$archive" ] || missing="$missing $archive"
done
if [ -n "$missing" ]; then
	echo "These archives are missing in $here:$missing" >&2
	echo "\"$0 suite\" runs all tests but the demo, and needs only: $suite" >&2
	exit 2
fi

unpack() {
	# shellcheck disable=SC2086 # The argument is a list of names.
	(cd "$here" && xz --decompress --stdout $1) | tar -xpf - ||
		{ echo "Unpacking has failed. Check that there are 2 GB of room here, and copy these archives again: $1" >&2 && exit 1; }
}

status=0
PATH=$PATH:$programs/fallback
unpack "$suite"
if [ -n "$tests" ]; then
	# shellcheck disable=SC2086 # These are lists of words.
	"$programs/gpu.test" --programs "$programs" $flags $tests || status=$?
fi

if [ -n "$demo" ]; then
	unpack "$cluster"
	# After Ctrl-C too, the cluster is removed.
	trap : INT TERM
	# shellcheck disable=SC2086
	"$programs/demo" up --programs "$programs" $flags || status=$?
	"$programs/demo" down --cluster real || status=$?
fi
exit $status
