#!/bin/sh
# nvidia-cuda-mps-control of a fake machine. With -f it is the daemon, until "quit"
# or SIGTERM; without, it sends the commands on its standard input to the daemon and
# prints the answers, as the real one does.
#
# The real daemon has a socket "control" in its pipe directory. This one has a FIFO
# of that name for requests, "reply" for the answers, and "control_lock", which
# holds one line while no client is at work. The daemon has all open on both sides,
# so that nobody waits for another to come. A client needs no right to write to the
# folder. A CUDA program announces itself with the line "client UID" and gets no answer.
#
# Exit statuses, and where output goes, are those of the programs of drivers 535.261.03,
# 550.163.01 and 555.58.02, except that a signal kills this daemon. It sets no trap, because a
# shell that gets a trapped signal just before "read" goes on waiting for a line.
branch=@BRANCH@
pipe=${CUDA_MPS_PIPE_DIRECTORY:-/tmp/nvidia-mps}
# status is 1 once a server has failed; the daemon and "quit" end with it.
status=0

# With -f the real daemon writes no log files, for itself or for its servers.
note() {
	echo "[Control $$] $*"
}

# The real daemon leaves "control" behind, even when it is told to quit.
finish() {
	rm -f "$pipe/control_lock" "$pipe/reply" "$pipe/nvidia-cuda-mps-control.pid"
	note "Exit with status $status"
	exit "$status"
}

# admit starts a server for a client of the user $1.
admit() {
	user=$1
	[ -z "$multiuser" ] || user=0
	note "NEW CLIENT from user $user"
	[ -e "${0%/*}/../lib/nvidia/mps-server-dead" ] || return 0
	note "Failed to start : the server of this fake machine is dead"
	note "Server exited with status 1"
	status=1
}

# obey answers a command with lines that begin with the request's name, the last
# with nothing else.
obey() {
	name=$1
	shift
	if [ "$name" = client ]; then
		admit "$1"
		return
	fi
	note "Cmd:$*"
	case "${1-}" in
	get_server_list) ;;
	quit) [ "$status" = 0 ] || echo "$name !failed" ;;
	get_default_active_thread_percentage) echo "$name $percent.0" ;;
	set_default_active_thread_percentage)
		case "${2-}" in
		[1-9] | [1-9][0-9] | 100)
			percent=$2
			echo "$name $percent.0"
			;;
		*) echo "$name Invalid percentage" ;;
		esac
		;;
	get_default_device_pinned_mem_limit) echo "$name $pinned" ;;
	set_default_device_pinned_mem_limit) pinned=${3-} ;;
	*) echo "$name Unknown command \"$1\"" ;;
	esac >&8
	echo "$name" >&8
	[ "${1-}" != quit ] || finish
}

serve() {
	mkdir -p "$pipe" || exit 1
	rm -f "$pipe/control" "$pipe/.control" "$pipe/control_lock" "$pipe/reply"
	mkfifo "$pipe/.control" "$pipe/control_lock" "$pipe/reply" || exit 1
	chmod 666 "$pipe/.control" "$pipe/control_lock" "$pipe/reply"
	exec 6<>"$pipe/control_lock" 7<>"$pipe/.control" 8<>"$pipe/reply" || exit 1
	echo free >&6
	percent=100 pinned=0M
	note "Starting control daemon using socket $pipe/control"
	note "CUDA_VISIBLE_DEVICES=${CUDA_VISIBLE_DEVICES-} $multiuser"
	echo $$ >"$pipe/nvidia-cuda-mps-control.pid"
	# Whoever sees "control" finds all the rest.
	mv "$pipe/.control" "$pipe/control"
	# A command's words are arguments, and no patterns.
	set -f
	while :; do
		# shellcheck disable=SC2086
		! read -r name command <&7 || obey "$name" $command
	done
}

missing() {
	echo "Cannot find MPS control daemon process" >&2
	exit 1
}

ask() {
	for file in control control_lock reply; do
		[ -p "$pipe/$file" ] || missing
	done
	exec 6<>"$pipe/control_lock" 7<>"$pipe/control" 8<>"$pipe/reply" || missing
	read -r turn <&6
	trap 'echo "$turn" >&6' EXIT
	trap 'exit 1' TERM INT
	count=0
	while read -r command || [ -n "$command" ]; do
		count=$((count + 1))
		echo "$$-$count $command" >&7
		while read -r name answer <&8; do
			# Another client may have gone without its answer.
			[ "$name" = "$$-$count" ] || continue
			[ -n "$answer" ] || break
			[ "$answer" != '!failed' ] || exit 1
			echo "$answer"
		done
	done
}

# knows says whether $1 is this driver's option for one server for all users. 555.58.02
# takes only the first. NVIDIA's DRA driver passes -M (templates/mps-control-daemon.tmpl.yaml),
# and Dynamo's guide "Per-GPU Compute and Memory Limits with MPS" the last for 615. Neither says
# which driver was the first or the last to take a spelling, so those two bounds are assumed.
knows() {
	case "$1" in
	-multiuser-server) [ "$branch" -lt 615 ] ;;
	-M) [ "$branch" -ge 580 ] ;;
	--multiuser-server) [ "$branch" -ge 615 ] ;;
	*) false ;;
	esac
}

case "${1-}" in
-f)
	multiuser=${2-}
	if [ -z "$multiuser" ]; then
		serve
	elif [ "$branch" -lt 555 ]; then
		# With a second argument, these programs are the daemon's client.
		ask
	elif knows "$multiuser"; then
		serve
	else
		echo "MPS control of a fake GPU; for its usage, see the manual page."
		exit 1
	fi
	;;
-d)
	# The real daemon detaches when it listens.
	mkdir -p "$pipe" && rm -f "$pipe/control" || exit 1
	"$0" -f </dev/null >"${CUDA_MPS_LOG_DIRECTORY:-/var/log/nvidia-mps}/control.log" 2>&1 &
	until [ -p "$pipe/control" ]; do kill -0 $! || exit 1; done
	;;
"") ask ;;
*)
	echo "nvidia-cuda-mps-control of a fake GPU knows only -f, -d and no argument, not: $*" >&2
	exit 2
	;;
esac
