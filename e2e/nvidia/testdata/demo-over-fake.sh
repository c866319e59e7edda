#!/bin/sh
# Installs the driver of the fake machine $1 as a real one, and runs the demo of the kit in $2 with the PATH $3.
# It fails if the demo does, or if that leaves anything behind. It runs only below isolate.sh.
set -eu
machine=$1
grep -qs isolate.sh /proc/1/cmdline || { echo "$0 runs only below isolate.sh" >&2; exit 1; }

# Fake hardware is a directory of root's, so this stands for the kernel: it gives every container that directory.
mkdir -p /run/usr/local/sbin
cat >/run/usr/local/sbin/runc <<END
#!/bin/sh
previous=
for argument; do
	if [ "\$previous" = --bundle ]; then
		config=\$(jq '.mounts += [{source: "$machine", destination: "$machine", options: ["rbind"]}] |
			if any(.mounts[]; .destination | contains("libcuda")) then .process.user = {uid: 0, gid: 0} else . end' "\$argument/config.json")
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
mknod /dev/kmsg c 1 11
for dir in /proc/driver /sys/module; do
	mount -n --bind "$machine/root$dir" $dir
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
	find /sys/fs/cgroup -maxdepth 2 -name apportion-0a0fc5af
}
state >/run/before
PATH=$3 ./run.sh demo
state >/run/after
diff /run/before /run/after
