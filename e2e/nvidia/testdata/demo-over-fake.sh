#!/bin/sh
# Installs the driver of the fake machine $1 as a real one, and runs the demo of the kit in $2 with the PATH $3.
# It fails if the demo does, or if that leaves anything behind. It runs only below isolate.sh.
set -eu
machine=$1
grep -qs isolate.sh /proc/1/cmdline || { echo "$0 runs only below isolate.sh" >&2; exit 1; }

# This stands for the kernel. The fake's hardware is a directory that only root may change, and its part of
# /proc is missing from a container's own.
mkdir -p /run/usr/local/sbin
cat >/run/kernel.jq <<END
.mounts += [{source: "$machine", destination: "$machine", options: ["rbind"]}] |
if any(.mounts[]; .destination | contains("libcuda")) then
	.process.user = {uid: 0, gid: 0} |
	.hooks.createContainer |= [{path: "/bin/mount", args: ["mount", "-n", "--bind", "/proc/driver", \$bundle + "/rootfs/proc/driver"]}] + .
else . end
END
cat >/run/usr/local/sbin/runc <<END
#!/bin/sh
previous=
for argument; do
	if [ "\$previous" = --bundle ]; then
		config=\$(jq --arg bundle "\$argument" -f /run/kernel.jq "\$argument/config.json")
		printf %s "\$config" >"\$argument/config.json"
	fi
	previous=\$argument
done
exec $2/apportion-gpu/fallback/runc "\$@"
END
chmod +x /run/usr/local/sbin/runc

cp -a "$machine/root/usr" /run
mount -n -t overlay -o lowerdir=/run/usr:/usr overlay /usr
cp -a "$machine/root/dev/." /dev
# The kubelet needs the real one.
rm /dev/kmsg
mknod /dev/kmsg c 1 11
for path in /proc/devices /proc/driver /sys/module; do
	mount -n --bind "$machine/root$path" $path
done
# The cluster makes directories in these, which the machine's other clusters must not lose.
cp -a /etc /run/etc
mount -n --bind /run/etc /etc
mount -n -t tmpfs log /var/log
ldconfig

cd "$2"
cp /bin/sleep /run/kubelet
/run/kubelet infinity &
if PATH=$3 ./run.sh demo; then
	echo "the demo was not refused beside a kubelet"
	exit 1
fi
kill $!
wait

state() {
	cat /proc/self/mounts
	ls /sys/class/net /var/lib
	grep -hs '^Name:' /proc/[0-9]*/status | grep -vE 'grep|demo-over-fake'
	# The name is the hash of the cluster's directory.
	find /sys/fs/cgroup -maxdepth 2 -name apportion-650de567
}
state >/run/before
PATH=$3 ./run.sh demo
state >/run/after
diff /run/before /run/after
