#!/bin/sh
# The first process of new mount, PID and network namespaces. It runs a command with a
# private /dev, /run and /var/lib, and unable to load a kernel module. The driver root $1 gets the
# /dev, /proc and /sys that a host's root directory has.
set -eu
root=$1
shift
[ $$ -eq 1 ] || { echo "$0 must be the first process of its namespaces" >&2; exit 1; }

mount -n -t tmpfs -o mode=755 dev "$root/dev"
for node in "null c 1 3" "zero c 1 5" "full c 1 7" "random c 1 8" "urandom c 1 9" "tty c 5 0"; do
	# shellcheck disable=SC2086 # the name, the type and the numbers
	(cd "$root/dev" && mknod -m 666 $node)
done
mkdir -m 1777 "$root/dev/shm"
ln -s /proc/self/fd "$root/dev/fd"
mount -n --bind "$root/dev" /dev
# The default paths of our programs must not lead to a kubelet or a container runtime of this machine.
for dir in /run /var/run /var/lib; do
	[ -L $dir ] || mount -n -t tmpfs -o mode=755 private $dir
done
mount -n --bind /proc "$root/proc"
mount -n --rbind /sys "$root/sys"
ip link set lo up

# No exec: this shell stays to reap the orphans.
setpriv --bounding-set -sys_module --inh-caps -sys_module "$@"
exit
